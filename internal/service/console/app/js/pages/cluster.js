// The members of the cluster, as seen by this node.
import { html, useState } from '../dom.js';
import { can } from '../session.js';
import { useLoad } from '../load.js';
import { get } from '../api.js';
import { Badge, Card, Empty, Icon, Loaded, Notice, Page, Tile, Tiles, tell } from '../parts.js';
import { Table } from '../table.js';
import { Form } from '../submit.js';
import { Activity } from '../activity.js';
import { count, plural, span } from '../format.js';

const slow = 3000;

// selfOf is the ID of this node. Its name can also be that of a member that it replaced.
const selfOf = (c) => c.members[0]?.node;

// toneOf classifies a member: good, warn (outdated or wrong clock) or bad (failed).
function toneOf(m, self) {
  if (m.node === self) return 'good';
  if (m.state === 'failed' || m.state === 'left') return 'bad';
  return m.staleness_ms > slow || Math.abs(m.clock_skew_ms) > 2000 || m.state !== 'ready' ? 'warn' : 'good';
}

export default function Cluster() {
  const load = useLoad((signal) => get('/v1/cluster', { signal }), [], { every: 1000 });
  const checks = useLoad(async (signal) => {
    try { return await get('/readyz?verbose', { signal }); } catch (err) { if (err.status === 503 && err.problem.checks) return err.problem; throw err; }
  }, [], { every: 3000 });
  const [forget, setForget] = useState(null);
  return html`<${Page} title="Cluster" hint="Members, as seen by this node, and their last five minutes.">
    <${Loaded} of=${load} lines=${6}>${(c) => html`<${View} c=${c} forget=${setForget} checks=${checks} />`}<//>
    <${Activity} />
    ${forget && html`<${Form} id="forget-node" title=${`Forget ${forget.name}?`} danger verb="Forget permanently" close=${() => setForget(null)} act=${async (send) => {
      await send('POST', '/v1/cluster/forget', { body: { member: forget.node } });
      tell(`${forget.name} forgotten.`);
    }}>
      <p>The cluster no longer waits for data of this member. If it starts again, it joins as a new node.</p><//>`}
  <//>`;
}

function toleranceOf(failures) {
  if (failures === undefined) return 'including this node';
  if (failures < 0) return 'majority writes fail';
  return `majority writes tolerate ${plural(failures, 'more failure')}`;
}

// standingOf says how a member counts for majorities.
function standingOf(m) {
  if (m.standing !== 'serving') return m.standing;
  return m.votes ? 'voting' : 'no vote yet';
}

