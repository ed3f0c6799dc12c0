// The lines that add up to a prepaid balance, with its top-ups and its expired reservations.
import { html, useEffect, useState } from './dom.js';
import { can } from './session.js';
import { Age, Badge, Card, Loaded, tell } from './parts.js';
import { Form } from './submit.js';
import { Table, actions, useList } from './table.js';
import { count, date, money } from './format.js';

// linesOf returns the labels and the amounts of a balance. Debt does not lower the allowance.
const linesOf = (b) => [
  ['Starting credit', b.starting_credit], ['+ Top-ups', b.topped_up], (b.allowance || b.periods) && ['+ Paid by allowances', b.paid_by_allowances],
  ['− Used by calls', b.used], ['− Open reservations', b.reserved], ['− Expired reservations', b.expired], b.allowance && ['= Credit', b.credit],
  b.allowance && b.credit.startsWith('-') && ['+ Debt, due at the next top-up', b.credit.slice(1)],
  b.allowance && [`+ Allowance left, until ${date(b.allowance.renews_at)}`, b.allowance.left], ['= Left', b.left],
].filter(Boolean);

// exactly returns a function that writes amounts with all their digits, because rounded lines would not add up.
function exactly(b, amounts) {
  const digits = Math.max(2, ...amounts.map((a) => (a.split('.')[1] || '').length));
  const places = digits === 3 ? 4 : digits; // $20.000 would look like thousands.
  return (a) => (b.unit === 'money' ? money(a, b.currency, places) : count(Number(a)));
}

// Balance is the card of one prepaid budget. It loads again after a top-up, and otherwise only every 10 seconds, because
// the node reads all top-ups of the tenant for it.
export function Balance({ budget }) {
  const [chosen, choose] = useState(null);
  const { owner, scope, name } = budget;
  const load = useList('/v1/budgets/balance', 'entries', { owner, scope, name }, { every: 10000 });
  useEffect(() => { if (load.data) load.reload(); }, [budget.topped_up]);
  // The ID of the reversal follows from that of the top-up, so that a top-up is taken back at most once.
  const reverse = async (send) => {
    if (isExpired(chosen)) await send('POST', '/v1/budgets/returns', { body: { agent: chosen.agent, reservation: chosen.id } });
    else await send('POST', '/v1/budgets/top-ups', { body: { owner, scope, name, id: reversalOf(chosen), amount: `-${chosen.amount}` } });
    tell(isExpired(chosen) ? `The reservation was returned to ${owner}.` : `The top-up of ${owner} was taken back.`);
  };
  return html`<${Card} flush title="Prepaid balance" hint=${scope === 'group' ? `${name}, shared by the team ${owner}` : name} actions=${html`<${Age} of=${load} />`}>
    <${Loaded} of=${load} lines=${6}>${(b) => html`<${Lines} b=${b} />
      ${b.periods && html`<${Periods} b=${b} />`}
      ${!load.isEmpty && html`<${Entries} b=${b} pager=${load.pager} choose=${choose} />`}`}<//>
    ${chosen && !isExpired(chosen) && html`<${Form} id="take-back" title="Take this top-up back?" verb="Take back" close=${() => choose(null)} act=${reverse}>
      <p>The balance loses the amount of this top-up. If it was already spent, the balance goes into debt.</p><//>`}
    ${chosen && isExpired(chosen) && html`<${Form} id="return-reservation" title="Return this reservation?" verb="Return amount" close=${() => choose(null)} act=${reverse}>
      <p>The balance gets back what the reservation has cost by expiring. If its call is settled later, it costs its real usage.</p><//>`}<//>`;
}

function Lines({ b }) {
  const lines = linesOf(b);
  const write = exactly(b, lines.map(([, amount]) => amount));
  const stressed = (label, text) => (label.startsWith('=') ? html`<strong>${text}</strong>` : text);
  return html`<${Table} caption="Lines of the balance" rows=${lines} rowKey=${([label]) => label} columns=${[
    { name: 'Line', cell: ([label]) => stressed(label, label) },
    { name: 'Amount', num: true, cell: ([label, amount]) => stressed(label, write(amount)) }]} />`;
}

function Periods({ b }) {
  const write = exactly(b, b.periods.flatMap((p) => [p.by_allowance, p.by_credit]));
  return html`<${Table} caption="Periods of the allowance" rows=${b.periods} rowKey=${(p) => p.start} columns=${[
    { name: 'Period from', cell: (p) => date(p.start) },
    { name: 'By allowance', num: true, cell: (p) => write(p.by_allowance) },
    { name: 'By credit', num: true, cell: (p) => write(p.by_credit) }]} />`;
}

const isExpired = (e) => e.kind === 'expired_reservation';
const isTakenBack = (e) => e.amount.startsWith('-');
const reversalOf = (e) => `taken-back:${e.id || e.at}`.slice(0, 255);

function Entries({ b, pager, choose }) {
  const write = exactly(b, b.entries.map((e) => e.amount));
  const action = (e) => {
    if (e.returned_at) return html`<${Badge} tone="good">returned<//>`;
    if (isTakenBack(e) || !can('manage') || b.entries.some((other) => other.id === reversalOf(e))) return null;
    const [verb, subject] = isExpired(e) ? ['Return', 'reservation'] : ['Take back', 'top-up'];
    return html`<button class="button small" aria-label=${`${verb} ${subject} ${e.id}`} onClick=${() => choose(e)}>${verb}</button>`;
  };
  return html`<${Table} caption="Top-ups and expired reservations" rows=${b.entries} pager=${pager} rowKey=${(e) => `${e.kind}/${e.at}/${e.id}`} columns=${[
    { name: 'Entry', cell: (e) => html`${isExpired(e) ? 'Expired reservation' : 'Top-up'}${isTakenBack(e) && ' taken back'}${b.scope === 'group' && e.agent && ` of ${e.agent}`}<br />
      <span class="soft name anywhere">${e.id}</span>` },
    { name: 'Time', hide: true, cell: (e) => date(e.at) },
    { name: 'Amount', num: true, cell: (e) => write(isExpired(e) ? `-${e.amount}` : e.amount) },
    actions(action),
  ]} />`;
}
