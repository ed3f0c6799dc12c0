// Policies.
import { html, useState } from '../dom.js';
import { can } from '../session.js';
import { get, query } from '../api.js';
import { Badge, Card, Empty, Icon, Notice, Page, Search } from '../parts.js';
import { VirtualTable, usePages } from '../virtual.js';
import { AssignedAgents } from '../assignments.js';
import { useLoad } from '../load.js';
import { count } from '../format.js';
import { Editor } from '../editor.js';
import { Effects } from '../effects.js';
import { faults, number, whole } from '../checks.js';
import { LimitsOf, isWindow, summary, useCurrency } from '../limits.js';
import { BudgetFields, Budgets, checkBudgets, checkWarnings, fractions, scaled } from '../budgets.js';

// A policy needs a refill rate unless it has a budget, limits or a parent.
const several = (p) => Boolean(p.window || p.limits?.length || p.parent || p.team);

// A node returns a capacity of 0 among the limits.
const zero = (p) => p.limits?.some?.((l) => l?.name === 'capacity');

// shadowOf shows whether all or some limits of a policy are in shadow mode.
function shadowOf(p) {
  const all = [p.capacity !== undefined && p.shadow, ...(p.limits || []).map((l) => l.shadow || p.shadow)];
  if (!p.shadow && !all.some(Boolean)) return '';
  return html`<${Badge} tone="accent">${p.shadow ? 'shadow' : 'partly shadow'}<//>`;
}

const yesNo = (v) => (v === '' ? undefined : v === 'true');

const suggested = { capacity: 1000, refill_rate: 1000, interval_seconds: 3600 };

// withoutSuggestion removes the suggested token limit from a new policy that gets a budget or a parent, unless it was edited.
function withoutSuggestion(p) {
  const untouched = Object.entries(suggested).every(([name, value]) => p[name] === value);
  return untouched && several(p) ? Object.fromEntries(Object.entries(p).filter(([name]) => !(name in suggested))) : p;
}

// followAlgorithm removes the refill of a window, which returns its whole capacity, and suggests one for a token bucket.
function followAlgorithm(p) {
  const { refill_rate: refill, ...rest } = p;
  if (isWindow(p.algorithm)) return rest;
  return p.interval_seconds === undefined ? p : { ...p, refill_rate: refill ?? p.capacity };
}

function edited(p, field) {
  if (field === 'algorithm') return followAlgorithm(p);
  return field === 'parent' || field === 'limits' ? withoutSuggestion(p) : p;
}

function checkRefill(p) {
  if (p.refill_rate !== undefined && p.window) return 'Not used with a budget.';
  if (isWindow(p.algorithm)) return p.refill_rate === undefined || p.refill_rate === p.capacity ? '' : 'Not used with a window.';
  return number(p.refill_rate, { above: true, need: !several(p) });
}

