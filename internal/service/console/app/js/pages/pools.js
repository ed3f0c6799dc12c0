// Pools: shared capacities of downstream services.
import { html, useStore } from '../dom.js';
import { addressOf } from '../address.js';
import { can } from '../session.js';
import { useLoad, useSamples } from '../load.js';
import { all, get, path } from '../api.js';
import { Gain } from '../gain.js';
import { DemandChart } from '../demand.js';
import { capacityOf, Queue } from '../queue.js';
import { live } from '../live.js';
import { Editor } from '../editor.js';
import { faults, number, whole } from '../checks.js';
import { Badge, Card, Empty, Facts, Icon, Loaded, Notice, Page, Tile, Tiles } from '../parts.js';
import { List, Table, useList } from '../table.js';
import { count, millis, percent, plural, rate, span } from '../format.js';

const kind = {
  one: 'Pool',
  title: 'Pools',
  base: '/v1/pools',
  page: 'pools',
  nameHelp: 'Policies refer to the pool by this name.',
  after: 'The agents then use the rates of their policies.',
  effects: (change) => change.delete && html`<${Users} pool=${change.delete[0]} />`,
  fresh: {},
  drop: ['status', 'queue'],
  groups: [{ title: 'Queue', fields: [
    { name: 'upstream', label: 'Upstream', placeholder: 'none', help: 'All model calls to this upstream take turns. The pool finds the capacity of a model server itself.' },
    { name: 'models', label: 'Models', placeholder: 'all', help: 'Patterns with spaces between them.' },
    { name: 'max_calls', label: 'Maximum of open calls', number: true, placeholder: 'learned' },
    { name: 'learn_slots', when: (p) => p.upstream || p.learn_slots, label: 'Slots for middlewares', options: [['', 'only the stated maximum'], ['true', 'learn them']], read: (v) => (v ? true : undefined), help: 'State a maximum instead if you know the number of workers.' },
    { name: 'max_queue_delay_ms', when: (p) => p.upstream && p.learn_slots, label: 'Longest wait, ms', number: true, placeholder: '500' },
    { name: 'max_queue_delay_ms', when: (p) => p.upstream && !p.learn_slots, label: 'Longest wait, ms', number: true, placeholder: 'as long as the client waits' },
  ] }, { title: 'Downstream', fields: [
    { name: 'capacity_per_second', label: 'Capacity, tokens per second', number: true, placeholder: 'estimated from reports', help: 'Capacity of the downstream service.' },
    { name: 'hard_max', when: (p) => !p.upstream || p.hard_max, label: 'Maximum, tokens per second', number: true, placeholder: 'the capacity', help: 'Reports can raise the estimate up to this value.' },
    { name: 'max_queue_delay_ms', when: (p) => !p.upstream, label: 'Maximum queue delay, ms', number: true, placeholder: '500', help: 'A lower value throttles more requests.' },
    { name: 'tuner', when: (p) => !p.upstream || p.tuner, label: 'Tuner', view: (v) => (v === 'off' ? '' : v), options: [['', 'off'], ['shadow', 'shadow: only shows the best settings'], ['on', 'on']], help: 'Optimises the settings of the pool automatically.' },
  ] }],
  check: (p) => faults({
    capacity_per_second: number(p.capacity_per_second) || (p.capacity_per_second === undefined && p.hard_max === undefined && !p.upstream ? 'Enter the capacity or the maximum, or an upstream.' : ''),
    hard_max: number(p.hard_max),
    max_calls: whole(p.max_calls, { high: 4096 }) || (p.learn_slots && p.max_calls ? 'Either state the maximum, or let the pool learn the slots.' : ''),
    max_queue_delay_ms: whole(p.max_queue_delay_ms, { high: 60000 }),
  }),
};

export default function Pools({ rest, isNew }) {
  if (!rest.length) return html`<${All} />`;
  if (isNew) return html`<${Editor} kind=${kind} />`;
  const name = rest.join('/');
  return html`<${Editor} kind=${kind} name=${name}><${Status} name=${name} /><//>`;
}

function Users({ pool }) {
  return html`<${Loaded} of=${useLoad((signal) => all('/v1/policies', 'policies', signal), [])} lines=${1}>${(policies) => html`
    <p>Policies that use this pool: ${policies.filter((p) => p.pool === pool).map((p) => p.name).join(', ') || 'none'}.</p>`}<//>`;
}

