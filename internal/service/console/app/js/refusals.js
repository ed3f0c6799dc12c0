// What is refused and why: the causes on the first page, an agent's past denials, and the notice that enforcement is off.
import { html, useState } from './dom.js';
import { addressOf } from './address.js';
import { get } from './api.js';
import { useLoad } from './load.js';
import { can } from './session.js';
import { Badge, Card, Notice } from './parts.js';
import { Table } from './table.js';
import { Form } from './submit.js';
import { count, lately, plural } from './format.js';

const causeNames = {
  rate: 'rate limit', budget: 'budget', holds: 'open reservations', rights: 'share of a strict limit', too_large: 'call above the limit',
  pool: 'pool', queue: 'queue', max_holds: 'too many reservations', max_money: 'maximum cost of a call', stopped: 'stopped',
  model: 'model not allowed', unpriced: 'model without a price', unbounded: 'call without a bound', quota: 'quota of a tenant',
  no_key: 'no API key', unknown_key: 'unknown API key', revoked_key: 'revoked API key', expired_key: 'expired API key',
  forbidden: 'role or scope', expired: 'reservation expired', max_sessions: 'too many sessions', max_inline: 'too many limits in requests',
  uncovered: 'model call without a policy',
};

export const causeName = (cause) => causeNames[cause] || cause;
const limitName = (row) => (row.limit ? html`<code>${row.limit}</code>` : html`<span class="soft">–</span>`);
const agentLink = (name) => html`<a class="name breaks" href=${addressOf('agents', name)}>${name}</a>`;

const Unanswered = ({ nodes }) => nodes?.length > 0 && html`<p class="hint">These nodes did not answer, so their refusals are missing: ${nodes.join(', ')}.</p>`;

export const useRefusals = () => useLoad((signal) => get('/v1/refusals', { signal }), [], { every: 5000 });

// EndedKeys warns of each revoked or expired API key that is still in use. of is the result of useRefusals.
export const EndedKeys = ({ of }) => of.data?.ended_keys.map((k) => html`
  <${Notice} tone="bad" key=${k.id} title=${`${k.cause === 'revoked_key' ? 'A revoked' : 'An expired'} API key is still in use`}>
    The key <code>${k.id}</code>${k.name && ` (${k.name})`} has had ${plural(k.calls, 'refused call')} since ${lately(k.since)}. Give its program a new key.<//>`);

// Causes shows the numbers of denials, which are pairs of a cause and its calls.
export const Causes = ({ of }) => of.length > 0 && html`<div class="row">${of.toSorted((a, b) => b[1] - a[1]).map(([cause, n]) => html`
  <${Badge} tone="warn" key=${cause}>${causeName(cause)}: ${count(n)}<//>`)}</div>`;

// A node refuses these calls before it reads the name of their agent, so the history lacks them.
const isOutsideHistory = ([cause]) => cause.endsWith('_key') || cause === 'forbidden' || cause === 'quota';

// Refused shows what has refused calls in the last five minutes. It is absent while nothing has.
export function Refused({ of }) {
  if (!of.data) return of.error ? html`<${Notice} tone="warn" title="The refused calls are unknown">${of.error.message}<//>` : null;
  const { calls = {}, limits, unanswered } = of.data;
  const causes = Object.entries(calls).filter(isOutsideHistory);
  if (!causes.length && !limits.length) return null;
  return html`
    <${Card} title="Refused calls" hint="in the last five minutes, on all nodes">
      <${Causes} of=${causes} />
      ${causes.length > 0 && html`<p class="hint">These numbers include all tenants. A node forgets its part when it restarts.</p>`}
      ${limits.length > 0 && html`<${Table} caption="Limits that deny calls" rows=${limits} rowKey=${(l) => `${l.limit} ${l.cause}`} columns=${[
        { name: 'Limit', cell: limitName },
        { name: 'Cause', cell: (l) => causeName(l.cause) },
        { name: 'Agents', num: true, cell: (l) => count(l.agents) },
        { name: 'For example', hide: true, cell: (l) => agentLink(l.example) },
        { name: 'Since', hide: true, cell: (l) => lately(l.since) }]} />`}
      <${Unanswered} nodes=${unanswered} /><//>`;
}

// Episodes shows the denials of an agent in the last seven days.
export function Episodes({ x }) {
  if (!x.episodes) return null;
  return html`<${Card} title="Past denials" hint="of up to seven days, on all nodes">
    <${Table} caption="Past denials" rows=${x.episodes} rowKey=${(e) => `${e.limit} ${e.cause} ${e.first}`} columns=${[
      { name: 'From', cell: (e) => lately(e.first) },
      { name: 'Until', hide: true, cell: (e) => lately(e.last) },
      { name: 'Limit', cell: limitName },
      { name: 'Cause', cell: (e) => causeName(e.cause) },
      { name: 'Calls', num: true, cell: (e) => count(e.count) }]} />
    <${Unanswered} nodes=${x.unanswered} /><//>`;
}

// EnforcementOff is a notice on every page while limits deny nothing.
export function EnforcementOff() {
  const [isAsking, ask] = useState(false);
  const load = useLoad((signal) => get('/v1/enforcement', { signal }), [], { every: 5000 });
  const off = load.data?.off || [];
  return html`${off.length > 0 && html`<${Notice} tone="bad" title="Enforcement is off" action=${can('manage') && html`<button class="button small" onClick=${() => ask(true)}>Turn on</button>`}>
      ${off.map((o) => `Calls pass the limits of ${o.policy ? `the policy ${o.policy}` : 'all policies'} until ${lately(o.until)}${o.reason ? ` (${o.reason})` : ''}. `)}<//>`}
    ${isAsking && html`<${Form} id="enforce" title="Turn enforcement on?" verb="Turn on" act=${(send) => send('POST', '/v1/enforcement/on')} close=${() => ask(false)}>
      All limits deny calls again at once. Each rate limit that was off starts full.<//>`}`;
}
