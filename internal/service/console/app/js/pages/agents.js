// Agents: the busiest ones, all by name, and the page of one agent.
import { html } from '../dom.js';
import { addressOf } from '../address.js';
import { useLoad } from '../load.js';
import { get } from '../api.js';
import { Badge, Card, Empty, Loaded, Page, Search, Segments } from '../parts.js';
import { useChoice } from '../place.js';
import { List, Table, pageSize, useList } from '../table.js';
import { count, date } from '../format.js';
import { FirstSteps } from '../first.js';
import { AgentLevel } from '../budgets.js';
import { useSpentColumn } from '../spending.js';
import { People } from '../people.js';
import { scoped, session } from '../session.js';
import Agent from './agent.js';

const link = (a) => html`<a class="name clip" href=${addressOf('agents', a.agent)} title=${a.agent}>${a.agent}</a>`;

const columns = (top, spent) => [
  { name: 'Agent', cell: link, width: !top && (spent ? '26%' : '38%'), narrow: '42%' },
  { name: 'Policy', hide: true, width: !top && '16%', cell: (a) => html`<span class="soft">${a.policy || 'default'}</span>` },
  spent,
  { name: 'Left of nearest limit', width: !top && '24%', narrow: '32%', cell: (a) => (a.stopped ? html`<${Badge} tone="bad">stopped<//>` : html`<${AgentLevel} a=${a} />`) },
  top && { name: 'Tokens allowed here', num: true, hide: Boolean(spent), cell: (a) => count(a.admitted) },
  top && { name: 'Calls denied here', num: true, hide: true, cell: (a) => (a.denied ? count(a.denied) : html`<span class="soft">–</span>`) },
  { name: 'Consumed', num: true, hide: top || Boolean(spent), cell: (a) => count(Math.max(a.consumed - a.refunded, 0)) },
  { name: 'Refunded', num: true, hide: true, cell: (a) => (a.refunded ? count(a.refunded) : html`<span class="soft">–</span>`) },
];

export default function Agents({ rest }) {
  if (rest.length) return html`<${Agent} agent=${rest.join('/')} />`;
  return html`<${Lists} />`;
}

function Lists() {
  const [prefix, setPrefix] = useChoice('prefix');
  const [chosen, setOrder] = useChoice('order', 'top');
  const order = prefix && chosen === 'top' ? 'name' : chosen;
  const spent = useSpentColumn();
  return html`<${Page} title="Agents" hint="An agent appears with its first request.">
    <div class="toolbar">
      <${Search} label="Search agents by prefix" placeholder="Prefix, or person…" value=${prefix} search=${setPrefix} />
      <${Segments} label="Order" value=${order} choose=${(o) => { setOrder(o); if (o === 'top') setPrefix(''); }} options=${[['top', 'Busiest'], ['name', 'By name'], ['stopped', 'Stopped']]} />
      ${prefix && html`<a class="button" href=${addressOf('agents', prefix)}>Open this exact name</a>`}
    </div>
    ${prefix.trim() && !scoped(session.get().who) && html`<${People} text=${prefix} />`}
    <${Card} flush><${order === 'top' ? Top : order === 'stopped' ? Stopped : All} prefix=${prefix} spent=${spent} /><//>
  <//>`;
}

// A node ranks only the calls since its own start. Without any, the page lists the agents of the cluster.
function Top({ spent }) {
  const load = useLoad((signal) => get(`/v1/agents?top=${pageSize}`, { signal }), [], { every: 2000 });
  return html`<${Loaded} of=${load} lines=${8}>${(d) => (d.agents.length
    ? html`<${Table} caption="Busiest agents" columns=${columns(true, spent)} rows=${d.agents} rowKey=${(a) => a.agent} />`
    : html`<${All} spent=${spent} note="This node has had no recent calls, so the agents are listed by name." />`)}<//>`;
}

function All({ prefix, spent, note }) {
  const list = useList('/v1/agents', 'agents', { prefix }, { every: note ? 5000 : 0 });
  return html`${note && !list.isEmpty && html`<p class="hint inset">${note}</p>`}
    <${List} caption="Agents by name" of=${list} columns=${columns(false, spent)} rowKey=${(a) => a.agent}
      empty=${prefix ? html`<${Empty} icon="search" title="No agent begins with this text">Capitals matter for the names of agents.<//>` : html`<${FirstSteps} />`} />`;
}

const Stopped = ({ prefix }) => html`<${List} caption="Stopped agents" of=${useList('/v1/stops', 'stops', { prefix }, { every: 5000 })} rowKey=${(s) => s.agent}
  empty=${html`<${Empty} icon="agents" title="No stopped agents" />`} columns=${[
    { name: 'Agent, pattern or team', cell: link }, { name: 'Reason', cell: (s) => html`<span class="wraps">${s.reason}</span>` },
    { name: 'Since', hide: true, cell: (s) => date(s.stopped_at) }]} />`;
