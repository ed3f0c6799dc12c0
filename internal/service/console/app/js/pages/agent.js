// The page of one agent: level, explanation, limits and last denial.
import { html, useState } from '../dom.js';
import { addressOf } from '../address.js';
import { can, mayRefund, scoped, session } from '../session.js';
import { Effects } from '../effects.js';
import { useLoad, useSamples } from '../load.js';
import { get, path, query } from '../api.js';
import { Chart } from '../chart.js';
import { Badge, Card, Empty, Facts, Field, Loaded, Meter, Notice, Page, Text, tell } from '../parts.js';
import { Table } from '../table.js';
import { Form } from '../submit.js';
import { Episodes } from '../refusals.js';
import { Holds } from '../holds.js';
import { Assign, ownTerms } from '../assignments.js';
import { Resume, Stop, StopNotice } from '../stop.js';
import { Standing, summary } from '../limits.js';
import { FollowPlan, GiveMore, hasOwnAmounts } from '../givemore.js';
import { limitsOf, sentenceOf, units } from '../sentences.js';
import { Budgets, amount, isPoolLevel, levelOf, withUnit } from '../budgets.js';
import { statementPath } from '../spending.js';
import { parsed, whole } from '../checks.js';
import { count, money, percent, plural, rate, span } from '../format.js';

// A node states a wait without end as the longest duration, which is 292 years.
const isNever = (ms) => ms > 9e12;
const allowedIn = (ms) => (isNever(ms) ? 'is larger than the limit ever allows' : `would be allowed in ${span(ms)}, if no other call consumes tokens`);

export default function Agent({ agent }) {
  const [asked, setAsked] = useState('');
  const [open, setOpen] = useState(null); // a form, and the state that it was opened with
  const load = useLoad((signal) => get(path`/v1/agents/${agent}/explain` + query({ tokens: asked }), { signal }), [agent, asked], { every: 1000 });
  const samples = useSamples(load.data?.state, 600);
  const crumbs = html`<a href="#/agents">Agents</a>`;
  const may = can('manage');
  const state = load.data?.state;
  const mayEdit = may && !scoped(session.get().who) && state && !state.team;
  const button = (label, View, tone = '') => html`<button key=${label} class=${`button ${tone}`} onClick=${() => setOpen({ View, state })}>${label}</button>`;
  const actions = [
    mayEdit && !['inline', 'pool'].includes(state.policy_source) && button('Give more', GiveMore, 'primary'),
    mayEdit && hasOwnAmounts(state) && button('Remove own amounts', FollowPlan),
    mayEdit && state.policy_source !== 'exact' && button('Assign policy', Assign),
    mayRefund() && button('Refund', Refund),
    may && [button('Reset', Reset), !state?.stopped && button('Stop', Stop, 'danger'), button('Delete', Delete, 'danger')],
  ];
  return html`<${Page} title=${agent} mono crumbs=${crumbs} actions=${actions}>
    <${StopNotice} stop=${state?.stopped} resume=${may && (() => setOpen({ View: Resume, state }))} />
    <${Loaded} of=${load} lines=${8}>${(x) => html`<${View} x=${x} samples=${samples} asked=${asked} ask=${setAsked} />`}<//>
    ${open && html`<${open.View} agent=${agent} state=${open.state} close=${() => setOpen(null)} />`}
  <//>`;
}

