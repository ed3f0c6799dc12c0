// Components shared by all pages.
import { html, store, useEffect, useRef, useState, useStore } from './dom.js';
import { Icon } from './icons.js';
import { useUnsaved } from './place.js';
import { clock, count } from './format.js';

export { Icon };

// Page is a heading with its actions and content. The heading takes the focus when the page changes.
export const Page = ({ title, hint, crumbs, actions, mono, children }) => html`
  <div class="page-head">
    <div>
      ${crumbs && html`<p class="crumbs">${crumbs}</p>`}
      <h1 tabindex="-1" class=${mono ? 'mono' : ''}>${title}</h1>
      ${hint && html`<p class="soft">${hint}</p>`}
    </div>
    ${actions && html`<div class="actions">${actions}</div>`}
  </div>
  ${children}`;

export const Card = ({ title, hint, actions, flush, wide, children }) => html`
  <section class=${`card ${wide || ''}`} aria-label=${typeof title === 'string' ? title : null}>
    ${title && html`<header><h2>${title}</h2>${hint && html`<span class="hint">${hint}</span>`}${actions}</header>`}
    <div class=${`body ${flush ? 'flush' : ''}`}>${children}</div>
  </section>`;

export const Tiles = ({ children }) => html`<dl class="tiles">${children}</dl>`;

export const Tile = ({ name, value, unit, note, tone }) => html`
  <div class=${`tile ${tone || ''}`}>
    <dt>${name}</dt>
    <dd class="value">${value}${unit && html`<small>${unit}</small>`}</dd>
    ${note && html`<dd class="note">${note}</dd>`}
  </div>`;

export const Badge = ({ tone, children }) => html`<span class=${`badge ${tone || ''}`}>${children}</span>`;

// Meter shows a fraction as a bar, with its numbers.
export function Meter({ part, said, label }) {
  const p = Math.max(0, Math.min(1, part || 0));
  const tone = p <= 0.02 ? 'bad' : p < 0.15 ? 'warn' : '';
  return html`<div class=${`meter ${tone}`}>
    <div class="bar" role="meter" aria-label=${label} aria-valuemin="0" aria-valuemax="100" aria-valuenow=${Math.round(p * 100)}>
      <div class="fill" style=${{ '--part': `${p * 100}%` }}></div>
    </div>
    ${said && html`<span class="said">${said}</span>`}
  </div>`;
}

// Level shows the tokens in a bucket.
export const Level = ({ level, limit }) => html`<${Meter} part=${limit ? level / limit : 0} label="Tokens left" said=${html`${count(level)} <span class="soft">/ ${count(limit)}</span>`} />`;

export const Facts = ({ of }) => html`<dl class="facts">${of.filter(Boolean).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;

const symbols = { bad: 'alert', warn: 'alert', good: 'check', info: 'info' };

export const Notice = ({ tone = 'info', title, children, action }) => html`
  <div class=${`notice ${tone}`} role=${tone === 'bad' ? 'alert' : 'status'}>
    <${Icon} name=${symbols[tone]} />
    <div>${title && html`<strong>${title}</strong>`}${children && html`<span>${children}</span>`}</div>
    ${action}
  </div>`;

export const Loading = ({ lines = 4 }) => html`<div class="bones" role="status" aria-label="Loading">${Array.from({ length: lines }, () => html`<span></span>`)}</div>`;

export const Empty = ({ icon = 'info', title, children, action }) => html`
  <div class="empty"><${Icon} name=${icon} /><strong>${title}</strong>${children && html`<p>${children}</p>`}${action && html`<div class="row">${action}</div>`}</div>`;

const explained = {
  0: ['Node not reachable', 'It may be restarting, or the network connection is interrupted. The page retries automatically.'],
  401: ['API key required', 'This node requires an API key, or the key of this tab has expired.'],
  403: ['No permission', null],
  404: ['Not found', null],
  429: ['Too many requests', null],
  503: ['The node is temporarily unavailable', null],
};

// Fault shows an error in place of the missing content.
export function Fault({ error, retry }) {
  const [title, text] = explained[error.status] || ['Error', null];
  return html`<div class="empty" role="alert"><${Icon} name=${error.unreachable ? 'cut' : 'alert'} /><strong>${title}</strong>
    <p>${text || error.message}</p>
    ${error.requestId && html`<p><small>Request <code>${error.requestId}</code></small></p>`}
    ${retry && html`<div class="row"><button class="button" onClick=${retry}><${Icon} name="refresh" />Retry</button></div>`}
  </div>`;
}

// Loaded shows the result of useLoad: a placeholder, an error, or the data, with a notice if they are outdated.
export function Loaded({ of, lines, children }) {
  if (of.data !== null) {
    return html`${of.error && html`<${Notice} tone="warn" title="Outdated">${of.error.message}<//>`}<${Age} of=${of} />${children(of.data)}`;
  }
  if (of.error) return html`<${Fault} error=${of.error} retry=${of.reload} />`;
  return html`<${Loading} lines=${lines} />`;
}

// Age says when the data of useLoad were read, if the page refreshes them rarely.
export function Age({ of, what = 'Figures' }) {
  const [outdated, setOutdated] = useState(0);
  if (!of.asOf) return null;
  const isBusy = outdated === of.asOf && !of.error;
  const refresh = () => {
    setOutdated(of.asOf);
    of.reload();
  };
  return html`<p class="soft">${what} as of ${clock(of.asOf)}${' '}
    <button class="button small" disabled=${isBusy} onClick=${refresh}>${isBusy ? 'Refreshing…' : 'Refresh'}</button></p>`;
}

export const Segments = ({ label, options, value, choose }) => html`
  <div class="segments" role="group" aria-label=${label}>${options.map(([id, name]) => html`
    <button type="button" aria-pressed=${String(value === id)} onClick=${() => choose(id)}>${name}</button>`)}</div>`;

let fieldCount = 0;

// Field is an input with label, help and error. Its child is a function of the attributes of the input.
export function Field({ label, help, fault, children }) {
  const [id] = useState(() => `field-${++fieldCount}`);
  const said = [help && `${id}-help`, fault && `${id}-fault`].filter(Boolean).join(' ');
  return html`<div class="field">
    <label for=${id}>${label}</label>
    ${children({ id, 'aria-describedby': said || null, 'aria-invalid': fault ? 'true' : null })}
    ${fault && html`<span class="fault" id=${`${id}-fault`}>${fault}</span>`}
    ${help && html`<span class="help" id=${`${id}-help`}>${help}</span>`}
  </div>`;
}

// Text and Select are fields that report their text to set. An option is a text, or a value with its label.
export const Text = ({ label, help, fault, value, set, ...input }) => html`<${Field} label=${label} help=${help} fault=${fault}>${(a) => html`
  <input type="text" spellcheck=${false} autocomplete="off" ...${a} ...${input} value=${value} onInput=${(e) => set(e.target.value)} />`}<//>`;

