// The user's place: the address with its filters, unsaved input, and the focus.
import { store, useLayoutEffect, useStore } from './dom.js';
import { readAddress } from './address.js';

export const place = store(readAddress(location.hash));

// arrive shows the page of the browser's address, without a question.
export function arrive() {
  if (place.get().hash !== location.hash) place.set(readAddress(location.hash));
}

// useChoice is useState for a filter or a period. It keeps the text in the address, so that Back and a link restore it.
export function useChoice(name, usual = '') {
  const choose = (value) => {
    const { query } = readAddress(location.hash);
    if (value === usual) query.delete(name);
    else query.set(name, value);
    history.replaceState(null, '', `${location.hash.split('?')[0] || '#/'}${query.size ? `?${query}` : ''}`);
    arrive();
  };
  return [useStore(place).query.get(name) ?? usual, choose];
}

const questions = [];

export const discardQuestion = 'Discard what you have entered? It is not saved.';

// useUnsaved asks a question before the user leaves the page, unless the question is empty.
export function useUnsaved(question) {
  useLayoutEffect(() => {
    if (!question) return undefined;
    questions.push(question);
    return () => questions.splice(questions.indexOf(question), 1);
  }, [question]);
}

addEventListener('beforeunload', (e) => { if (questions.length) e.preventDefault(); });
addEventListener('hashchange', () => {
  const stays = questions.length && place.get().hash !== location.hash && !confirm(questions.at(-1));
  if (stays) history.pushState(null, '', place.get().hash || '#/');
  arrive();
});

// A browser drops the focus when its element is removed or disabled. The open dialog or the heading then takes it.
let focused = null;
addEventListener('focusin', (e) => { focused = e.target; });
new MutationObserver(() => {
  if (!focused || (focused.isConnected && !focused.disabled)) return;
  ([...document.querySelectorAll('dialog[open]')].at(-1) || document.querySelector('main h1'))?.focus({ preventScroll: true });
}).observe(document.body, { subtree: true, childList: true, attributeFilter: ['disabled'] });

// focusHeading focuses the heading of a page, now or as soon as it appears.
export function focusHeading() {
  focused = { isConnected: false };
  document.querySelector('main h1')?.focus();
}