function All() {
  const list = useList('/v1/pools', 'pools', {}, { every: 3000, each: (p, signal) => get(path`/v1/pools/${p.name}`, { signal }).catch(() => p) });
  const create = can('manage') && html`<a class="button primary" href="#/pools/new"><${Icon} name="plus" />New pool</a>`;
  return html`<${Page} title="Pools and refill" hint="Agents of a pool share the capacity of a downstream service. For a rate, “here” means on this node; a queue is for all nodes." actions=${create}>
    <${Card} flush><${List} caption="Pools" of=${list} rowKey=${(p) => p.name} columns=${[
        { name: 'Pool', cell: (p) => html`<a class="name" href=${addressOf('pools', p.name)}>${p.name}</a>` },
        { name: 'Demand here', num: true, cell: (p) => (p.queue ? `${count(p.queue.waiting)} waiting` : html`${rate(p.status?.offered)} <span class="soft">/s</span>`) },
        { name: 'Admitted here', num: true, hide: true, cell: (p) => (p.queue ? `${count(p.queue.running)} running` : html`${rate(p.status?.admitted)} <span class="soft">/s</span>`) },
        { name: 'Capacity', num: true, cell: (p) => (p.queue ? capacityOf(p.queue) : html`${rate(p.status?.agreed ?? p.capacity_per_second)} <span class="soft">/s</span>`) },
        { name: 'Forecast here', num: true, hide: true, cell: (p) => !p.queue && html`${rate(p.status?.forecast.mean)} <span class="soft">≤ ${rate(p.status?.forecast.bound)}</span>` },
        { name: 'Agents here', num: true, hide: true, cell: (p) => !p.queue && count(p.status?.agents) },
        { name: 'Model', cell: (p) => !p.queue && p.status && html`<${Model} f=${p.status.forecast} />` }]}
      empty=${html`<${Empty} icon="pools" title="No pools yet" action=${create}>A pool shares the capacity of a downstream service, such as a model endpoint, between agents.<//>`} /><//>
  <//>`;
}

const Model = ({ f }) => (f.fallback
  ? html`<${Badge} tone="warn">fallback: ${(f.reason || 'low trust').replaceAll('_', ' ')}<//>`
  : html`<${Badge}>in use<//>`);

function Status({ name }) {
  const load = useLoad((signal) => get(path`/v1/pools/${name}?top=20`, { signal }), [name], { every: 1000 });
  const moments = useMoments(name, load.data?.status);
  return html`<${Loaded} of=${load} lines=${6}>${(p) => html`<${View} p=${p} moments=${moments} />`}<//>`;
}

// useMoments returns the samples of the pool from the stream of the node, or else those recorded by this page.
function useMoments(name, status) {
  const l = useStore(live);
  const samples = useSamples(status, 300);
  const of = l.pulses.map((p) => p.pools?.find((x) => x.name === name));
  if (of.some(Boolean)) return { times: l.pulses.map((p) => p.at_ms), of, since: 'last five minutes' };
  return { times: samples.map((s) => s.at), of: samples.map(({ value: s }) => ({ ...s, forecast: s.forecast.mean, bound: s.forecast.bound })), since: 'since this page was opened' };
}

