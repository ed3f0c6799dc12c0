// The one way to change something. No other module sends a request that writes.
import { html, useRef, useState } from './dom.js';
import { ApiError, call } from './api.js';
import { confirmLoss } from './takencredit.js';
import { reloadAll } from './load.js';
import { arrive, discardQuestion } from './place.js';
import { canonical, changedFields } from './changes.js';
import { Dialog, Notice, tell } from './parts.js';

const newAttempt = () => ({ key: `console-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`, isBusy: false, mayBeDone: false });
const isSame = (a, b) => canonical(a) === canonical(b);
const asGone = (error) => (error.status === 404 ? {} : Promise.reject(error));

// write sends a request. Its error has mayBeDone if the node may have made the change. A form asks for the effects beforehand.
const write = (method, path, body, headers) => call(method, path, { body, headers: { Prefer: 'effects=none', ...headers } }).catch(async (error) => {
  error.mayBeDone = !error.status || error.status >= 500;
  if (error.problem?.code !== 'takes_credit') throw error;
  if (!await confirmLoss(error)) throw new ApiError(error.status, { detail: 'Nothing was changed, so the customers keep their credit.' });
  return write(method, path, body, { ...headers, 'Clawd-Confirm': 'credit' });
});

// An action returns askAgain if it has changed nothing yet, and its form must stay open.
export const askAgain = Symbol('ask again');

// The second click of a double click must not answer the question that the first one has raised, nor reach the page behind its form.
let wasOnAction = false;
addEventListener('click', (e) => {
  wasOnAction = Boolean(e.target.closest('dialog footer button, [data-action]')) || (wasOnAction && e.detail > 1);
  if (e.detail < 2 || !wasOnAction) return;
  e.preventDefault();
  e.stopPropagation();
}, true);

// useAction returns {run, isBusy, fault, conflict}. id names the action in the browser test of all actions.
//
//   act(send, {now, mayBeDone})   makes the change with one send(method, path, {body, headers}). All attempts until the first success
//                                 have one idempotency key. mayBeDone is set if an earlier attempt got no answer.
//   done(result)                  follows a success. After it, the page loads all its data again.
//   refused(error)                takes the refusals of the node, instead of fault.
//   subject                       what the action replaces or deletes: {value, etag} as the form has found it, mine as the action
//                                 leaves it, and read(), which returns the present {value, etag}. act gets that as now.
//
// The node checks an etag while it writes. A subject without one is read again and compared just before the write.
export function useAction(id, { act, done, refused, subject }) {
  const [state, set] = useState({});
  const attempt = useRef(null);
  attempt.current ??= newAttempt();
  const perform = async (basis, mayBeDone) => {
    const send = (method, path, { body, headers } = {}) => write(method, path, body,
      { 'Idempotency-Key': attempt.current.key, ...(basis?.etag && { 'If-Match': basis.etag }), ...headers });
    let now = basis && (mayBeDone || !basis.etag) ? await subject.read().catch(asGone) : basis;
    try {
      if (isSame(now?.value, basis?.value)) return { result: await act(send, { now, mayBeDone }) };
    } catch (error) {
      if (!basis || error.status !== 412) throw error;
      now = await subject.read().catch(asGone);
    }
    if (!isSame(now.value, subject.mine)) return { conflict: now };
    tell('The node has this change already.');
    return { result: now };
  };
  // seen is a conflict that the user overwrites. It also holds for the attempts after a further question.
  const run = async (seen = attempt.current.seen) => {
    const { isBusy, mayBeDone } = attempt.current;
    if (isBusy) return;
    Object.assign(attempt.current, { isBusy: true, seen });
    set({ isBusy: true });
    const { result, conflict, fault } = await perform(seen || subject, mayBeDone).catch((error) => ({ fault: error }));
    Object.assign(attempt.current, { isBusy: false, mayBeDone: mayBeDone || Boolean(fault?.mayBeDone) });
    set({ conflict, fault, followsUnknown: mayBeDone });
    if (result === askAgain) return;
    if (fault?.status && !attempt.current.mayBeDone) {
      refused?.(fault);
    } else if (!fault && !conflict) {
      attempt.current = newAttempt();
      done?.(result);
      arrive(); // The page that done has left must not load again.
    }
    if (!fault || attempt.current.mayBeDone) reloadAll();
  };
  return { ...state, id, run };
}

// Failure says why an action has not succeeded.
export function Failure({ fault, followsUnknown }) {
  if (!fault) return null;
  if (fault.mayBeDone) {
    return html`<${Notice} tone="warn" title="The outcome is unknown">${fault.message} It may have made the change. You can try again: the change is not made twice.<//>`;
  }
  const title = fault.status ? 'The node rejected the change' : 'Nothing was changed';
  return html`<${Notice} tone="bad" title=${followsUnknown ? 'Your earlier attempt may have made the change' : title}>${fault.message}<//>`;
}

// Conflict compares the present value with the user's. subject.fields has the labels, unless subject.describe(before, after) writes sentences.
function Conflict({ conflict: { value }, followsUnknown, subject }) {
  const describe = subject.describe || ((before, after) => changedFields(before, after, subject.fields || []));
  const sentences = value ? (subject.mine ? describe(value, subject.mine) : describe(subject.value, value)) : [];
  return html`<${Notice} tone="warn" title=${`${value ? 'Changed' : 'Removed'} by another user${followsUnknown ? ', or by your earlier attempt' : ''}`}>
    Nothing was saved now. ${value && (subject.mine ? 'Your version would change the stored one like this:' : 'This has changed:')}
    ${sentences.map((sentence) => html`<span class="effect">${sentence}</span>`)}<//>`;
}

// Form is the dialog of an action, and takes the arguments of useAction. The action cannot be sent until it is ready.
export function Form({ id, title, verb, danger, wide, ready = true, close, done, children, ...given }) {
  const [isEdited, setEdited] = useState(false);
  const action = useAction(id, { ...given, done: (result) => { close(); done?.(result); } });
  const { conflict, isBusy } = action;
  const isPossible = ready && (!conflict || Boolean(conflict.value));
  const overwrite = given.subject?.mine ? 'Overwrite' : `${verb} anyway`;
  const submit = (e) => {
    e.preventDefault();
    if (isPossible) action.run(conflict);
  };
  return html`<${Dialog} title=${title} wide=${wide} close=${isBusy ? null : close} question=${isEdited && discardQuestion}
      form=${{ onSubmit: submit, onInput: () => setEdited(true), 'aria-busy': Boolean(isBusy) }} footer=${html`
      <button type="button" class="button" disabled=${isBusy} onClick=${close}>Cancel</button>
      <button class=${`button ${danger || conflict ? 'danger' : 'primary'}`} data-action=${id} disabled=${!isPossible} aria-disabled=${isBusy}>
        ${isBusy ? 'Please wait…' : conflict ? overwrite : verb}</button>`}>
    ${children}<${Failure} ...${action} />${conflict && html`<${Conflict} ...${action} subject=${given.subject} />`}<//>`;
}
