// @ts-check
// The first page: how many calls passed and were denied, under which policies, and whose. It also has this month's spending.
import { html, useState, useStore } from '../dom.js';
import { live } from '../live.js';
import { can, scoped, session } from '../session.js';
import { useLoad } from '../load.js';
import { get } from '../api.js';
import { addressOf } from '../address.js';
import { Chart } from '../chart.js';
import { Age, Badge, Card, Empty, Loaded, Notice, Page, Tile, Tiles } from '../parts.js';
import { Table } from '../table.js';
import { count, minute, percent, plural, stretch } from '../format.js';
import { Providers } from '../providers.js';
import { Causes, EndedKeys, Refused, causeName, useRefusals } from '../refusals.js';
import { FirstSteps } from '../first.js';
import { MonthTiles, amountOf, useNearestBudgets, useSummary } from '../spending.js';
import { MissingNodes, RangeChoice, ranges, sinceText, stepName, useTraffic } from '../traffic.js';

/**
 * @typedef {import('../traffic.js').Traffic} Traffic
 * @typedef {{range: string, policy?: string, inline?: string, from?: string, to?: string}} View what the address has chosen
 */

/**
 * @param {URLSearchParams} query
 * @returns {View}
 */
function viewOf(query) {
  const [range = '', policy, inline, from, to] = ['range', 'policy', 'inline', 'from', 'to'].map((name) => query.get(name) ?? undefined);
  return { range: Object.hasOwn(ranges, range) ? range : 'hour', policy, inline, from, to };
}

/** @param {View} view */
const linkTo = (view) => `#/overview?${new URLSearchParams(Object.entries(view).filter(([, value]) => value !== undefined))}`;

const longest = { policies: 1000, agents: 100 }; // lists that a node sends
const wholeRange = { from: undefined, to: undefined };
const allPolicies = { policy: undefined, inline: undefined };

export default function Overview({ query }) {
  if (!can('read') || scoped(session.get().who)) {
    return html`<${Page} title="Overview"><section class="card"><${Empty} icon="overview" title="No history with this key"
      action=${session.get().who.agents && html`<a class="button" href="#/agents">Show its agents</a>`}>The history of calls requires a key that may read its whole tenant.<//></section><//>`;
  }
  return html`<${OfTenant} view=${viewOf(query)} />`;
}

/** @param {{view: View}} props */
function OfTenant({ view }) {
  const range = ranges[view.range];
  const load = useTraffic({ last: range.last, policy: view.policy, inline: view.inline, ...longest }, range.every);
  const refusals = useRefusals();
  const choose = (id) => { location.hash = linkTo({ ...view, ...wholeRange, range: id }); };
  return html`<${Page} title="Overview" hint=${`Calls on all nodes, ${range.text}.`} actions=${html`<${RangeChoice} value=${view.range} choose=${choose} />`}>
    <${EndedKeys} of=${refusals} />
    <${Filter} view=${view} />
    <${Loaded} of=${load} lines=${8}>${(t) => html`<${History} t=${t} view=${view} />`}<//>
    <${Money} />
    <${Refused} of=${refusals} />
    <${LiveProviders} />
  <//>`;
}

function LiveProviders() {
  const { last } = useStore(live);
  return last?.limiter && html`<${Providers} pulse=${last} />`;
}

const inlineName = (name) => (name ? `the limit ${name} in requests` : 'limits in requests without a name');

/** @param {{view: View}} props */
function Filter({ view }) {
  if (view.policy === undefined && view.inline === undefined) return null;
  const isStored = view.policy !== undefined && view.policy !== 'default';
  return html`<${Notice} title=${`Only the calls under ${view.policy === undefined ? inlineName(view.inline) : `the policy ${view.policy}`}`} action=${html`<span class="row">
    ${isStored && html`<a class="button small" href=${addressOf('policies', view.policy ?? '')}>Open the policy</a>`}
    <a class="button small" href=${linkTo({ ...view, ...allPolicies })}>All policies</a></span>`} />`;
}

