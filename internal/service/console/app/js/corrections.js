// Corrections of prices and usage events.
import { html, useState } from './dom.js';
import { all, path } from './api.js';
import { Card, Text, tell } from './parts.js';
import { Table } from './table.js';
import { Form } from './submit.js';
import { Effects } from './effects.js';
import { count, date, money } from './format.js';

const kinds = { price: 'price corrected', amend: 'event amended', void: 'event voided' };
const used = (u) => (u ? `${count(u.input_tokens || 0)} in, ${count(u.output_tokens || 0)} out` : '');

// Corrections lists what was corrected in a statement.
export function Corrections({ of, currency }) {
  if (!of?.length) return null;
  return html`<${Card} flush title="Corrections" hint="the original amount, the corrected one, and the reason">
    <${Table} caption="Corrections" rows=${of} rowKey=${(c) => `${c.kind} ${c.event_id || c.effective_from} ${c.model} ${c.at}`} columns=${[
      { name: 'Time', cell: (c) => date(c.at) },
      { name: 'What', cell: (c) => html`${kinds[c.kind] || c.kind} <code class="name">${c.event_id || c.model}</code>` },
      { name: 'Usage', hide: true, cell: (c) => (c.usage ? `${used(c.usage)} instead of ${used(c.original_usage)}` : '') },
      { name: 'Original', num: true, cell: (c) => money(c.original, currency) },
      { name: 'Corrected', num: true, cell: (c) => money(c.amount, currency) },
      { name: 'Reason', cell: (c) => c.reason },
      { name: 'By', hide: true, cell: (c) => c.by || '–' }]} /><//>`;
}

const amounts = [
  ['input_per_million', 'Input'], ['cached_input_per_million', 'Cached input'], ['output_per_million', 'Output'],
  ['reasoning_per_million', 'Reasoning'], ['per_request', 'Request']];

// A correction replaces the whole price, so it repeats what the form does not show, such as the price of a search.
const termsOf = ({ model, currency, source, corrections, ...terms }) => Object.fromEntries(Object.entries(terms).filter(([, v]) => v !== ''));

// CorrectPrice replaces the amounts of a price from its beginning, until the next version begins.
export function CorrectPrice({ price, until, close }) {
  const [body, set] = useState(Object.fromEntries(amounts.map(([name]) => [name, price[name] ?? ''])));
  const [reason, setReason] = useState('');
  const mine = termsOf({ ...price, ...body });
  const differs = amounts.some(([name]) => body[name] !== (price[name] ?? ''));
  const read = async () => {
    const now = (await all('/v1/prices', 'prices', undefined, { prefix: price.model })).find((p) => p.model === price.model && p.effective_from === price.effective_from);
    return { value: now && termsOf(now) };
  };
  const act = (send) => send('POST', path`/v1/prices/${price.model}/corrections`, { body: { reason, ...mine } }).then(() => tell(`Price of ${price.model} corrected.`));
  return html`<${Form} id="correct-price" title="Correct this price?" verb="Correct price" ready=${differs && Boolean(reason.trim())} act=${act} close=${close}
      subject=${{ value: termsOf(price), mine, read, fields: amounts.map(([name, label]) => ({ name, label })) }}>
    <p>All usage of <code>${price.model}</code> since ${date(price.effective_from)}${until && ` and before ${date(until)}`} is rated again, on all nodes. Budgets follow for the last 48 hours.</p>
    <div class="fields">${amounts.map(([name, label]) => html`<${Text} label=${label} inputmode="decimal" value=${body[name]} set=${(text) => set({ ...body, [name]: text.trim() })} />`)}</div>
    ${differs && html`<${Effects} change=${{ corrected_prices: [{ model: price.model, currency: price.currency, ...mine }] }} />`}
    <${Reason} value=${reason} set=${setReason} /><//>`;
}

const Reason = (field) => html`<${Text} label="Reason" help="Statements show it." maxlength="512" ...${field} />`;

// VoidEvent makes a usage event count nothing.
export function VoidEvent({ close }) {
  const [event, set] = useState('');
  const [reason, setReason] = useState('');
  const act = (send) => send('POST', '/v1/usage/corrections', { body: { event_id: event, reason, void: true } }).then(() => tell(`${event} no longer counts.`));
  return html`<${Form} id="void-event" title="Void a usage event?" verb="Void event" danger ready=${Boolean(event && reason.trim())} act=${act} close=${close}>
    <p>The event no longer counts in statements and budgets. This is possible once, within 48 hours after it was reported.</p>
    <${Text} label="Event ID" value=${event} set=${(text) => set(text.trim())} /><${Reason} value=${reason} set=${setReason} /><//>`;
}