function View({ x, samples, asked, ask }) {
  const a = x.state;
  const [, limit] = levelOf(a);
  const ofLimit = samples.slice(samples.findLastIndex((s) => s.value.unit !== a.unit) + 1); // Another limit was nearest before.
  const levels = { times: ofLimit.map((s) => s.at), level: ofLimit.map((s) => levelOf(s.value)[0]) };
  const budgets = (a.team || a.limits?.some((l) => l.period)) && html`<${Budgets} agent=${a.agent} />`;
  const team = a.team && html`<${Notice} title="This is the name of a team" action=${html`<a class="button small" href=${addressOf('policies', a.agent)}>Open the policy</a>`}>
    The agents below the policy share its budgets.<//>`;
  if (team && !a.consumed) return html`${team}${budgets}`;
  return html`
    ${team}<${Exhausted} a=${a} />${budgets}
    <div class="grid">
      <${Card} wide="w4" title="Nearest limit" hint=${teamOf(a) && `shared by the team ${teamOf(a)}`}><${Level} a=${a} /><//>
      <${Card} wide="w8" title="Level over time" hint=${`${a.currency || units[a.unit || 'tokens']}, since this page was opened`}>
        <${Chart} label="Level" times=${levels.times} say=${(n) => (n === null || n === undefined ? '–' : amount(a.unit, n, a.currency))} height=${180} min=${Math.min(0, ...levels.level)} floor=${limit} empty="Waiting for data…" series=${[
          { name: 'Level', colour: 1, fill: true, values: levels.level },
          { name: 'Capacity', colour: 5, dash: [4, 4], width: 1, values: levels.times.map(() => limit) }]} /><//>
    </div>
    <div class="grid">
      <${Card} wide="w6" title="Explanation"><${Why} x=${x} /><//>
      <${Card} wide="w6" title="Check a call"><${Ask} a=${a} asked=${asked} ask=${ask} /><${Denial} x=${x} /><//>
    </div>
    <div class="grid">
      <${Card} wide=${refilling(a) && 'w6'} title="Policy" actions=${html`<${Badge} tone="accent">${a.assigned ? 'assigned' : sources[a.policy_source] || a.policy_source}<//>`}><${Policy} x=${x} /><//>
      ${refilling(a) && html`<${Card} wide="w6" title="Refill" actions=${html`<${Badge}>${refills[a.refill.source] || a.refill.source}<//>`}><${Refill} r=${a.refill} limit=${a.policy.capacity ?? a.limit} /><//>`}
    </div>
    ${a.limits?.length > 0 && html`<${Card} flush title="Limits" hint="a call passes all limits or takes nothing"><${Standing} a=${a} /><//>`}
    <${Episodes} x=${x} />
    <${Holds} agent=${a.agent} />
    <${Card} flush title="Consumption by node"><${Rows} a=${a} /><//>
    ${a.buckets.length > 1 && html`<${Card} flush title="Buckets" hint="of the policy, and of limits in requests"><${Buckets} a=${a} /><//>`}`;
}

const sources = { exact: 'exact name', match: 'pattern', default: 'default', inline: 'limit in the request' };
const refills = { policy: 'rate of the policy', plan: 'adaptive', owner: 'adaptive, set by another node', fallback: 'fallback' };

const refilling = (a) => a.refill.tokens_per_second > 0 || Boolean(a.refill.pool);

// Exhausted warns of a limit that denies the agent for longer than a moment.
function Exhausted({ a }) {
  const l = a.limits?.find((one) => a.binding === (one.name === 'capacity' ? one.policy : `${one.policy}/${one.name}`));
  if (a.stopped || (l ? l.reason || (!l.period && l.retry_after_ms < 10000) : a.limits || a.retry_after_ms < 10000)) return null;
  if (!l) return html`<${Notice} tone="bad" title="This agent is out of tokens">Its calls are denied for ${span(a.retry_after_ms)}.<//>`;
  const until = l.period === 'none' ? 'until it gets a top-up' : Number(l.limit) ? `for ${span(l.retry_after_ms)}` : 'until the limit is raised';
  return html`<${Notice} tone="bad" title=${`${l.scope === 'group' ? `The team ${l.policy}` : 'This agent'} has reached its ${l.period ? 'budget' : 'limit'}`}>
    ${a.binding} has ${amount(l.unit, l.remaining, l.currency)} of ${withUnit(l.unit, l.limit, l.currency)} left. Calls that need more are denied ${until}.<//>`;
}

// Cost is what an agent has spent this month.
function Cost({ agent }) {
  const { data: s } = useLoad((signal) => get(`${statementPath(agent)}?group_by=day`, { signal }), [agent], { every: 30000 });
  if (!s?.items.length) return html`<span class="soft">${s ? 'no usage' : '–'}</span>`;
  const lacks = s.items.some((i) => i.amount === undefined || i.incomplete);
  return html`<a href=${`#/usage/${encodeURIComponent(agent)}`}>${lacks && !Number(s.total) ? 'no price' : `${lacks ? 'at least ' : ''}${money(s.total, s.currency)}`}</a>`;
}

// teamOf returns the team whose limit is nearest to its end, if that limit is not the agent's own.
function teamOf(a) {
  const nearest = a.limits?.find((l) => (l.unit || 'tokens') === (a.unit || 'tokens') && Number(l.limit) === levelOf(a)[1] && Number(l.remaining) === levelOf(a)[0]);
  return nearest?.scope === 'group' && nearest.policy;
}

function Level({ a }) {
  const [level, limit] = levelOf(a);
  return html`<div class="level">
    <div class="big">${amount(a.unit, level, a.currency)}<small> ${isPoolLevel(a) ? 'tokens available at once' : `of ${withUnit(a.unit, limit, a.currency)} left`}</small></div>
    ${!isPoolLevel(a) && html`<${Meter} part=${limit ? level / limit : 0} label="Left of the nearest limit" />`}
    <${Facts} of=${[
      (a.reset_ms > 0 || level >= limit) && ['Full in', a.reset_ms ? span(a.reset_ms) : 'now'],
      ['Next call in', a.stopped ? 'none until it is resumed' : a.retry_after_ms ? span(a.retry_after_ms) : 'now'],
      refilling(a) && ['Estimated unreported', plural(a.overshoot_bound, 'token')],
      ['Staleness', span(a.staleness_ms)],
      ['Billed this month', html`<${Cost} agent=${a.agent} />`],
      ['Total consumed', plural(a.consumed, 'token')],
      a.refunded > 0 && ['Refunded', plural(a.refunded, 'token')],
    ]} /></div>`;
}

function Why({ x }) {
  const degraded = x.degraded?.length > 0 && html`<${Notice} tone="warn" title="The node is degraded">${x.degraded.join('; ')}<//>`;
  const lines = x.why.slice(0, x.why.length - (x.state.limits?.length || 0)); // the last lines describe the limits, which have their own table
  return html`<ol class="why">${lines.map((line) => html`<li><span>${line}</span></li>`)}</ol>${degraded}`;
}

function Ask({ a, asked, ask }) {
  const [text, set] = useState(asked);
  const n = parsed(text);
  const bad = whole(n, { low: 1 });
  const until = a.stopped ? 'until it is resumed' : isNever(a.retry_after_ms) ? 'and is above the limit' : `allowed in ${span(a.retry_after_ms)}`;
  const submit = (e) => { e.preventDefault(); if (!bad) ask(n === undefined ? '' : String(n)); };
  return html`<form onSubmit=${submit}>
    <${Field} label="Tokens" fault=${bad && 'Enter a whole number of at least 1.'} help="Checks whether the call would be allowed, without consuming tokens.">${(f) => html`
      <div class="row"><input ...${f} type="text" inputmode="numeric" name="tokens" value=${text} onInput=${(e) => set(e.target.value)} style=${{ maxWidth: '9rem' }} /><button class="button">Check</button>
      ${asked && a.would_allow !== undefined && html`<${Badge} tone=${a.would_allow ? 'good' : 'bad'}>${a.would_allow ? `${count(Number(asked))} would be allowed` : `${count(Number(asked))} would be denied, ${until}`}<//>`}</div>`}<//></form>`;
}

function Denial({ x }) {
  const d = x.last_denial;
  if (!d || d.from_episode) return html`<p class="hint">No recent denial on this node.</p>`;
  const now = d.passes === undefined || x.state.stopped ? '' : d.passes ? 'The same call would be allowed.' : `The same call ${allowedIn(d.passes_in_ms)}.`;
  return html`<h3>Last denial on this node</h3>
    <${Facts} of=${[
      ['Time', `${span(d.age_ms)} ago`],
      d.cause && ['Cause', html`<code>${d.cause}</code>`],
      d.detail && ['Message', d.detail],
      ['Requested', `${plural(d.tokens, 'token')}${x.state.limits || d.detail ? '' : `, ${count(d.remaining)} were available`}`],
      !d.detail && ['Denied by', d.pool ? html`the pool <code>${d.pool}</code>` : html`<code>${d.policy || 'default'}</code>`],
      !['model', 'too_large', 'stopped'].includes(d.cause) && ['Retry-After', span(d.retry_after_ms)],
      ['Denials', plural(d.count, 'time')],
      now && ['Now', now]]} />`;
}

function Policy({ x }) {
  const p = x.state.policy;
  const others = (x.policies || []).filter((m) => !m.in_force);
  const named = x.state.policy_source === 'exact' || x.state.policy_source === 'match';
  return html`<${Facts} of=${[
    ['Name', named ? html`<a class="name" href=${addressOf('policies', p.name)}>${p.name}</a>` : html`<span class="name">${p.name || 'default'}</span>`],
    x.state.assigned && ownTerms(x.state.assignment) && ['Own terms', ownTerms(x.state.assignment)],
    !x.state.assigned && p.match && ['Matches', html`<code>${p.match}</code>`],
    ...limitsOf(p).map((l) => ['Allows', sentenceOf(l, x.state.limits?.find((state) => state.currency)?.currency)]),
    p.parent && ['Parent', html`<a class="name" href=${addressOf('policies', p.parent)}>${p.parent}</a>`],
    p.shadow && ['Shadow', 'records denials, but does not deny'],
    ['Lost in a crash', { reserve: 'nothing', sync: 'nothing' }[p.durability] || 'at most one flush interval'],
    p.pool && ['Pool', html`<a href=${addressOf('pools', p.pool)}>${p.pool}</a>`]]} />
  ${others.length > 0 && html`<h3>Other matching policies</h3><ul class="legend">${others.map((m) => html`<li><a class="name" href=${addressOf('policies', m.name)}>${m.name}</a> ${m.reason}</li>`)}</ul>`}`;
}

function Refill({ r, limit }) {
  const f = r.forecast;
  return html`<${Facts} of=${[
    [r.pool ? 'Planned rate on this node' : 'Current rate', `${rate(r.tokens_per_second)} ${r.tokens_per_second === 1 ? 'token' : 'tokens'} per second`],
    r.tokens_per_second > 0 && ['Time to fill', span((limit / r.tokens_per_second) * 1000)],
    r.pool && ['Pool', html`<a href=${addressOf('pools', r.pool)}>${r.pool}</a>`],
    r.guarantee !== undefined && ['Guaranteed on all nodes', `${rate(r.guarantee)} per second`],
    f && ['Expected demand on this node', `${rate(f.mean)} per second, 95 % bound ${rate(f.bound)}`],
    f && ['Model', f.fallback ? html`<${Badge} tone="warn">not used: ${(f.reason || 'low trust').replaceAll('_', ' ')}<//>` : html`<${Badge} tone="good">in use<//> <span class="soft">confidence ${percent(f.confidence)}</span>`],
  ]} />`;
}

function Rows({ a }) {
  if (!a.origins.length) return html`<${Empty} icon="agents" title="No recent consumption">Consumption of the last day appears here.<//>`;
  const all = a.origins.reduce((sum, o) => sum + o.consumed, 0);
  return html`<${Table} caption="Rows by node" rows=${a.origins} rowKey=${(o) => o.run} columns=${[
    { name: 'Node', cell: (o) => html`<strong>${o.node}</strong>` },
    { name: 'Run', hide: true, cell: (o) => html`<code class="soft">${o.run}</code>` },
    { name: 'Consumed', num: true, cell: (o) => count(o.consumed) },
    { name: 'Share', num: true, hide: true, cell: (o) => (all ? percent(o.consumed / all) : '–') },
    { name: 'Refunded', num: true, hide: true, cell: (o) => count(o.refunded) },
    { name: 'Last update', num: true, cell: (o) => span(o.age_ms) }]} />`;
}

