// Policies.
import { html } from '../dom.js';
import { addressOf } from '../address.js';
import { can } from '../session.js';
import { get, query } from '../api.js';
import { Badge, Card, Empty, Icon, Notice, Page, Search } from '../parts.js';
import { useChoice } from '../place.js';
import { List, useList } from '../table.js';
import { AssignedAgents } from '../assignments.js';
import { useLoad } from '../load.js';
import { count } from '../format.js';
import { Editor } from '../editor.js';
import { Effects } from '../effects.js';
import { faults, number, whole } from '../checks.js';
import { summary, useCurrency } from '../limits.js';
import { Budgets } from '../budgets.js';
import { changesOfPolicy } from '../changes.js';
import { Gain } from '../gain.js';
import { LimitRows, checkLimits, terms } from '../limitrows.js';

const hasBudgets = (p) => Boolean(p.window || p.limits?.length || p.parent || p.team);

// The history counts the calls of a member under its team.
const mayBeMember = (p) => Boolean(p.parent && !p.match && !p.team);

// shadowOf shows whether all or some limits of a policy are in shadow mode.
function shadowOf(p) {
  const all = [p.capacity !== undefined && p.shadow, ...(p.limits || []).map((l) => l.shadow || p.shadow)];
  if (!p.shadow && !all.some(Boolean)) return '';
  return html`<${Badge} tone="accent">${p.shadow ? 'shadow' : 'partly shadow'}<//>`;
}

// A menu offers its default once, also if a policy states that default.
const without = (usual) => (value) => (value === usual ? '' : value);
const flag = { view: (value) => (value ? 'true' : ''), make: (chosen) => (chosen === 'true' ? true : undefined) };

const groups = [
  { title: 'Agents', fields: [
    { name: 'match', label: 'Pattern', placeholder: 'paid:*', help: '* matches any text, ? one byte. Empty: the agent with the name of the policy, and assigned agents.' },
  ] },
  { title: 'Limits', content: LimitRows, faultOf: 'limits' },
  { title: 'Parent and enforcement', isRare: true, fields: [
    { name: 'parent', label: 'Parent policy', placeholder: 'none', help: 'Its limits apply to all of its agents in total.' },
    { name: 'shadow', label: 'Mode', options: [['', 'enforce'], ['true', 'only record denials (shadow)']], ...flag },
    { name: 'mode', label: 'Several nodes together', view: without('eventual'), options: [['', 'may exceed the limit for a moment (eventual)'], ['strict', 'never exceed the limit (strict)']],
      help: 'With strict, a node denies calls while nodes that it cannot reach have the rights.' },
  ] },
  { title: 'Adaptive refill', isRare: true, fields: [
    { name: 'pool', label: 'Pool', placeholder: 'none', help: 'Shared capacity of a downstream service.' },
    { name: 'guarantee', label: 'Guarantee, per second', number: true, placeholder: 'refill per second', help: 'Rate that each agent always has.' },
    { name: 'weight', label: 'Weight', number: true, placeholder: 'the guarantee', help: 'Share of the unused capacity.' },
    { name: 'min_rate', label: 'Minimum rate, per second', number: true, placeholder: 'own rate' },
    { name: 'max_rate', label: 'Maximum rate, per second', number: true, placeholder: 'own rate' },
  ] },
  { title: 'Durability and limits in requests', isRare: true, fields: [
    { name: 'durability', label: 'Lost in a crash', view: without('async'), options: [['', 'about 100 ms (async)'], ['reserve', 'nothing (reserve)'], ['sync', 'nothing; responses wait for the disk (sync)']] },
    { name: 'floor', label: 'Maximum debt, tokens', number: true, placeholder: 'the capacity', help: 'Debt comes from settlements and from other nodes. 0: none.' },
    { name: 'inline', label: 'Limits in requests', view: (value) => value || 'both',
      options: [['both', 'apply beside this policy'], ['policy', 'ignore'], ['request', 'replace this policy']] },
    { name: 'forget_idle', label: 'Agents idle for a day', options: [['', 'keep'], ['true', 'delete; their bills stay']], ...flag },
    { name: 'minority', label: 'Share of unreachable nodes', options: [['', 'release after five minutes'], ['hold', 'never release on the minority side (hold)']] },
  ] },
];

function checkMaxRate(p) {
  const hasBothRates = typeof p.min_rate === 'number' && typeof p.max_rate === 'number';
  return number(p.max_rate) || (hasBothRates && p.max_rate < p.min_rate ? 'Must be at least the minimum rate.' : '');
}

