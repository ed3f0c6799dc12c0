// The last five minutes of the cluster: decisions, latency, overshoot and staleness.
import { html, useState, useStore } from './dom.js';
import { live } from './live.js';
import { Chart } from './chart.js';
import { Badge, Card, Loading, Notice, Segments, Tile, Tiles } from './parts.js';
import { Table } from './table.js';
import { count, millis, percent, rate, span } from './format.js';

const pick = (pulses, f) => pulses.map((p) => (p.limiter ? f(p.limiter) ?? null : null));

export function Activity() {
  const l = useStore(live);
  const [whose, choose] = useState('all');
  if (l.state === 'off') return null;
  if (l.state === 'refused') return html`<${Notice} tone="warn" title="No live data">The node rejects the stream for this key.<//>`;
  if (!l.last) return html`<section class="card"><${Loading} lines=${5} /></section>`;
  const last = l.last.limiter;
  if (!last) return html`<${Notice}>The figures of the nodes include all tenants, and this key cannot see them.<//>`;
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
    <${Tiles}>
      <${Tile} name="Decisions, last 10 s" value=${rate(decisions)} unit="/s" note=${`${rate(mean((p) => p.allowed_tokens))} tokens/s allowed`} />
      <${Tile} name="Denied, last 10 s" value=${percent(share)} note=${`${rate(mean((p) => p.denied))} per second`} />
      <${Tile} name="Latency here, p99" value=${millis(latest(l.pulses, (p) => p.p99_ms))} note=${`median: ${millis(latest(l.pulses, (p) => p.p50_ms))}`} />
      <${Tile} name="Estimated unreported here" value=${count(last.overshoot_bound)} unit=${count(last.overshoot_bound) === '1' ? 'token' : 'tokens'} note=${last.overshoot_debt ? `largest debt: ${count(last.overshoot_debt)}` : 'no debt'} />
    <//>
    <div class="grid">
      <${Card} wide="w6" title="Decisions" hint=${`per second, ${where}`} actions=${cluster && html`<${Segments} label="Scope" value=${whose} choose=${choose} options=${[['all', 'Cluster'], ['here', 'This node']]} />`}>
        <${Chart} label="Decisions per second" times=${times} say=${rate} series=${[
          { name: 'Allowed', colour: 1, fill: true, values: answered((p) => p.allowed) },
          { name: 'Denied', colour: 2, values: answered((p) => p.denied) }]} /><//>
      <${Card} wide="w6" title="Latency" hint="consume calls, inside this node">
        <${Chart} label="Latency" times=${times} say=${millis} floor=${0.1} series=${[
          { name: 'p99', colour: 4, values: pick(l.pulses, (p) => p.p99_ms) },
          { name: 'p50', colour: 3, values: pick(l.pulses, (p) => p.p50_ms) }]} /><//>
      ${hasPeers && html`<${Card} wide="w6" title="Overshoot" hint="tokens, of the busiest agents of this node">
        <${Chart} label="Estimated unreported tokens, and debt" times=${times} say=${count} series=${[
          { name: 'Estimated unreported', colour: 5, fill: true, values: pick(l.pulses, (p) => p.overshoot_bound) },
          { name: 'Debt', colour: 3, width: 2, values: pick(l.pulses, (p) => p.overshoot_debt) }]} /><//>
      <${Card} wide="w6" title="Staleness" hint="time since this node has heard from a peer">
        <${Chart} label="Time since the last update from a peer" times=${times} say=${span} floor=${1000} series=${[
          { name: 'Age', colour: 3, fill: true, values: l.pulses.map((p) => p.staleness_ms) }]} /><//>`}
    </div>
    ${cluster && html`<${Nodes} of=${cluster} self=${l.node} />`}`;
}

const nodesHeard = (c) => (c.heard < c.known ? `${c.heard} of ${c.known} nodes` : `all ${c.known} nodes`);

// Nodes shows the latest figures of each node.
function Nodes({ of, self }) {
  if (!of.nodes) return null;
  const figure = (f, say) => (n) => (n.limiter ? say(f(n.limiter)) : html`<span class="soft">–</span>`);
  const total = of.allowed + of.denied;
  return html`<${Card} flush title="Nodes" hint="in the last second">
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