const Buckets = ({ a }) => html`<${Table} caption="Buckets" rows=${a.buckets} rowKey=${(b) => JSON.stringify([b.source, b.name, b.policy])} columns=${[
  { name: 'Policy', cell: (b) => html`<span class="name">${b.name ? `${b.name}: ${summary(b.policy)}` : b.policy.name || summary(b.policy)}</span>` },
  { name: 'From', hide: true, cell: (b) => sources[b.source] || b.source },
  { name: 'Level', num: true, cell: (b) => `${count(b.level)} / ${count(b.limit)}` },
  { name: 'Consumed', num: true, cell: (b) => count(b.consumed) }]} />`;

// A key with a scope may not call /v1/changes or /v1/effects, but its reset changes only the agent, too.
const isWholeTenant = () => !scoped(session.get().who);

function Reset({ agent, close }) {
  const body = { reset: { owner: agent, scope: 'agent' } };
  return html`<${Form} id="reset" title="Reset this agent?" verb="Reset agent" close=${close} act=${async (send) => {
    await (isWholeTenant() ? send('POST', '/v1/changes', { body }) : send('POST', path`/v1/agents/${agent}/reset`));
    tell('Agent reset.');
  }}><p>The own limits of <code>${agent}</code> become full on all nodes. The limits of its teams, its totals and its prepaid balances stay as they are.</p>
    ${isWholeTenant() && html`<${Effects} change=${body} />`}<//>`;
}

const Delete = ({ agent, close }) => html`<${Form} id="delete-agent" title="Delete this agent?" danger verb="Delete agent" close=${close} act=${async (send) => {
  await send('DELETE', path`/v1/agents/${agent}`);
  tell(`${agent} deleted.`);
  location.hash = '#/agents';
}}><p><code>${agent}</code> and its totals are deleted on all nodes. It loses its prepaid credit and its top-ups, and begins again like a new agent.</p>
  ${isWholeTenant() && html`<${Effects} change=${{ reset: { owner: agent, scope: 'agent', deletes: true } }} />`}<//>`;

function Refund({ agent, close }) {
  const [text, set] = useState('');
  const tokens = parsed(text);
  const fault = whole(tokens, { low: 1, need: true });
  const act = async (send) => tell(`${plural((await send('POST', path`/v1/agents/${agent}/refund`, { body: { tokens } })).data.refunded, 'token')} refunded.`);
  return html`<${Form} id="refund" title="Refund tokens" verb="Refund tokens" ready=${!fault} act=${act} close=${close}>
    <${Text} label="Tokens" fault=${text && fault} help="At most the consumed tokens that this node knows of." inputmode="numeric" value=${text} set=${set} /><//>`;
}