/** @param {{t: Traffic, view: View}} props */
function History({ t, view }) {
  const { total } = t;
  const calls = total.allowed + total.denied;
  const ofChoice = useTraffic(view.from ? { from: view.from, to: view.to, policy: view.policy, inline: view.inline, ...longest } : null, ranges[view.range].every);
  if (!calls) return html`<${MissingNodes} of=${t} /><${NoCalls} t=${t} view=${view} />`;
  return html`<${MissingNodes} of=${t} />
    <${Tiles}>
      <${Tile} name="Allowed calls" value=${count(total.allowed)} note=${plural(total.allowed_tokens, 'token')} />
      <${Tile} name="Denied calls" value=${count(total.denied)} note=${`${percent(total.denied / calls)} of all calls`} />
      ${total.gained_tokens > 0 && html`<${Tile} name="Gained by adaptive refill" value=${count(total.gained_tokens)} unit="tokens" note="an estimate" />`}
    <//>
    <${Calls} t=${t} view=${view} />
    ${view.from ? html`<${Loaded} of=${ofChoice} lines=${5}>${(chosen) => html`<${Lists} t=${chosen} view=${view} when=${stretch(chosen.from, chosen.to)} />`}<//>`
    : html`<${Lists} t=${t} view=${view} when=${ranges[view.range].text} />`}`;
}

/** @param {{t: Traffic, view: View}} props */
function NoCalls({ t, view }) {
  const first = useLoad((signal) => get('/v1/agents?limit=1', { signal }), [], { every: 5000 });
  if (first.data?.agents.length === 0) return html`<${Card} title="First steps"><${FirstSteps} /><//>`;
  return html`<section class="card"><${Empty} icon="overview" title=${`No calls ${ranges[view.range].text}`}>${sinceText(t)}<//></section>`;
}

/** @param {{t: Traffic, view: View}} props */
function Calls({ t, view }) {
  const step = t.step_seconds * 1000;
  const times = t.steps.map((s) => Date.parse(s.at));
  const linkToStep = (i) => linkTo({ ...view, from: t.steps[i].at, to: new Date(times[i] + step).toISOString() });
  const peak = t.steps.reduce((best, s, i) => (s.denied > t.steps[best].denied ? i : best), 0);
  const action = view.from ? html`<a class="button small" href=${linkTo({ ...view, ...wholeRange })}>Show the whole ${view.range}</a>`
    : t.total.denied > 0 && html`<a class="button small" href=${linkToStep(peak)}>Show the peak of denials</a>`;
  return html`<${Card} title="Calls" hint=${`per ${stepName(t)}; click a bar to see who was denied`} actions=${action}>
    <${Chart} label="Allowed and denied calls" times=${times} step=${step} say=${count} chosen=${times.indexOf(Date.parse(view.from ?? ''))}
      choose=${(i) => { location.hash = linkToStep(i); }} series=${[
        { name: 'Allowed', colour: 1, bars: true, values: t.steps.map((s) => s.allowed), heights: t.steps.map((s) => s.allowed + s.denied) },
        { name: 'Denied', colour: 2, bars: true, values: t.steps.map((s) => s.denied) }]} />
    <p class="hint">${sinceText(t)} If a node crashes, the calls of its last 30 seconds are missing.</p><//>`;
}

function policyCell(p, view) {
  if (p.kind === 'other') return html`<span class="soft">all others</span>`;
  const filter = p.kind === 'inline' ? { inline: p.name || '' } : { policy: p.name };
  return html`<a class="name breaks" href=${linkTo({ ...view, ...allPolicies, ...filter })}>${p.name || 'without a name'}</a>
    ${p.kind === 'inline' && html` <${Badge}>in requests<//>`}`;
}

