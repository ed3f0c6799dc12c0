// @ts-check
// How the providers have answered the sidecars of all nodes in the last hour.
import { html } from './dom.js';
import { Badge, Card } from './parts.js';
import { Table } from './table.js';
import { clock, count, percent } from './format.js';

/** @typedef {{name: string, calls: number, errors: number, last_error_status?: number, last_error_at_ms?: number}} Upstream */
/** @typedef {{limiter?: {sidecar?: {upstreams: Upstream[]}}}} Node */

/** @type {Record<number, string>} */
const meanings = { 401: 'key refused', 402: 'no credit', 403: 'not permitted', 429: 'over quota', 503: 'unavailable', 529: 'overloaded' };

/** @param {Node[]} nodes */
function sums(nodes) {
  const all = nodes.flatMap((n) => n.limiter?.sidecar?.upstreams || []);
  /** @type {Map<string, Upstream>} */
  const byName = new Map();
  for (const u of all) {
    const sum = byName.get(u.name) || { name: u.name, calls: 0, errors: 0 };
    const latest = (u.last_error_at_ms || 0) > (sum.last_error_at_ms || 0) ? u : sum;
    byName.set(u.name, { ...latest, calls: sum.calls + u.calls, errors: sum.errors + u.errors });
  }
  return [...byName.values()];
}

/** @param {Upstream} u */
function lastError({ errors, last_error_status: status, last_error_at_ms: at }) {
  if (!errors) return html`<span class="soft">–</span>`;
  return html`<${Badge} tone="warn">${status ? `${status} ${meanings[status] || ''}` : 'no answer'}<//> <span class="soft">${clock(at)}</span>`;
}

/** @type {{name: string, num?: boolean, hide?: boolean, cell: (u: Upstream) => unknown}[]} */
const columns = [
  { name: 'Provider', cell: (u) => u.name },
  { name: 'Calls', num: true, cell: (u) => count(u.calls) },
  { name: 'Errors', num: true, cell: (u) => count(u.errors) },
  { name: 'Error rate', num: true, hide: true, cell: (u) => (u.calls ? percent(u.errors / u.calls, 1) : '–') },
  { name: 'Last error', cell: lastError },
];

/** @param {{pulse: Node & {cluster?: {nodes?: Node[]}}}} props */
export function Providers({ pulse }) {
  const nodes = pulse.cluster?.nodes || [pulse];
  const rows = sums(nodes);
  const heard = nodes.filter((n) => n.limiter).length;
  const hint = heard < nodes.length ? `in the last hour, on ${heard} of ${nodes.length} nodes` : 'in the last hour';
  return rows.length > 0 && html`<${Card} flush title="Providers" hint=${hint}>
    <${Table} caption="Calls and errors by provider" rows=${rows} rowKey=${(/** @type {Upstream} */ u) => u.name} columns=${columns} /><//>`;
}
