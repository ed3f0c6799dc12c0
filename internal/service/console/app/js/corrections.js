// Corrections of prices and usage events.
import { html, useState } from './dom.js';
import { call, path } from './api.js';
import { Card, Dialog, Field, Notice, Table, tell } from './parts.js';
import { Effects } from './effects.js';
import { count, date, money } from './format.js';

const kinds = { price: 'price corrected', amend: 'event amended', void: 'event voided' };
const used = (u) => (u ? `${count(u.input_tokens || 0)} in, ${count(u.output_tokens || 0)} out` : '');

// Corrections lists what was corrected in a statement.
export function Corrections({ of }) {
  if (!of?.length) return null;
  return html`<${Card} flush title="Corrections" hint="the original amount, the corrected one, and the reason">
    <${Table} caption="Corrections" rows=${of} rowKey=${(c) => `${c.kind} ${c.event_id || c.effective_from} ${c.model} ${c.at}`} columns=${[
      { name: 'Time', cell: (c) => date(c.at) },
      { name: 'What', cell: (c) => html`${kinds[c.kind] || c.kind} <code class="name">${c.event_id || c.model}</code>` },
      { name: 'Usage', hide: true, cell: (c) => (c.usage ? `${used(c.usage)} instead of ${used(c.original_usage)}` : '') },
      { name: 'Original', num: true, cell: (c) => money(c.original) },
      { name: 'Corrected', num: true, cell: (c) => money(c.amount) },
      { name: 'Reason', cell: (c) => c.reason },
      { name: 'By', hide: true, cell: (c) => c.by || '–' }]} /><//>`;
}

const amounts = [
  ['input_per_million', 'Input'], ['cached_input_per_million', 'Cached input'], ['output_per_million', 'Output'],
  ['reasoning_per_million', 'Reasoning'], ['per_request', 'Request']];

// CorrectPrice replaces the amounts of a price from its beginning.
export function CorrectPrice({ price, close, done }) {
  const [body, set] = useState(Object.fromEntries(amounts.map(([name]) => [name, price[name] ?? ''])));
  const [reason, setReason] = useState('');
  const [fault, setFault] = useState(null);
  // A correction replaces the whole price, so it repeats what the form does not show, such as the price of a search.
  const { model, currency, source, corrections, ...had } = price;
  const corrected = Object.fromEntries(Object.entries({ ...had, ...body }).filter(([, v]) => v !== ''));
  const differs = amounts.some(([name]) => body[name] !== (price[name] ?? ''));
  const go = async () => {
    if (!differs) return;
    try {
      await call('POST', path`/v1/prices/${price.model}/corrections`, { body: { reason, ...corrected } });
      tell(`Price of ${price.model} corrected.`);
      done();
      close();
    } catch (err) {
      setFault(err);
    }
  };
  const of = (name) => (fault?.field === name ? fault.message : '');
  return html`<${Dialog} title="Correct this price?" close=${close} form=${go} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button primary" disabled=${!differs || !reason.trim()}>Correct price</button>`}>
    <p>All usage of <code>${price.model}</code> since ${date(price.effective_from)} is rated again, on all nodes. Budgets follow for the last 48 hours.</p>
    <div class="fields">${amounts.map(([name, label]) => html`<${Field} label=${label} fault=${of(name)}>${(f) => html`<input ...${f} type="text" inputmode="decimal" value=${body[name]} onInput=${(e) => set({ ...body, [name]: e.target.value.trim() })} />`}<//>`)}</div>
    ${differs && html`<${Effects} change=${{ corrected_prices: [{ model: price.model, currency: price.currency, ...corrected }] }} />`}
    <${Reason} value=${reason} set=${setReason} fault=${of('reason')} />
    ${fault && !fault.field && html`<${Notice} tone="bad">${fault.message}<//>`}<//>`;
}

const Reason = ({ value, set, fault }) => html`<${Field} label="Reason" fault=${fault} help="Statements show it.">${(f) => html`<input ...${f} type="text" maxlength="512" value=${value} onInput=${(e) => set(e.target.value)} />`}<//>`;

// VoidEvent makes a usage event count nothing.
export function VoidEvent({ close, done }) {
  const [event, set] = useState('');
  const [reason, setReason] = useState('');
  const [fault, setFault] = useState('');
  const go = async () => {
    try {
      const { data } = await call('POST', '/v1/usage/corrections', { body: { event_id: event, reason, void: true } });
      tell(`${data.event_id} no longer counts.`);
      done();
      close();
    } catch (err) {
      setFault(err.message);
    }
  };
  return html`<${Dialog} title="Void a usage event?" close=${close} form=${go} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button danger" disabled=${!event || !reason.trim()}>Void event</button>`}>
    <p>The event no longer counts in statements and budgets. This is possible once, within 48 hours after it was reported.</p>
    <${Field} label="Event ID" fault=${fault}>${(f) => html`<input ...${f} type="text" spellcheck="false" value=${event} onInput=${(e) => set(e.target.value.trim())} />`}<//>
    <${Reason} value=${reason} set=${setReason} /><//>`;
}
