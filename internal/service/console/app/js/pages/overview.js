// This month's spending, and the decisions, latency and overshoot of the node and the cluster.
import { html, useState, useStore } from '../dom.js';
import { live } from '../live.js';
import { can, scoped, session } from '../session.js';
import { useLoad } from '../load.js';
import { get } from '../api.js';
import { Chart } from '../chart.js';
import { DemandChart } from '../demand.js';
import { Age, Badge, Card, Empty, Loaded, Loading, Notice, Page, Segments, Table, Tile, Tiles } from '../parts.js';
import { AgentLevel } from '../budgets.js';
import { count, millis, percent, rate, span } from '../format.js';
import { Providers } from '../providers.js';
import { Refused } from '../refusals.js';
import { FirstSteps } from '../first.js';
import { MonthTiles, amountOf, useNearestBudgets, useSummary } from '../spending.js';

const pick = (pulses, f) => pulses.map((p) => (p.limiter ? f(p.limiter) ?? null : null));

export default function Overview() {
  const l = useStore(live);
  const hint = l.node ? `Spending of this month, and the last five minutes of node ${l.node}.` : 'Spending of this month, and the last five minutes.';
  return html`<${Page} title="Overview" hint=${hint}>
    ${can('read') && !scoped(session.get().who) && html`<${Refused} /><${Money} />`}
    ${can('view') && !scoped(session.get().who) ? html`<${Figures} l=${l} />` : html`<section class="card"><${Empty} icon="overview" title="No live data with this key">Live data requires permission to view the cluster, and a key without a scope.<//></section>`}
    ${can('read') && html`<${Busiest} />`}
  <//>`;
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
  const budget = budgets.data?.budgets[0];
  const [first] = s.agents.items;
  return html`<${Tiles}><${MonthTiles} s=${s} />
    <${Tile} name="Highest spender" value=${amountOf(first, s.currency)} note=${html`<a class="name clip" href="#/spending">${first.name}</a>`} />
    ${budget && html`<${Tile} name="Nearest budget" value=${percent(budget.used_fraction)} unit="used" tone=${budget.exhausted ? 'bad' : budget.exhausted_at && 'warn'}
      note=${html`<a class="name clip" href="#/spending">${budget.owner}</a>`} />`}<//>
    <${Age} of=${load} what="Spending" />${budget && html`<${Age} of=${budgets} what="Budgets" />`}`;
}