export const Select = ({ label, help, fault, value, set, options, disabled }) => html`<${Field} label=${label} help=${help} fault=${fault}>${(a) => html`
  <select ...${a} disabled=${disabled} value=${value} onChange=${(e) => set(e.target.value)}>
    ${options.map((o) => (Array.isArray(o) ? o : [o, o])).map(([id, name]) => html`<option value=${id} selected=${id === value}>${name}</option>`)}</select>`}<//>`;

// Search is an input that reports its text when typing pauses.
export function Search({ label, placeholder, value, search, wait = 180 }) {
  const [text, set] = useState(value);
  const timer = useRef(0);
  useEffect(() => set(value), [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const typed = (e) => {
    const now = e.target.value;
    set(now);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => search(now), wait);
  };
  return html`<div class="search"><${Icon} name="search" />
    <input type="search" data-search aria-label=${label} placeholder=${placeholder} value=${text} onInput=${typed} spellcheck="false" autocomplete="off" autocapitalize="off" /></div>`;
}

// Dialog is modal. Escape and the backdrop call close, if there is one, after the user has agreed to the question, if there is one.
// form has the attributes of a form around the content.
export function Dialog({ title, wide, close, question, children, footer, form }) {
  const ref = useRef(null);
  const [titleId] = useState(() => `dialog-${++fieldCount}`);
  useUnsaved(question);
  useEffect(() => {
    const d = ref.current;
    d.showModal();
    return () => d.close();
  }, []);
  const dismiss = (e) => {
    e.preventDefault();
    if (close && (!question || confirm(question))) close();
  };
  const inside = html`<header><h2 id=${titleId}>${title}</h2></header><div class="body">${children}</div><footer>${footer}</footer>`;
  // A browser closes the dialog at a second Escape, whatever the answer was, so onClose opens it again.
  return html`<dialog ref=${ref} tabindex="-1" class=${wide ? 'wide' : ''} aria-labelledby=${titleId} onCancel=${dismiss}
    onClose=${() => ref.current?.showModal()} onMouseDown=${(e) => { if (e.target === ref.current && e.detail < 2) dismiss(e); }}>
    ${form ? html`<form ...${form} novalidate>${inside}</form>` : inside}
  </dialog>`;
}

const toasts = store([]);
let toastCount = 0;

// tell shows a temporary message.
export function tell(text, tone = 'good') {
  const id = ++toastCount;
  toasts.set((list) => [...list.slice(-3), { id, text, tone }]);
  setTimeout(() => toasts.set((list) => list.filter((t) => t.id !== id)), tone === 'bad' ? 9000 : 4500);
}

export function Toasts() {
  const list = useStore(toasts);
  return html`<div class="toasts" aria-live="polite">${list.map((t) => html`<div key=${t.id} class=${`notice ${t.tone}`}><${Icon} name=${symbols[t.tone]} /><div>${t.text}</div></div>`)}</div>`;
}

// copy reports whether the browser has copied the text.
export async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    tell('Copied.');
    return true;
  } catch {
    tell('The browser does not permit copying. Select the text instead.', 'bad');
    return false;
  }
}
