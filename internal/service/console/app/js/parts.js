// Components shared by all pages.
import { Fragment, html, store, useEffect, useRef, useState, useStore } from './dom.js';
import { Icon } from './icons.js';
import { clock, count } from './format.js';

export { Icon };

// Page is a heading with its actions and content. main.js focuses the heading when the page changes.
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
export function Meter({ part, said, label, turned }) {
  const p = Math.max(0, Math.min(1, part || 0));
  const low = turned ? 1 - p : p;
  const tone = low <= 0.02 ? 'bad' : low < 0.15 ? 'warn' : '';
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
    return html`<${Fragment}>${of.error && html`<${Notice} tone="warn" title="Outdated">${of.error.message}<//>`}<${Age} of=${of} />${children(of.data)}<//>`;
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

// Table draws rows of cells. A column is {name, cell(row), num, hide, width, sorted}.
export const Table = ({ caption, columns, rows, rowKey }) => html`
  <div class="scroll" tabindex="0" role="region" aria-label=${caption}>
    <table>
      <caption class="hidden-visually">${caption}</caption>
      <thead><tr>${columns.map((c) => html`<th scope="col" aria-sort=${c.sorted} class=${`${c.num ? 'num' : ''} ${c.hide ? 'hide-narrow' : ''}`}>${c.name}</th>`)}</tr></thead>
      <tbody>${rows.map((row) => html`<tr key=${rowKey(row)} class=${row.fresh ? 'fresh' : ''}>${columns.map((c, i) => (i === 0
        ? html`<th scope="row">${c.cell(row)}</th>`
        : html`<td class=${`${c.num ? 'num' : ''} ${c.hide ? 'hide-narrow' : ''}`}>${c.cell(row)}</td>`))}</tr>`)}</tbody>
    </table>
  </div>`;

const collator = new Intl.Collator(undefined, { numeric: true });
const compare = (a, b) => (typeof a === 'string' ? collator.compare(a, b) : Number(a > b) - Number(a < b));

// SortedTable is a Table that the user can sort by each column with a function by(row). It begins with the column named first.
// A column of numbers begins with the largest.
export function SortedTable({ columns, rows, first, ...table }) {
  const [order, setOrder] = useState({ name: first, reversed: false });
  const { by, num } = columns.find((c) => c.name === order.name);
  const sign = Boolean(num) === order.reversed ? 1 : -1;
  const withButton = (c) => {
    const chosen = c.name === order.name;
    const choose = () => setOrder({ name: c.name, reversed: chosen && !order.reversed });
    const direction = sign > 0 ? 'ascending' : 'descending';
    return { ...c, sorted: chosen ? direction : null, name: html`<button class="sort" onClick=${choose}>${c.name}</button>` };
  };
  return html`<${Table} ...${table} columns=${columns.map((c) => (c.by ? withButton(c) : c))} rows=${rows.toSorted((a, b) => sign * compare(by(a), by(b)))} />`;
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

// Dialog is modal. Escape and the backdrop close it. A dialog above another one needs its own titleId.
export function Dialog({ title, titleId = 'dialog-title', wide, close, children, footer, form }) {
  const ref = useRef(null);
  useEffect(() => {
    const d = ref.current;
    d.showModal();
    return () => d.close();
  }, []);
  const inside = html`<header><h2 id=${titleId}>${title}</h2></header><div class="body">${children}</div><footer>${footer}</footer>`;
  return html`<dialog ref=${ref} class=${wide ? 'wide' : ''} aria-labelledby=${titleId} onCancel=${(e) => { e.preventDefault(); close(); }}
    onMouseDown=${(e) => { if (e.target === ref.current) close(); }}>
    ${form ? html`<form onSubmit=${(e) => { e.preventDefault(); form(); }} novalidate>${inside}</form>` : inside}
  </dialog>`;
}

// Confirm asks before an action that cannot be undone. act can fail.
export function Confirm({ title, children, verb, danger, act, close }) {
  const [busy, setBusy] = useState(false);
  const [fault, setFault] = useState('');
  const go = async () => {
    setBusy(true);
    setFault('');
    try {
      await act();
      close();
    } catch (err) {
      setFault(err.message);
      setBusy(false);
    }
  };
  return html`<${Dialog} title=${title} close=${close} footer=${html`
      <button class="button" onClick=${close}>Cancel</button>
      <button class=${`button ${danger ? 'danger' : 'primary'}`} disabled=${busy} onClick=${go}>${busy ? 'Please wait…' : verb}</button>`}>
    <div>${children}</div>
    ${fault && html`<${Notice} tone="bad">${fault}<//>`}
  <//>`;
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

export async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    tell('Copied.');
  } catch {
    tell('The browser does not permit copying. Select the text instead.', 'bad');
  }
}
