// Budgets of agents and teams: their table and their top-ups.
import { html, useState } from './dom.js';
import { addressOf } from './address.js';
import { can, scoped, session } from './session.js';
import { Age, Badge, Card, Level, Meter, Notice, Text, tell } from './parts.js';
import { Form } from './submit.js';
import { Table, useList } from './table.js';
import { Balance } from './balance.js';
import { parsed } from './checks.js';
import { units } from './sentences.js';
import { count, date, decimal, money, nanos } from './format.js';

// amount formats a number of a limit: money with its currency, anything else without its unit.
export const amount = (unit, value, currency) => (unit === 'money' ? money(value, currency) : count(Number(value)));

// withUnit is amount with the unit in any case.
export const withUnit = (unit, value, currency) => (unit === 'money' ? money(value, currency) : `${count(Number(value))} ${units[unit || 'tokens']}`);

const isToppedUp = (b) => Boolean(b.topped_up) && b.period !== 'none';

// sizeOf writes the size of a budget without the top-ups that end with its period. ToppedUp names those.
export const sizeOf = (b) => withUnit(b.unit, isToppedUp(b) ? decimal(nanos(b.limit) - nanos(b.topped_up)) : b.limit, b.currency);

export const ToppedUp = ({ b }) => isToppedUp(b) && html`<small class="topped-up">+ ${amount(b.unit, b.topped_up, b.currency)} this ${b.period} only</small>`;

// levelOf returns the level and the limit of an agent as numbers, with the cents of money.
export const levelOf = (a) => [Number(a.exact_level ?? a.level), Number(a.exact_limit ?? a.limit)];

// A pool lends only a little at once, so a low level of its agent is no reason for a warning.
/** @param {{pool?: string, refill?: {pool?: string}, unit?: string}} a */
export const isPoolLevel = (a) => Boolean(a.pool || a.refill?.pool) && (a.unit || 'tokens') === 'tokens';

// AgentLevel shows what an agent has left of the limit that is nearest to its end.
export function AgentLevel({ a }) {
  if (isPoolLevel(a)) return html`${amount(a.unit, a.level)} <span class="soft">at once, in a pool</span>`;
  if (!a.unit || a.unit === 'tokens') return html`<${Level} level=${a.level} limit=${a.limit} />`;
  const [level, limit] = levelOf(a);
  return html`<${Meter} part=${limit ? level / limit : 0} label="Left of the nearest limit"
    said=${html`${amount(a.unit, level, a.currency)} <span class="soft">/ ${withUnit(a.unit, limit, a.currency)}${a.unit === 'concurrency' && ' free'}</span>`} />`;
}

// scaled reads a number that may end in k, M or B. It returns any other text as it is.
export function scaled(text) {
  const [, digits, suffix] = /^\s*(\d+(?:\.\d+)?)\s*([kKMB])\s*$/.exec(String(text ?? '')) || [];
  return suffix ? Number(`${digits}e${{ k: 3, K: 3, M: 6, B: 9 }[suffix]}`) : parsed(text);
}

// fractions reads a list such as 80%, 0.95.
export const fractions = (text) => text.replace(/\s+%/g, '%').split(/[\s,;]+/).filter(Boolean).map((t) => Number(t.replace(/%$/, 'e-2')));

export function checkWarnings(list) {
  if (list === undefined) return '';
  if (!Array.isArray(list) || list.some((w) => typeof w !== 'number' || !(w > 0 && w <= 1))) return 'Enter fractions above 0, at most 1, such as 80%, 95%.';
  if (list.length > 4) return 'Enter at most four values.';
  return list.some((w, i) => i > 0 && w <= list[i - 1]) ? 'Enter ascending values.' : '';
}

export function checkAmount(unit, value) {
  const n = scaled(value);
  if (typeof n !== 'number' || n < 0) return unit === 'money' ? 'Enter an amount such as 25 or 0.50.' : 'Enter a number such as 5000 or 100k.';
  return unit !== 'money' && !Number.isInteger(n) ? 'Must be a whole number.' : '';
}

// Owner links to the page of a budget's owner, if the key may see that page.
function Owner({ b }) {
  if (b.scope === 'group' && scoped(session.get().who)) return html`<span class="name breaks">${b.owner}</span>`;
  return html`<a class="name breaks" href=${addressOf(b.scope === 'group' ? 'policies' : 'agents', b.owner)}>${b.owner}</a>`;
}