function View({ c, forget, checks }) {
  const live = c.members.filter((m) => m.state !== 'left');
  const others = live.filter((m) => m.node !== selfOf(c));
  const silent = others.filter((m) => toneOf(m, selfOf(c)) === 'bad');
  const worst = (f) => others.reduce((most, m) => Math.max(most, Math.abs(f(m))), 0);
  const reached = others.length - silent.length + 1;
  const home = c.members[0]?.name;
  return html`
    ${home && home !== c.self && html`<${Notice} title=${`${c.self} is an edge node`}>${`The members are those that its home, ${home}, sees.`}<//>`}
    ${silent.length > 0 && html`<${Notice} tone=${c.tolerated_failures < 0 ? 'bad' : 'warn'} title=${`${silent.map((m) => m.name).join(', ')} ${silent.length === 1 ? 'does' : 'do'} not respond`}>
      ${`This node reaches ${reached} of ${live.length} members, including itself. It continues to respond.`}<//>`}
    <${Tiles}>
      <${Tile} name="Cluster" value=${c.name} note=${plural(live.length, 'member') + (c.edges ? `, ${plural(c.edges.length, 'edge node')}` : '')} />
      <${Tile} name="Reachable" value=${`${reached} of ${live.length}`} tone=${silent.length ? 'warn' : ''} note=${toleranceOf(c.tolerated_failures)} />
      <${Tile} name="Staleness" value=${others.length ? span(worst((m) => m.staleness_ms)) : '–'} note="longest time without an update" />
      <${Tile} name="Unacknowledged" value=${count(worst((m) => m.lag_rows))} unit="rows" note="maximum of all members" />
      <${Tile} name="Clock difference" value=${others.length ? span(worst((m) => m.clock_skew_ms)) : '–'} note="maximum, to this node" />
    <//>
    <${Card} flush title="Members"><${Members} c=${c} forget=${forget} /><//>
    ${c.edges && html`<${Card} flush title="Edge nodes"><${Edges} edges=${c.edges} /><//>`}
    <div class="grid">
      <${Card} wide="w7" flush title="Health of this node"><${Loaded} of=${checks}>${(h) => html`<${Health} checks=${h.checks || []} />`}<//><//>
      <${Card} wide="w5" title="Connections"><${Topology} members=${live} self=${selfOf(c)} name=${home || c.self} /><//>
    </div>`;
}

const titleOf = (check) => checked[check.name] || check.name.replaceAll('_', ' ');

// A check with the status ok can still have a warning, such as that of a failed backup.
const needsAttention = (check) => check.status !== 'ok' || Boolean(check.detail && check.detail !== 'ready');

// Health lists the checks that need attention, and folds the others.
function Health({ checks }) {
  const troubled = checks.filter(needsAttention);
  const unused = checks.filter((x) => x.not_configured);
  const passing = checks.filter((x) => !needsAttention(x) && !x.not_configured);
  return html`
    ${troubled.length > 0 && html`<${Table} caption="Checks of this node that need attention" rows=${troubled} rowKey=${(x) => x.name} columns=${[
      { name: 'Check', cell: (x) => html`${titleOf(x)}<br /><small class="soft breaks">${x.detail}</small>` },
      { name: 'State', num: true, cell: (x) => html`<${Badge} tone=${x.status === 'failed' ? 'bad' : 'warn'}>${x.status === 'ok' ? 'warning' : x.status}<//>` }]} />`}
    <details class="status-line folded">
      <summary>${plural(passing.length, 'check')} passed</summary>
      <ul>${passing.map((x) => html`<li key=${x.name}>${titleOf(x)}</li>`)}</ul>
    </details>
    ${unused.map((x) => html`<p class="status-line" key=${x.name}>${titleOf(x)}: not configured</p>`)}`;
}

// checked names the checks of a node.
const checked = {
  phase: 'Accepts requests',
  flush: 'Writes to disk',
  slow_disk: 'Disk speed',
  disk_space: 'Free disk space',
  alone: 'Contact with other nodes',
  clock: 'Clock of this node',
  outcast: 'Accepted by other nodes',
  delay: 'Changes reach other nodes in time',
  identity: 'Unique name and identity',
  members: 'All members reachable',
  clock_skew: 'Clocks synchronised',
  default_policy: 'Same default policy on all nodes',
  references: 'Every member has its team, and every key its budget',
  rights: 'Rights to strict limits',
  certificate: 'Certificates',
  udp: 'Gossip over UDP',
  backup: 'Scheduled backups',
  redis: 'Port for Redis clients',
  store: 'Store intact',
  totals: 'Same totals on all nodes',
  lockout: 'Most agents are served',
  keys: 'No caller uses an ended API key',
  enforcement: 'Limits are enforced',
};

// Topology draws the members as equals on a ring. This node knows only the state of its own connections, so the others are grey.
function Topology({ members, self, name }) {
  const others = members.filter((m) => m.node !== self);
  const shown = [{ node: self, name }, ...others.slice(0, 24)];
  const wide = 420;
  const high = shown.length > 2 ? 300 : 200;
  const at = (i) => {
    const turn = (i / shown.length) * 2 * Math.PI + Math.PI;
    return shown.length === 1 ? [wide / 2, high / 2] : [wide / 2 + Math.cos(turn) * 140, high / 2 + Math.sin(turn) * (high / 2 - 52)];
  };
  const isCrowded = shown.length > 10;
  const r = isCrowded ? 9 : 15;
  const line = (i, k, tone) => html`<line class=${tone} x1=${at(i)[0]} y1=${at(i)[1]} x2=${at(k)[0]} y2=${at(k)[1]} />`;
  const said = others.map((m) => `${m.name} ${m.state}, last update ${span(m.staleness_ms)} ago`).join('; ') || 'no other members';
  const stateOf = (m) => (m.state === 'failed' ? 'failed' : span(m.staleness_ms));
  return html`<svg class="topology" viewBox=${`0 0 ${wide} ${high}`} role="img" aria-label=${`${name} sees: ${said}`}>
    ${shown.flatMap((_, i) => shown.slice(1, i).map((__, k) => line(i, k + 1, 'unknown')))}
    ${shown.map((m, i) => i > 0 && line(0, i, toneOf(m, self)))}
    ${shown.map((m, i) => {
      const [x, y] = at(i);
      const top = y < high / 3 ? y - r - 22 : y + r + 15; // of the label, which must not lie on a line
      return html`<g class=${i ? toneOf(m, self) : 'self'}><circle cx=${x} cy=${y} r=${r} />${(!isCrowded || !i) && html`
        <text x=${x} y=${top}>${m.name.slice(0, 18)}</text><text class="sub" x=${x} y=${top + 14}>${i ? stateOf(m) : 'this node'}</text>`}</g>`;
    })}
  </svg>
  ${members.length > shown.length && html`<p class="hint">${members.length - shown.length} more are in the table.</p>`}
  <ul class="legend"><li><span class="dot good"></span>up to date</li><li><span class="dot warn"></span>outdated or wrong clock</li><li><span class="dot bad"></span>failed</li>
    ${shown.length > 2 && html`<li><span class="swatch c5"></span>not known here</li>`}</ul>`;
}

const stateTone = { ready: 'good', joining: 'accent', leaving: 'warn', failed: 'bad', left: '' };

// consoleOf is the address of a member's console.
const consoleOf = (m) => `${location.protocol}//${m.http_addr}/ui/`;

function Members({ c, forget }) {
  if (!c.members.length) return html`<${Empty} title="No members" />`;
  return html`<${Table} caption="Members of the cluster" rows=${c.members} rowKey=${(m) => m.node + m.run} columns=${[
    { name: 'Member', cell: (m) => html`<strong>${m.name}</strong> ${m.node === selfOf(c) && html`<${Badge} tone="accent">${m.name === c.self ? 'this node' : 'home'}<//>`}<code class="soft hide-narrow block">${m.node}</code>` },
    { name: 'State', cell: (m) => html`<${Badge} tone=${stateTone[m.state]}>${m.state}<//><small class="soft block">${standingOf(m)}</small>` },
    { name: 'Last update', num: true, cell: (m) => (m.node === selfOf(c) ? '–' : span(m.staleness_ms)) },
    { name: 'Lag', num: true, hide: true, cell: (m) => (m.node === selfOf(c) ? '–' : plural(m.lag_rows, 'row')) },
    { name: 'Clock', num: true, hide: true, cell: (m) => (m.node === selfOf(c) ? '–' : `${m.clock_skew_ms > 0 ? '+' : ''}${span(m.clock_skew_ms)}`) },
    { name: 'Version', hide: true, cell: (m) => html`<span class="soft">${m.version || '–'}</span>` },
    { name: 'Addresses', hide: true, cell: (m) => html`<${Addresses} m=${m} />` },
    { name: html`<span class="hidden-visually">Actions</span>`, num: true, cell: (m) => html`
      ${m.node !== selfOf(c) && m.http_addr && m.state === 'ready' && html`<a class="button small" href=${consoleOf(m)} target="_blank" rel="noopener" aria-label=${`Console of ${m.name}`}><${Icon} name="out" /><span class="hide-narrow">Console</span></a>`}
      ${can('operate') && m.state === 'failed' && html`<button class="button small danger" onClick=${() => forget(m)}>Forget</button>`}` },
  ]} />`;
}

const Addresses = ({ m }) => html`<small class="soft mono">${m.http_addr || '–'}<br />peers ${m.peer_addr || '–'}</small>`;

// Edges has one row for the edge nodes with the same home and version, so that a hundred of them stay readable.
function Edges({ edges }) {
  const groups = new Map();
  for (const e of edges) {
    const key = `${e.home || ''} ${e.version || ''}`;
    if (!groups.has(key)) groups.set(key, { key, home: e.home, version: e.version, names: [] });
    groups.get(key).names.push(e.name);
  }
  const rows = [...groups.values()].sort((a, b) => a.key.localeCompare(b.key));
  return html`<${Table} caption="Edge nodes by their home" rows=${rows} rowKey=${(g) => g.key} columns=${[
    { name: 'Home', cell: (g) => html`<strong>${g.home || 'starting'}</strong>` },
    { name: 'Edge nodes', cell: (g) => html`<details><summary>${plural(g.names.length, 'edge node')}</summary><small class="soft breaks">${g.names.join(', ')}</small></details>` },
    { name: 'Version', hide: true, cell: (g) => html`<span class="soft">${g.version || '–'}</span>` },
  ]} />`;
}
