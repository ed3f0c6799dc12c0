// @ts-check
// The queue of a pool that has an upstream.
import { html } from './dom.js';
import { addressOf } from './address.js';
import { Card, Empty, Notice, Tile, Tiles } from './parts.js';
import { Table } from './table.js';
import { count, millis } from './format.js';

/** @typedef {{running: number, waiting: number, longest_wait_ms: number}} Calls */
/** @typedef {Calls & {agent: string, team?: string}} Agent */
/** @typedef {{slots: number, tokens_per_minute: number, output_tokens_per_minute?: number, limits_nothing?: boolean}} Capacity */
/** @typedef {Capacity & {model: string, running: number, waiting: number}} Model */
/**
 * @typedef {Calls & {node: string, slots: number, tokens_per_minute: number, keeps_room: boolean, started: number,
 *   refused: number, rejected: number, waited_seconds: number, agents: Agent[], models?: Model[], limits_nothing?: boolean,
 *   learned_slots?: {slots: number, reason: string, detail: string}}} State
 */

/** @param {Capacity} q */
export const capacityOf = (q) => [q.slots && `${count(q.slots)} at once`, q.tokens_per_minute && `${count(Math.round(q.tokens_per_minute))} /min`,
  q.output_tokens_per_minute && `${count(q.output_tokens_per_minute)} /min of output`]
  .filter(Boolean).join(', ') || (q.limits_nothing ? 'no limit' : 'not reached');

/** @type {{name: string, num?: boolean, hide?: boolean, cell: (a: Agent) => unknown}[]} */
const columns = [
  { name: 'Agent', cell: (a) => html`<a class="name" href=${addressOf('agents', a.agent)}>${a.agent}</a>` },
  { name: 'Team', hide: true, cell: (a) => a.team || '–' },
  { name: 'Running', num: true, cell: (a) => count(a.running) },
  { name: 'Waiting', num: true, cell: (a) => count(a.waiting) },
  { name: 'Longest wait', num: true, cell: (a) => (a.waiting ? millis(a.longest_wait_ms) : '–') },
];

/** @type {{name: string, num?: boolean, cell: (m: Model) => unknown}[]} */
const modelColumns = [
  { name: 'Model', cell: (m) => m.model || 'others' },
  { name: 'Learned capacity', num: true, cell: capacityOf },
  { name: 'Running', num: true, cell: (m) => count(m.running) },
  { name: 'Waiting', num: true, cell: (m) => count(m.waiting) },
];

/** @param {{q: State}} props */
export function Queue({ q }) {
  const lending = q.keeps_room ? 'one slot is kept for light users' : 'all of it is lent';
  // The requests of middlewares name no model.
  const hasModels = q.models?.some((m) => m.model);
  return html`
    ${q.limits_nothing && html`<${Notice} tone="warn" title="This pool limits nothing">It gets requests of middlewares, and lets all of them pass. State a maximum of open calls, or let the pool learn the slots.<//>`}
    <${Tiles}>
      <${Tile} name="Learned capacity" value=${capacityOf(q)} note=${q.learned_slots?.detail ?? lending} />
      <${Tile} name="Running" value=${count(q.running)} note=${`${count(q.started)} started so far`} />
      <${Tile} name="Waiting" value=${count(q.waiting)} note=${`${millis(1000 * q.waited_seconds / Math.max(q.started, 1))} on average`} />
      <${Tile} name="Refused" value=${count(q.refused)} note=${`${count(q.rejected)} rejected by the upstream`} />
    <//>
    ${hasModels && html`<${Card} flush title="Models">
      <${Table} caption="Calls by model" rows=${q.models} rowKey=${(/** @type {Model} */ m) => m.model} columns=${modelColumns} /><//>`}
    <${Card} flush title="Who runs and who waits" hint=${`node ${q.node} keeps the queue`}>${q.agents.length
      ? html`<${Table} caption="Calls by agent" rows=${q.agents} rowKey=${(/** @type {Agent} */ a) => a.agent} columns=${columns} />`
      : html`<${Empty} icon="agents" title="No open calls">Agents appear here while they call the upstream.<//>`}<//>`;
}