export function Warning({ b }) {
  if (b.exhausted) return html`<${Badge} tone="bad">exhausted<//>`;
  return b.exhausted_at ? html`<${Badge} tone="warn">runs out ${date(b.exhausted_at)}<//><small class="soft block">if its latest pace lasts</small>` : html`<span class="soft">–</span>`;
}

// BudgetTable shows budgets as GET /v1/budgets returns them. With mayTopUp, a manager can top them up.
export function BudgetTable({ budgets, pager, mayTopUp }) {
  const [chosen, choose] = useState(null);
  return html`<${Table} caption="Budgets, used and left" rows=${budgets} pager=${pager} rowKey=${(b) => `${b.scope}/${b.name}/${b.owner}`} columns=${[
    { name: 'Budget', cell: (b) => html`<${Owner} b=${b} /> ${b.scope === 'group' && html`<${Badge}>team<//> `}
      <span class="soft">${b.models ? b.models.join(', ') : b.name !== 'capacity' && b.name !== b.unit && b.name}</span>` },
    { name: 'Used', num: true, hide: true, cell: (b) => html`${amount(b.unit, b.used, b.currency)} <span class="soft">of ${sizeOf(b)}</span><${ToppedUp} b=${b} />` },
    { name: 'Left', cell: (b) => html`<${Meter} part=${1 - b.used_fraction} label=${`Left of ${b.owner} ${b.name}`} said=${amount(b.unit, b.left, b.currency)} />` },
    { name: 'Warning', hide: true, cell: (b) => html`<${Warning} b=${b} />` },
    { name: 'Period', hide: true, cell: (b) => html`<span class="soft">${b.period === 'none' ? 'prepaid' : `${b.period} until ${date(b.period_end)}`}</span>` },
    mayTopUp && can('manage') && { name: 'Action', cell: (b) => !b.allowance && html`<button class="button small" aria-label=${`Top up ${b.owner} ${b.name}`} onClick=${() => choose(b)}>Top up</button>` },
  ]} />
  ${chosen && html`<${TopUp} b=${chosen} close=${() => choose(null)} />`}`;
}

// The idempotency key of the form names the top-up.
function TopUp({ b, close }) {
  const [text, set] = useState('');
  const fault = checkAmount(b.unit, text);
  const act = async (send) => {
    const { data } = await send('POST', '/v1/budgets/top-ups', { body: { owner: b.owner, scope: b.scope, name: b.name, amount: scaled(text) } });
    tell(`${withUnit(b.unit, data.amount, b.currency)} added for ${b.owner}. ${data.effect?.text || ''}`.trim());
  };
  return html`<${Form} id="top-up" title=${`Top up ${b.owner}`} verb="Add amount" ready=${!fault} act=${act} close=${close}>
    <${Text} label=${`Amount, ${b.currency || units[b.unit]}`} fault=${text && fault} inputmode="decimal" autofocus value=${text} set=${set}
      help=${b.period === 'none' ? 'It stays in the balance until it is used.' : `It ends with this ${b.period}, on ${date(b.period_end)}.`} /><//>`;
}

// Budgets is the card with the budgets of an agent or of a policy, those nearest to their end first. It is absent without any.
// The page of an agent or a team also gets the lines of each prepaid balance that it owns.
export function Budgets({ agent, policy }) {
  const load = useList('/v1/budgets', 'budgets', { agent, policy, sort: 'nearest' }, { every: agent ? 2000 : 10000, scans: !agent });
  if (load.error && !load.data) return html`<${Notice} tone="warn" title="The budgets cannot be loaded">${load.error.message}<//>`;
  if (load.isEmpty) return null;
  // A key with a scope may not read the entries of a team.
  const balances = load.rows.filter((b) => b.period === 'none' && b.owner === agent && (b.scope === 'agent' || !scoped(session.get().who)));
  return html`<${Card} flush title="Budgets" actions=${html`<${Age} of=${load} />`}>
    <${BudgetTable} budgets=${load.rows} pager=${load.pager} mayTopUp /><//>
    ${balances.map((b) => html`<${Balance} key=${`${b.scope}/${b.name}/${b.owner}`} budget=${b} />`)}`;
}