function View({ p, moments }) {
  if (p.queue) return html`<${Queue} q=${p.queue} />`;
  const s = p.status;
  const f = s.forecast;
  const throttled = s.totals.throttled_avoidable + s.totals.throttled_unavoidable + s.totals.throttled_ceiling;
  return html`
    ${!s.settled && html`<${Notice} tone="warn" title="Shares are being recalculated">Until all nodes know the new shares, each uses less than its own.<//>`}
    ${f.fallback && html`<${Notice} tone="warn" title="Forecasts are not in use">${fallbacks[f.reason] || f.reason}<//>`}
    <${Gain} pool=${p.name} />
    <${Tiles}>
      <${Tile} name="Demand on this node" value=${rate(s.offered)} unit="/s" note=${`${rate(s.admitted)} per second admitted`} />
      <${Tile} name="Total capacity" value=${rate(s.agreed)} unit="/s" note=${`estimate of this node: ${rate(s.estimate)}`} />
      <${Tile} name="Share of this node" value=${rate(s.part)} unit="/s" note=${`${percent(s.share)} of the pool`} />
      <${Tile} name="Guarantees" value=${percent(s.guarantee_scale)} tone=${s.guarantee_scale < 1 ? 'warn' : ''} note=${s.guarantee_scale < 1 ? 'guarantees exceed the capacity' : 'are covered'} />
      <${Tile} name="Agents on this node" value=${count(s.agents)} note=${`${rate(s.borrowed)} per second beyond guarantees`} />
    <//>
    <${Card} title="Forecast and demand on this node" hint=${`tokens per second, ${moments.since}`}>
      <${DemandChart} label="Demand and forecast" height=${240} times=${moments.times} of=${moments.of} /><//>
    <div class="grid">
      <${Card} wide="w4" title="Model of this node" actions=${html`<${Model} f=${f} />`}>
        <${Facts} of=${[
          ...(f.reason === 'warming_up' ? [['Confidence', 'not available yet']] : [
            ['Confidence', percent(f.confidence)],
            ['Within bound', `${percent(f.coverage)} of the time`],
            ['Error', `${percent(Math.abs(f.skill))} ${f.skill < 0 ? 'more' : 'less'} than a slow average`]]),
          ['This second', `${rate(f.mean)} (likely at most ${rate(f.bound)})`],
          ['Next 30 seconds', `${rate(f.window)}${f.window_bound ? ` (likely at most ${rate(f.window_bound)})` : ''}`],
          s.tuner && [s.tuner.on ? 'Tuner uses' : 'Tuner suggests', choiceOf(s.tuner)],
        ]} /><//>
      <${Card} wide="w4" title="Downstream" hint="reports to this node"><${Downstream} s=${s} /><//>
      <${Card} wide="w4" title="Since this node started">
        <${Facts} of=${[
          ['Tokens asked', count(s.totals.offered)],
          ['Tokens admitted', count(s.totals.admitted)],
          ['– beyond the guarantees', count(s.totals.borrowed)],
          ['Requests denied', count(throttled)],
          ...(throttled ? [
            ['– pool empty', count(s.totals.throttled_unavoidable)],
            ['– kept for guarantees', count(s.totals.throttled_avoidable)],
            ['– limit of the agent', count(s.totals.throttled_ceiling)]] : []),
          ['Fallbacks', Object.entries(s.totals.fallbacks).filter(([, n]) => n).map(([why, n]) => `${why.replaceAll('_', ' ')}: ${count(n)}`).join(', ') || 'none'],
        ]} /><//>
    </div>
    <div class="grid">
      <${Card} wide="w6" flush title="Agents by forecast demand on this node">${s.top?.length
        ? html`<${Table} caption="Agents of the pool" rows=${s.top} rowKey=${(a) => a.tenant + a.agent} columns=${[
          { name: 'Agent', cell: (a) => html`<a class="name" href=${addressOf('agents', a.agent)}>${a.agent}</a>` },
          { name: 'Planned here', num: true, cell: (a) => `${rate(a.rate)} /s` },
          { name: 'Guarantee, all nodes', num: true, hide: true, cell: (a) => `${rate(a.guarantee)} /s` },
          { name: 'Forecast here', num: true, cell: (a) => `${rate(a.forecast.mean)} /s` }]} />`
        : html`<${Empty} icon="agents" title="No active agents">Agents with this pool in their policy appear while they send requests.<//>`}<//>
      <${Card} wide="w6" flush title="Other nodes">${s.nodes.length
        ? html`<${Table} caption="Other nodes" rows=${s.nodes} rowKey=${(n) => n.node} columns=${[
          { name: 'Node', cell: (n) => html`<strong>${n.node}</strong>` },
          { name: 'Demand', num: true, cell: (n) => `${rate(n.offered)} /s` },
          { name: 'Forecast', num: true, cell: (n) => `${rate(n.forecast)} /s` },
          { name: 'Estimate', num: true, hide: true, cell: (n) => (n.estimate ? `${rate(n.estimate)} /s` : '–') },
          { name: 'Last update', num: true, cell: (n) => span(n.age_ms) }]} />`
        : html`<${Empty} icon="cluster" title="No other nodes">This node uses the whole pool.<//>`}<//>
    </div>`;
}

/** @param {{chosen: number, arms: {headroom: number, depth: number, slew?: number}[]}} tuner */
function choiceOf({ chosen, arms }) {
  if (!chosen) return 'the default settings';
  const { headroom, depth, slew } = arms[chosen];
  return `${percent(headroom)} of the reserve, ${percent(depth)} of the queue${slew ? ', slower growth' : ''}`;
}

const fallbacks = {
  warming_up: 'There is not enough data yet. The pool already lends its spare capacity.',
  low_confidence: 'Recent forecasts were not accurate. The pool still lends its spare capacity.',
  clock_jump: 'The process was paused or its clock changed.',
  no_feedback: 'There are no reports about the downstream, and no capacity is configured.',
};

function Downstream({ s }) {
  const f = s.feedback;
  if (!f.reports) return html`<p class="soft">No reports about this downstream. Reports (<code>POST /v1/feedback</code>) are used to estimate its capacity.</p>`;
  return html`<${Facts} of=${[
    ['Queue delay', millis(f.queue_delay_ms)],
    ['Latency', millis(f.latency_ms)],
    ['Errors', percent(f.error_rate)],
    ['Last report', f.age_ms === undefined ? 'never' : `${span(f.age_ms)} ago`],
    ['Reports', `${count(f.reports)}${f.refused ? `, ${count(f.refused)} rejected` : ''}`],
    ['Estimate reduced', `${plural(f.cuts, 'time')}${f.cuts_undone ? `, undone ${plural(f.cuts_undone, 'time')}` : ''}`],
  ]} />`;
}