function Figures({ l }) {
  const [whose, choose] = useState('all');
  if (l.state === 'refused') return html`<${Notice} tone="warn" title="No live data">The node rejects the stream for this key.<//>`;
  if (!l.last) return html`<section class="card"><${Loading} lines=${5} /></section>`;
  const last = l.last.limiter;
  if (!last) return html`<${OfTenant} l=${l} />`;
  const cluster = l.last.cluster;
  const all = cluster && whose === 'all';
  const of = (p) => (all ? p.cluster : p.limiter); // samples from before the first peer have no cluster totals
  const times = l.pulses.map((p) => p.at_ms);
  const answered = (f) => l.pulses.map((p) => { const o = of(p); return o ? f(o) : null; });
  const recent = l.pulses.slice(-10).map(of).filter(Boolean);
  const mean = (f) => recent.reduce((sum, p) => sum + f(p), 0) / Math.max(recent.length, 1);
  const decisions = mean((p) => p.allowed + p.denied);
  const share = decisions ? mean((p) => p.denied) / decisions : 0;
  const hasPeers = l.last.peers_alive + l.last.peers_silent > 0;
  const where = all ? nodesHeard(cluster) : 'this node';
  return html`
    <${Providers} pulse=${l.last} />
    <${Tiles}>
      <${Tile} name="Decisions, last 10 s" value=${rate(decisions)} unit="/s" note=${`${rate(mean((p) => p.allowed_tokens))} tokens/s allowed`} />
      <${Tile} name="Denied, last 10 s" value=${percent(share)} note=${`${rate(mean((p) => p.denied))} per second`} />
      <${Tile} name="Latency, p99" value=${millis(latest(l.pulses, (p) => p.p99_ms))} note=${`median here: ${millis(latest(l.pulses, (p) => p.p50_ms))}`} />
      <${Tile} name="Estimated unreported" value=${count(last.overshoot_bound)} unit=${count(last.overshoot_bound) === '1' ? 'token' : 'tokens'} note=${last.overshoot_debt ? `largest debt: ${count(last.overshoot_debt)}` : 'no debt'} />
      <${Peers} p=${l.last} />
    <//>
    <div class="grid">
      <${Card} wide="w6" title="Decisions" hint=${`per second, ${where}`} actions=${cluster && html`<${Segments} label="Scope" value=${whose} choose=${choose} options=${[['all', 'Cluster'], ['here', 'This node']]} />`}>
        <${Chart} label="Decisions per second" times=${times} say=${rate} series=${[
          { name: 'Allowed', colour: 1, fill: true, values: answered((p) => p.allowed) },
          { name: 'Denied', colour: 2, values: answered((p) => p.denied) }]} /><//>
      <${Card} wide="w6" title="Latency" hint="consume calls, inside the node">
        <${Chart} label="Latency" times=${times} say=${millis} floor=${0.1} series=${[
          { name: 'p99', colour: 4, values: pick(l.pulses, (p) => p.p99_ms) },
          { name: 'p50', colour: 3, values: pick(l.pulses, (p) => p.p50_ms) }]} /><//>
      ${hasPeers && html`<${Card} wide="w6" title="Overshoot" hint="tokens, of the busiest agents">
        <${Chart} label="Estimated unreported tokens, and debt" times=${times} say=${count} series=${[
          { name: 'Estimated unreported', colour: 5, fill: true, values: pick(l.pulses, (p) => p.overshoot_bound) },
          { name: 'Debt', colour: 3, width: 2, values: pick(l.pulses, (p) => p.overshoot_debt) }]} /><//>
      <${Card} wide="w6" title="Staleness" hint="time since the last update from a peer">
        <${Chart} label="Time since the last update from a peer" times=${times} say=${span} floor=${1000} series=${[
          { name: 'Age', colour: 3, fill: true, values: l.pulses.map((p) => p.staleness_ms) }]} /><//>`}
    </div>
    ${cluster && html`<${Nodes} of=${cluster} self=${l.node} />`}
    <${Demand} l=${l} />`;
}

const nodesHeard = (c) => (c.heard < c.known ? `${c.heard} of ${c.known} nodes` : `all ${c.known} nodes`);

// Nodes shows the latest figures of each node.
function Nodes({ of, self }) {
  if (!of.nodes) return null;
  const figure = (f, say) => (n) => (n.limiter ? say(f(n.limiter)) : html`<span class="soft">–</span>`);
  const total = of.allowed + of.denied;
  return html`<${Card} flush title="Nodes" hint="in the last second" actions=${can('view') && html`<a href="#/cluster">Cluster</a>`}>
    <${Table} caption="Decisions by node" rows=${of.nodes} rowKey=${(n) => n.name} columns=${[
      { name: 'Node', cell: (n) => html`<strong>${n.name}</strong> ${n.name === self && html`<${Badge} tone="accent">this node<//>`}${!n.limiter && html`<${Badge} tone="warn">no response<//>`}` },
      { name: 'Decisions', num: true, cell: figure((x) => x.allowed + x.denied, (v) => html`${rate(v)} <span class="soft">/s</span>`) },
      { name: 'Share', num: true, hide: true, cell: figure((x) => (total ? (x.allowed + x.denied) / total : 0), percent) },
      { name: 'Denied', num: true, cell: figure((x) => (x.allowed + x.denied ? x.denied / (x.allowed + x.denied) : 0), percent) },
      { name: 'Tokens allowed', num: true, hide: true, cell: figure((x) => x.allowed_tokens, (v) => html`${rate(v)} <span class="soft">/s</span>`) },
      { name: 'p99', num: true, cell: figure((x) => x.p99_ms, millis) }]} /><//>`;
}

// latest is the last defined value: a second without calls has no latency.
function latest(pulses, f) {
  for (let i = pulses.length - 1; i >= Math.max(0, pulses.length - 30); i--) {
    const v = pulses[i].limiter && f(pulses[i].limiter);
    if (v !== undefined && v !== null) return v;
  }
  return null;
}

function Peers({ p }) {
  const all = p.peers_alive + p.peers_silent;
  if (!all) return html`<${Tile} name="Peers" value="None" note="Single node" />`;
  return html`<${Tile} name="Reachable peers" value=${`${p.peers_alive} of ${all}`} tone=${p.peers_silent ? 'warn' : ''} note=${`heard ${span(p.staleness_ms)} ago`} />`;
}

function OfTenant({ l }) {
  return html`<${Notice}>The figures of the node include all tenants, and this key cannot see them. Your pools and agents are below.<//>
    <${Tiles}><${Peers} p=${l.last} /><//><${Demand} l=${l} />`;
}

// Demand shows demand and forecast of one pool.
function Demand({ l }) {
  const names = [...new Set(l.last.pools?.map((p) => p.name))];
  const [chosen, choose] = useState('');
  if (!names.length) return null;
  const name = names.includes(chosen) ? chosen : names[0];
  const of = l.pulses.map((p) => p.pools?.find((x) => x.name === name));
  const now = of[of.length - 1];
  return html`<${Card} title="Forecast and demand" hint="tokens per second, this node" actions=${html`
      ${now?.fallback && html`<${Badge} tone="warn">fallback<//>`}
      <div class="row one-line">${names.length > 1 && html`<select aria-label="Pool" value=${name} onChange=${(e) => choose(e.target.value)}>${names.map((n) => html`<option>${n}</option>`)}</select>`}
      <a class="button small" href=${`#/pools/${encodeURIComponent(name)}`}>${names.length > 1 ? 'Open' : name}</a></div>`}>
    <${DemandChart} label=${`Demand and forecast of pool ${name}`} times=${l.pulses.map((p) => p.at_ms)} of=${of} /><//>`;
}

const agent = { name: 'Agent', cell: (a) => html`<a class="name breaks" href=${`#/agents/${encodeURIComponent(a.agent)}`}>${a.agent}</a>` };
const level = { name: 'Left of nearest limit', cell: (a) => html`<${AgentLevel} a=${a} />` };
const rows = 8;

// Busiest shows the busiest and the most denied agents. The node ranks both in one list.
function Busiest() {
  const load = useLoad((signal) => get('/v1/agents?top=50', { signal }), [], { every: 2000 });
  const all = html`<a href="#/agents">All agents</a>`;
  return html`<${Loaded} of=${load} lines=${5}>${({ agents }) => {
    if (!agents.length) return html`<${Card} title="First steps"><${FirstSteps} /><//>`;
    const denied = agents.filter((a) => a.denied).sort((a, b) => b.denied - a.denied).slice(0, rows);
    return html`<div class="grid">
      <${Card} flush wide="w6" title="Busiest agents" hint="by tokens allowed on this node" actions=${all}>
        <${Table} caption="Busiest agents" rowKey=${(a) => a.agent} rows=${agents.filter((a) => a.admitted).slice(0, rows)} columns=${[
          agent, level, { name: 'Tokens allowed here', num: true, cell: (a) => count(a.admitted) }]} /><//>
      <${Card} flush wide="w6" title="Most denied agents" hint="by calls denied on this node">
        ${denied.length ? html`<${Table} caption="Most denied agents" rowKey=${(a) => a.agent} rows=${denied} columns=${[
          agent, level, { name: 'Calls denied here', num: true, cell: (a) => count(a.denied) }]} />`
    : html`<${Empty} icon="agents" title="No denials">This node stores recent denials of some thousand agents.<//>`}<//>
    </div>`;
  }}<//>`;
}
