// The one way to list: a table that shows one page of rows at a time.
import { html, useEffect, useRef, useState } from './dom.js';
import { get, query } from './api.js';
import { useLoad } from './load.js';
import { Loaded } from './parts.js';
import { count } from './format.js';

export const pageSize = 40;

// A node may send an empty page although others follow. After this many, the user decides whether to go on.
const mostEmptyPages = 50;

// useList is useLoad for one page of a listing of the API. Its data are the answer, with the list in field as rows. cursor is the
// parameter that selects a page, and each(row, signal) completes a row.
export function useList(base, field, values = {}, { cursor = 'after', each = (row) => row, ...options } = {}) {
  const address = base + query(values);
  const wanted = useRef({});
  if (wanted.current.address !== address) wanted.current = { address, trail: [] };
  const load = useLoad(async (signal) => {
    const { trail } = wanted.current; // the cursor and the number of earlier rows of each page after the first
    const read = (from) => get(base + query({ limit: pageSize, ...values, ...(from && { [cursor]: from }) }), { signal });
    let page = await read(trail.at(-1)?.from);
    for (let n = 0; !page[field].length && page.next && n < mostEmptyPages; n++) page = await read(page.next);
    return { ...page, trail, rows: await Promise.all(page[field].map((row) => each(row, signal))) };
  }, [address], options);
  const turn = (trail) => {
    wanted.current.trail = trail;
    load.reload();
  };
  const { trail = [], rows = [], next } = load.data || {};
  const first = trail.at(-1)?.first ?? 0;
  const back = trail.length > 0 && (() => turn(trail.slice(0, -1)));
  const forward = next && (() => turn([...trail, { from: next, first: first + rows.length }]));
  return { ...load, rows, pager: { first, back, forward }, isEmpty: !rows.length && !back && !forward };
}

// List is a Table for the result of useList, or else empty.
export const List = ({ of, empty, ...table }) => html`<${Loaded} of=${of} lines=${6}>
  ${() => (of.isEmpty ? empty : html`<${Table} rows=${of.rows} pager=${of.pager} ...${table} />`)}<//>`;

// Table draws rows of cells. A column is {name, cell(row), num, hide, sorted}; hide is for phones. Columns with a width, and optionally
// a narrow one for phones, cut long texts. Without a pager, the table pages its rows itself, and starts again when order changes.
export function Table({ caption, columns: given, rows, rowKey, pager, order }) {
  const [wanted, turn] = useState(0);
  useEffect(() => turn(0), [order]);
  const start = wanted < rows.length ? wanted : 0;
  const { first, back, forward } = pager || {
    first: start, back: start > 0 && (() => turn(start - pageSize)), forward: start + pageSize < rows.length && (() => turn(start + pageSize)),
  };
  const shown = pager ? rows : rows.slice(start, start + pageSize);
  const columns = given.filter(Boolean);
  const classOf = (c) => `${c.num ? 'num' : ''} ${c.hide ? 'hide-narrow' : ''}`;
  const step = (name, go) => html`<button type="button" class="button small" aria-disabled=${!go} onClick=${go || null}>${name}</button>`;
  return html`<div class=${columns.some((c) => c.width) ? 'fixed' : 'scroll'} tabindex="0" role="region" aria-label=${caption}>
    <table>
      <caption class="hidden-visually">${caption}</caption>
      <thead><tr>${columns.map((c) => html`<th scope="col" aria-sort=${c.sorted} class=${classOf(c)} style=${{ '--width': c.width, '--narrow': c.narrow }}>${c.name}</th>`)}</tr></thead>
      <tbody>${shown.map((row) => html`<tr key=${rowKey(row)} class=${row.fresh ? 'fresh' : ''}>${columns.map((c, i) => (i === 0
        ? html`<th scope="row">${c.cell(row)}</th>` : html`<td class=${classOf(c)}>${c.cell(row)}</td>`))}</tr>`)}</tbody>
    </table>
  </div>
  ${(back || forward) && html`<div class="status-line pager" role="group" aria-label=${`Pages of ${caption}`}>
    <span role="status">${shown.length ? `Rows ${count(first + 1)} to ${count(first + shown.length)}` : 'No rows here'}${!pager && ` of ${count(rows.length)}`}</span>
    <span class="row">${step('Previous', back)}${step('Next', forward)}</span></div>`}`;
}

// actions is the column of a row's buttons.
export const actions = (cell) => ({ name: html`<span class="hidden-visually">Actions</span>`, num: true, cell });

const collator = new Intl.Collator(undefined, { numeric: true });
const compare = (a, b) => (typeof a === 'string' ? collator.compare(a, b) : Number(a > b) - Number(a < b));

// SortedTable is a Table that the user can sort by each column with a function by(row). It begins with the column named first.
// A column of numbers begins with the largest.
export function SortedTable({ columns: given, rows, first, ...table }) {
  const [order, setOrder] = useState({ name: first, reversed: false });
  const columns = given.filter(Boolean);
  const { by, num } = columns.find((c) => c.name === order.name);
  const sign = Boolean(num) === order.reversed ? 1 : -1;
  const withButton = (c) => {
    const chosen = c.name === order.name;
    const choose = () => setOrder({ name: c.name, reversed: chosen && !order.reversed });
    const direction = sign > 0 ? 'ascending' : 'descending';
    return { ...c, sorted: chosen ? direction : null, name: html`<button class="sort" onClick=${choose}>${c.name}</button>` };
  };
  return html`<${Table} ...${table} order=${order} columns=${columns.map((c) => (c.by ? withButton(c) : c))} rows=${rows.toSorted((a, b) => sign * compare(by(a), by(b)))} />`;
}
