// The lines that add up to a prepaid balance, with its top-ups and its expired reservations.
import { html, useState } from './dom.js';
import { can } from './session.js';
import { useLoad } from './load.js';
import { call, get, query } from './api.js';
import { Age, Badge, Card, Confirm, Loaded, Table, tell } from './parts.js';
import { count, date, money } from './format.js';

const shown = 20;

const lines = [
  ['starting_credit', 'Starting credit'], ['topped_up', '+ Top-ups'], ['used', '− Used by calls'],
  ['reserved', '− Open reservations'], ['expired', '− Expired reservations'], ['left', '= Left'],
];

// exactly returns a function that writes amounts with all their digits, because rounded lines would not add up.
function exactly(b, amounts) {
  const digits = Math.max(2, ...amounts.map((a) => (a.split('.')[1] || '').length));
  const places = digits === 3 ? 4 : digits; // $20.000 would look like thousands.
  return (a) => (b.unit === 'money' ? money(a, b.currency, places) : count(Number(a)));
}

// Balance is the card of one prepaid budget. It loads again after a top-up, and otherwise only every 10 seconds, because
// the node reads all top-ups of the tenant for it.
export function Balance({ budget, done }) {
  const [after, setAfter] = useState('');
  const [chosen, choose] = useState(null);
  const { owner, scope, name } = budget;
  const load = useLoad((signal) => get(`/v1/budgets/balance${query({ owner, scope, name, after, limit: shown })}`, { signal }),
    [owner, scope, name, after, budget.topped_up], { every: 10000 });
  const giveBack = async () => {
    await call('POST', '/v1/budgets/returns', { body: { agent: chosen.agent, reservation: chosen.id } });
    tell(`The reservation was returned to ${owner}.`);
    load.reload();
    done();
  };
  return html`<${Card} flush title="Prepaid balance" hint=${scope === 'group' ? `${name}, shared by the team ${owner}` : name} actions=${html`<${Age} of=${load} />`}>
    <${Loaded} of=${load} lines=${6}>${(b) => html`<${Lines} b=${b} />
      ${b.entries.length > 0 && html`<${Entries} b=${b} choose=${choose} />`}
      ${(after || b.next) && html`<p class="status-line row">
        ${after && html`<button class="button small" onClick=${() => setAfter('')}>Newest entries</button>`}
        ${b.next && html`<button class="button small" onClick=${() => setAfter(b.next)}>Older entries</button>`}</p>`}`}<//>
    ${chosen && html`<${Confirm} title="Return this reservation?" verb="Return amount" close=${() => choose(null)} act=${giveBack}>
      <p>The balance gets back what the reservation has cost by expiring. If its call is settled later, it costs its real usage.</p><//>`}<//>`;
}

function Lines({ b }) {
  const write = exactly(b, lines.map(([field]) => b[field]));
  const stressed = (field, text) => (field === 'left' ? html`<strong>${text}</strong>` : text);
  return html`<${Table} caption="Lines of the balance" rows=${lines} rowKey=${([field]) => field} columns=${[
    { name: 'Line', cell: ([field, label]) => stressed(field, label) },
    { name: 'Amount', num: true, cell: ([field]) => stressed(field, write(b[field])) }]} />`;
}

const isExpired = (e) => e.kind === 'expired_reservation';

function Entries({ b, choose }) {
  const write = exactly(b, b.entries.map((e) => e.amount));
  const action = (e) => {
    if (e.returned_at) return html`<${Badge} tone="good">returned<//>`;
    return isExpired(e) && can('manage') && html`<button class="button small" aria-label=${`Return reservation ${e.id}`} onClick=${() => choose(e)}>Return</button>`;
  };
  return html`<${Table} caption="Top-ups and expired reservations" rows=${b.entries} rowKey=${(e) => `${e.kind}/${e.at}/${e.id}`} columns=${[
    { name: 'Entry', cell: (e) => html`${isExpired(e) ? 'Expired reservation' : 'Top-up'}${b.scope === 'group' && e.agent && ` of ${e.agent}`}<br />
      <span class="soft name anywhere">${e.id}</span>` },
    { name: 'Time', hide: true, cell: (e) => date(e.at) },
    { name: 'Amount', num: true, cell: (e) => write(isExpired(e) ? `-${e.amount}` : e.amount) },
    b.entries.some(isExpired) && { name: html`<span class="hidden-visually">Actions</span>`, num: true, cell: action },
  ].filter(Boolean)} />`;
}