const checkAdapts = (p, field) => p[field] && (p.capacity === undefined || p.window) && 'This needs a limit in tokens that refills. Add one, or empty this field.';

const kind = {
  one: 'Policy',
  title: 'Policies',
  base: '/v1/policies',
  page: 'policies',
  drop: ['allow_inline'], // It repeats the field inline.
  nameHelp: 'Without a pattern, the policy applies to the agent with this name.',
  after: 'Its agents then use the next matching policy, or the default policy.',
  fresh: { capacity: 1000, refill_rate: 1000, interval_seconds: 3600 },
  effects: (change) => html`<${Effects} change=${change} />`,
  describe: (before, after, { fields, currency }) => changesOfPolicy(before, after, { fields, terms, currency }),
  groups,
  actions: (p, name) => html`${p.parent && html`<a class="button" href=${addressOf('policies', p.parent)}>Parent: ${p.parent}</a>`}
    ${!mayBeMember(p) && html`<a class="button" href=${`#/overview${query({ range: 'day', policy: name })}`}>Show its calls</a>`}`,
  about: (p, name) => html`
    ${p.team && html`<${Notice} action=${html`<a class="button small" href=${`#/teams/${encodeURIComponent(name)}`}>Open the team</a>`}>This policy is a team.<//>`}
    ${(p.pool || p.min_rate || p.max_rate) && !mayBeMember(p) && html`<${Gain} policy=${name} />`}`,
  below: (p, name) => html`${hasBudgets(p) && html`<${Budgets} policy=${name} />`}<${AssignedAgents} policy=${name} />`,
  check: (p) => faults({
    limits: checkLimits(p),
    floor: whole(p.floor),
    guarantee: number(p.guarantee),
    weight: number(p.weight),
    pool: checkAdapts(p, 'pool'),
    min_rate: number(p.min_rate) || checkAdapts(p, 'min_rate'),
    max_rate: checkMaxRate(p) || checkAdapts(p, 'max_rate'),
  }),
};

export default function Policies({ rest, isNew }) {
  if (rest.length) return html`<${PolicyEditor} name=${isNew ? undefined : rest.join('/')} />`;
  return html`<${All} />`;
}

const PolicyEditor = ({ name }) => html`<${Editor} kind=${kind} name=${name} currency=${useCurrency()} />`;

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

function All() {
  const assigned = useLoad(countAssigned, []);
  const [prefix, setPrefix] = useChoice('prefix');
  const currency = useCurrency();
  const list = useList('/v1/policies', 'policies', { prefix });
  const create = can('manage') && html`<a class="button primary" href="#/policies/new"><${Icon} name="plus" />New policy</a>`;
  return html`<${Page} title="Policies" hint="One policy applies to an agent: the one with its name, else the assigned one, else the most specific pattern." actions=${create}>
    <div class="toolbar"><${Search} label="Search policies by prefix" placeholder="Prefix…" value=${prefix} search=${setPrefix} /></div>
    <${Card} flush><${List} caption="Policies" of=${list} rowKey=${(p) => p.name} columns=${[
      { name: 'Policy', width: '22%', narrow: '46%', cell: (p) => html`<a class="name clip two-lines" href=${addressOf('policies', p.name)}>${p.name}</a>` },
      { name: 'Agents', hide: true, width: '15%', cell: (p) => agentsOf(p, assigned.data) },
      { name: 'Limits', cell: (p) => html`<span class="two-lines">${summary(p, currency)} ${shadowOf(p)}</span>` },
      { name: 'Parent', hide: true, width: '14%', cell: (p) => (p.parent ? html`<a class="name" href=${addressOf('policies', p.parent)}>${p.parent}</a>` : html`<span class="soft">–</span>`) },
      { name: 'Pool', hide: true, width: '5.5rem', cell: (p) => (p.pool ? html`<a href=${addressOf('pools', p.pool)}>${p.pool}</a>` : html`<span class="soft">–</span>`) },
      { name: 'Durability', hide: true, width: '6.5rem', cell: (p) => html`<${Badge} tone=${p.durability && p.durability !== 'async' ? 'accent' : ''}>${p.durability || 'async'}<//>` },
    ]} empty=${prefix
      ? html`<${Empty} icon="search" title="No matching policies" />`
      : html`<${Empty} icon="policies" title="No policies yet" action=${create}>The default policy of the node applies to all agents.<//>`} /><//>
  <//>`;
}