const kind = {
  one: 'Policy',
  title: 'Policies',
  base: '/v1/policies',
  back: '#/policies',
  nameHelp: 'Without a pattern, the policy applies to the agent with this name.',
  after: 'Its agents then use the next matching policy, or the default policy.',
  fresh: { match: '', ...suggested },
  basic: 2,
  edited,
  effects: (change) => html`<${Effects} change=${change} />`,
  groups: [
    { title: 'Agents and token limit', fields: [
      { name: 'match', label: 'Pattern', placeholder: 'paid:*', help: '* matches any text, ? one byte. Empty: the agent with the name of the policy.' },
      { name: 'capacity', label: 'Capacity, tokens', number: true, make: scaled, help: 'Largest burst. 0 denies every call.' },
      { name: 'refill_rate', label: 'Refill, tokens', number: true, make: scaled, help: 'Tokens added per interval.' },
      { name: 'interval_seconds', label: 'Interval, seconds', number: true, help: '60: minute, 3600: hour, 86400: day.' },
      { name: 'algorithm', label: 'Algorithm', options: [['', 'token bucket'], ['token-bucket', 'token bucket (explicit)'], ['sliding-window', 'sliding window'], ['fixed-window', 'fixed window']],
        help: 'A sliding window allows the capacity in any span of the interval. Windows need no refill.' },
    ] },
    { title: 'Budgets', content: ({ draft, set, may }) => html`<${BudgetFields} draft=${draft} set=${set} may=${may} />` },
    { title: 'Parent and enforcement', fields: [
      { name: 'window', label: 'Period of the token limit', options: [['', 'none: it refills'], ['hour', 'hour'], ['day', 'day'], ['week', 'week'], ['month', 'month']],
        help: 'Replaces refill and interval. Use JSON for time zone and anchor.', view: (w) => w?.unit || '', make: (unit, w) => (unit ? { ...w, unit } : undefined) },
      { name: 'parent', label: 'Parent policy', placeholder: 'none', help: 'Its limits apply to all of its agents in total.' },
      { name: 'on_exhaustion', label: 'When exceeded', options: [['', 'deny'], ['throttle', 'allow some calls as debt (throttle)'], ['allow_and_flag', 'allow and flag all calls (allow_and_flag)']] },
      { name: 'throttle_rate', label: 'Throttle rate, per second', number: true, placeholder: 'with throttle' },
      { name: 'warn_at', label: 'Warn at', typed: true, placeholder: '80%, 95%', view: (list) => (Array.isArray(list) ? list.join(', ') : list ?? ''), make: (text) => (text?.trim() ? fractions(text) : undefined) },
      { name: 'shadow', label: 'Mode', options: [['', 'enforce'], ['true', 'only record denials (shadow)']], view: (v) => (v ? 'true' : ''), make: (v) => (v === 'true' ? true : undefined) },
      { name: 'mode', label: 'Several nodes together', options: [['', 'may exceed the limit for a moment (eventual)'], ['eventual', 'may exceed the limit for a moment (eventual, explicit)'], ['strict', 'never exceed the limit (strict)']],
        help: 'With strict, a node denies calls while nodes that it cannot reach have the rights.' },
    ] },
    { title: 'Durability and inline limits', fields: [
      { name: 'durability', label: 'Lost in a crash', options: [['', 'at most 100 ms (async)'], ['async', 'at most 100 ms (async, explicit)'], ['reserve', 'nothing (reserve)'], ['sync', 'nothing; responses wait for the disk (sync)']] },
      { name: 'floor', label: 'Maximum debt, tokens', number: true, placeholder: 'the capacity', help: 'Debt comes from settlements and from other nodes. 0: none.' },
      { name: 'allow_inline', label: 'Limits in requests', options: [['', 'ignore'], ['true', 'replace this policy'], ['false', 'ignore (explicit)']], read: yesNo },
      { name: 'forget_idle', label: 'Agents idle for a day', options: [['', 'keep'], ['true', 'delete; their bills stay']], read: yesNo },
      { name: 'minority', label: 'Share of unreachable nodes', options: [['', 'release after five minutes'], ['hold', 'never release on the minority side (hold)']] },
    ] },
    { title: 'Adaptive refill', fields: [
      { name: 'pool', label: 'Pool', placeholder: 'none', help: 'Shared capacity of a downstream service.' },
      { name: 'guarantee', label: 'Guarantee, per second', number: true, placeholder: 'refill per second', help: 'Rate that each agent always has.' },
      { name: 'weight', label: 'Weight', number: true, placeholder: 'the guarantee', help: 'Share of the unused capacity.' },
      { name: 'min_rate', label: 'Minimum rate, per second', number: true, placeholder: 'own rate' },
      { name: 'max_rate', label: 'Maximum rate, per second', number: true, placeholder: 'own rate' },
    ] },
  ],
  about: (p, name) => html`${several(p) && html`${p.team && html`<${Notice} action=${html`<a class="button small" href=${`#/teams/${encodeURIComponent(name)}`}>Open the team</a>`}>This policy is a team.<//>`}
    <${Budgets} policy=${name} version=${JSON.stringify(p)} /><${Card} flush title="Limits" hint="a call passes all limits or takes nothing"
    actions=${p.parent && html`<a class="button small" href=${`#/policies/${encodeURIComponent(p.parent)}`}>Parent: ${p.parent}</a>`}><${LimitsOf} p=${p} /><//>`}
    <${AssignedAgents} policy=${name} />`,
  check: (p) => faults({
    capacity: whole(p.capacity, { need: !zero(p) && (!several(p) || p.window !== undefined || p.refill_rate !== undefined) }),
    refill_rate: checkRefill(p),
    interval_seconds: p.window && p.interval_seconds !== undefined ? 'Not used with a budget.' : number(p.interval_seconds, { above: true, need: !several(p) }),
    throttle_rate: p.on_exhaustion === 'throttle' ? number(Number(p.throttle_rate ?? NaN), { above: true }) : '',
    warn_at: checkWarnings(p.warn_at),
    limits: checkBudgets(p),
    floor: whole(p.floor),
    guarantee: number(p.guarantee),
    weight: number(p.weight),
    min_rate: number(p.min_rate),
    max_rate: number(p.max_rate) || (typeof p.min_rate === 'number' && typeof p.max_rate === 'number' && p.max_rate < p.min_rate ? 'Must be at least the minimum rate.' : ''),
  }),
};

export default function Policies({ rest }) {
  if (rest.length) return html`<${Editor} kind=${kind} name=${rest.join('/')} />`;
  return html`<${List} />`;
}

// agentsOf says to whom a policy applies. assigned has the numbers of customers by plan, if they are known.
function agentsOf(p, assigned) {
  const customers = assigned?.get(p.name);
  const pattern = p.match && html`<code>${p.match}</code>`;
  if (customers) return html`<span class="two-lines">${pattern} ${count(customers)} assigned</span>`;
  return pattern || html`<span class="soft">${assigned ? 'exact name' : '–'}</span>`;
}

async function countAssigned(signal) {
  const { counts } = await get('/v1/assignments?limit=1', { signal });
  return counts && new Map(counts.map((one) => [one.policy, one.agents]));
}

function List() {
  const assigned = useLoad(countAssigned, []);
  const [prefix, setPrefix] = useState('');
  const currency = useCurrency();
  const pages = usePages(async (after, signal) => {
    const d = await get(`/v1/policies${query({ prefix, after, limit: 200 })}`, { signal });
    return { rows: d.policies, next: d.next };
  }, [prefix]);
  const create = can('manage') && html`<a class="button primary" href="#/policies/new"><${Icon} name="plus" />New policy</a>`;
  return html`<${Page} title="Policies" hint="One policy applies to an agent: the one with its name, else the assigned one, else the most specific pattern." actions=${create}>
    <div class="toolbar"><${Search} label="Search policies by prefix" placeholder="Prefix…" value=${prefix} search=${setPrefix} /></div>
    <${Card} flush><${VirtualTable} caption="Policies" of=${pages} what="policies" rowKey=${(p) => p.name} columns=${[
      { name: 'Policy', width: '22%', narrow: '46%', cell: (p) => html`<a class="name clip two-lines" href=${`#/policies/${encodeURIComponent(p.name)}`}>${p.name}</a>` },
      { name: 'Agents', hide: true, width: '15%', cell: (p) => agentsOf(p, assigned.data) },
      { name: 'Limits', cell: (p) => html`<span class="two-lines">${summary(p, currency)} ${shadowOf(p)}</span>` },
      { name: 'Parent', hide: true, width: '14%', cell: (p) => (p.parent ? html`<a class="name" href=${`#/policies/${encodeURIComponent(p.parent)}`}>${p.parent}</a>` : html`<span class="soft">–</span>`) },
      { name: 'Pool', hide: true, width: '5.5rem', cell: (p) => (p.pool ? html`<a href=${`#/pools/${encodeURIComponent(p.pool)}`}>${p.pool}</a>` : html`<span class="soft">–</span>`) },
      { name: 'Durability', hide: true, width: '6.5rem', cell: (p) => html`<${Badge} tone=${p.durability && p.durability !== 'async' ? 'accent' : ''}>${p.durability || 'async'}<//>` },
    ]} empty=${prefix
      ? html`<${Empty} icon="search" title="No matching policies" />`
      : html`<${Empty} icon="policies" title="No policies yet" action=${create}>The default policy of the node applies to all agents.<//>`} /><//>
  <//>`;
}
