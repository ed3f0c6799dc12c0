// Agents: the busiest ones, all by name, and the page of one agent.
import { html, useState } from '../dom.js';
import { addressOf } from '../address.js';
import { useLoad } from '../load.js';
import { get, query } from '../api.js';
import { Card, Empty, Loaded, Page, Search, Segments, Table } from '../parts.js';
import { VirtualTable, usePages } from '../virtual.js';
import { count } from '../format.js';
import { FirstSteps } from '../first.js';
import { AgentLevel } from '../budgets.js';
import { useSpentColumn } from '../spending.js';
import { People } from '../people.js';
import { scoped, session } from '../session.js';
import Agent from './agent.js';

const link = (a) => html`<a class="name clip" href=${addressOf('agents', a.agent)} title=${a.agent}>${a.agent}</a>`;

const columns = (top, spent) => [
  { name: 'Agent', cell: link, width: spent ? '26%' : '38%', narrow: '42%' },
  { name: 'Policy', hide: true, width: '16%', cell: (a) => html`<span class="soft">${a.policy || 'default'}</span>` },
  spent,
  { name: 'Left of nearest limit', width: '24%', narrow: '32%', cell: (a) => html`<${AgentLevel} a=${a} />` },
  top && { name: 'Tokens allowed here', num: true, hide: Boolean(spent), cell: (a) => count(a.admitted) },
  top && { name: 'Calls denied here', num: true, hide: true, cell: (a) => (a.denied ? count(a.denied) : html`<span class="soft">–</span>`) },
  { name: 'Consumed', num: true, hide: top || Boolean(spent), cell: (a) => count(Math.max(a.consumed - a.refunded, 0)) },
  { name: 'Refunded', num: true, hide: true, cell: (a) => (a.refunded ? count(a.refunded) : html`<span class="soft">–</span>`) },
].filter(Boolean);

export default function Agents({ rest, query: q }) {
  if (rest.length) return html`<${Agent} agent=${rest.join('/')} />`;
  return html`<${List} first=${q.get('prefix') || ''} />`;
}

function List({ first }) {
  const [prefix, setPrefix] = useState(first);
  const [order, setOrder] = useState(first ? 'name' : 'top');
  const spent = useSpentColumn();
  const search = (text) => { setPrefix(text); if (text) setOrder('name'); };
  return html`<${Page} title="Agents" hint="An agent appears with its first request.">
    <div class="toolbar">
      <${Search} label="Search agents by prefix" placeholder="Prefix, or person…" value=${prefix} search=${search} />
      <${Segments} label="Order" value=${order} choose=${(o) => { setOrder(o); if (o === 'top') setPrefix(''); }} options=${[['top', 'Busiest'], ['name', 'By name']]} />
      ${prefix && html`<a class="button" href=${addressOf('agents', prefix)}>Open this exact name</a>`}
    </div>
    ${prefix.trim() && !scoped(session.get().who) && html`<${People} text=${prefix} />`}
    <${Card} flush>${order === 'top' ? html`<${Top} spent=${spent} />` : html`<${All} prefix=${prefix} spent=${spent} />`}<//>
  <//>`;
}

function Top({ spent }) {
  const load = useLoad((signal) => get('/v1/agents?top=50', { signal }), [], { every: 2000 });
  return html`<${Loaded} of=${load} lines=${8}>${(d) => (d.agents.length
    ? html`<${Table} caption="Busiest agents" columns=${columns(true, spent)} rows=${d.agents} rowKey=${(a) => a.agent} />`
    : html`<${FirstSteps} />`)}<//>`;
}

function All({ prefix, spent }) {
  const pages = usePages(async (after, signal) => {
    const d = await get(`/v1/agents${query({ prefix, after, limit: after ? 1000 : 200 })}`, { signal });
    return { rows: d.agents, next: d.next };
  }, [prefix]);
  return html`<${VirtualTable} caption="Agents by name" of=${pages} columns=${columns(false, spent)} rowKey=${(a) => a.agent} what="agents"
    empty=${prefix ? html`<${Empty} icon="search" title="No agent begins with this text">Capitals matter for the names of agents.<//>` : html`<${FirstSteps} />`} />`;
}