/** @param {{t: Traffic, view: View, when: string}} props */
function Lists({ t, view, when }) {
  const knownSince = t.agents_since ? Date.parse(t.agents_since) : 0;
  const firstStepEnd = Math.max(Date.parse(t.from), Date.parse(t.since)) + t.step_seconds * 1000;
  const lacksAgents = t.total.denied > 0 && knownSince > firstStepEnd;
  const causes = Object.entries(t.causes || {}); // An edge node may forward to an earlier release.
  const unknown = causes.reduce((rest, [, n]) => rest - n, t.total.denied);
  return html`${t.total.denied > 0 && html`<${Card} title="Causes of denials" hint=${when}>
    <${Causes} of=${unknown > 0 ? [...causes, ['not recorded', unknown]] : causes} /><//>`}
  <div class="grid">
    <${Card} flush wide="w6" title="Policies" hint=${when}>
      <${Table} caption="Calls by policy" rows=${t.policies} rowKey=${(p) => `${p.kind} ${p.name}`} columns=${[
        { name: 'Policy', cell: (p) => policyCell(p, view) },
        { name: 'Allowed', num: true, cell: (p) => count(p.allowed) },
        { name: 'Denied', num: true, cell: (p) => count(p.denied) },
        { name: 'Share denied', num: true, hide: true, cell: (p) => (p.denied ? percent(p.denied / (p.allowed + p.denied)) : html`<span class="soft">–</span>`) }]} /><//>
    <${Card} flush wide="w6" title="Most denied agents" hint=${when}>
      ${t.agents.length ? html`<${Table} caption="Most denied agents" rows=${t.agents} rowKey=${(a) => a.agent} columns=${[
        { name: 'Agent', cell: (a) => html`<a class="name breaks" href=${addressOf('agents', a.agent)}>${a.agent}</a>
          <small class="soft block wraps">main cause: ${causeName(a.cause)}${a.limit && html` <code>${a.limit}</code>`}</small>` },
        { name: 'Denied', num: true, cell: (a) => html`${a.estimated && html`<span class="soft">about </span>`}${count(a.denied)}` }]} />`
    : html`<${Empty} icon="agents" title=${t.total.denied ? 'The nodes no longer know these agents' : 'Nobody was denied'} />`}
      ${lacksAgents && html`<p class="status-line">This list may lack denials before ${minute(t.agents_since)}.</p>`}<//>
  </div>`;
}

// Money is absent until the tenant has usage.
function Money() {
  const [isRequested, request] = useState(false);
  const load = useSummary({ ifFew: !isRequested });
  if (load.data) return load.data.agents.count ? html`<${MoneyTiles} load=${load} />` : null;
  if (load.error) return html`<${Notice} tone="warn" title="The spending is not available">${load.error.message}<//>`;
  if (isRequested) return html`<${Notice} title="The node is adding up the bills of all agents" />`;
  return !load.loading && html`<${Notice} title="More than 10,000 agents have a bill or a plan"
    action=${html`<button class="button small" onClick=${() => request(true)}>Show spending</button>`}>Adding them up can take the node a few minutes.<//>`;
}

function MoneyTiles({ load }) {
  const s = load.data;
  const budgets = useNearestBudgets(1);
  const budget = budgets.rows[0];
  const [first] = s.agents.items;
  return html`<${Tiles}><${MonthTiles} s=${s} />
    <${Tile} name="Highest spender" value=${amountOf(first, s.currency)} note=${html`<a class="name clip" href="#/spending">${first.name}</a>`} />
    ${budget && html`<${Tile} name="Nearest budget" value=${percent(budget.used_fraction)} unit="used" tone=${budget.exhausted ? 'bad' : budget.exhausted_at && 'warn'}
      note=${html`<a class="name clip" href="#/spending">${budget.owner}</a>`} />`}<//>
    <${Age} of=${load} what="Spending" />${budget && html`<${Age} of=${budgets} what="Budgets" />`}`;
}
