// The audit log of the cluster.
import { html, useState } from '../dom.js';
import { get, query } from '../api.js';
import { Badge, Card, Empty, Fault, Icon, Loading, Notice, Page, Table } from '../parts.js';
import { usePages } from '../virtual.js';
import { count, lately } from '../format.js';

const tones = { refused: 'warn', failed: 'bad' };

// deed describes an entry with the name of its target: PUT policies/chats. The target is the last name in a route.
function deed(e) {
  const action = e.action.replace(' /v1/', ' ');
  if (!e.target) return action;
  return /\{.*?\}/.test(action) ? action.replace(/\{[^{]*\}(?!.*\{)/, () => e.target) : `${action} ${e.target}`;
}

function Author({ e }) {
  const key = e.key ? `${e.key}…` : `${e.remote.replace(/:\d+$/, '')}, no key`;
  return html`<div title=${e.at}>${lately(e.at)}</div><div>${e.key_name}</div><small class="soft" title=${e.remote}>${key}</small>`;
}

// openLines is the number of changes that an entry shows without a click.
const openLines = 3;

function Changes({ e }) {
  const lines = e.changes ? e.changes.split('\n').map((line) => html`<div>${line}</div>`) : [];
  return html`${lines.slice(0, openLines)}
    ${lines.length > openLines && html`<details><summary>More changes</summary>${lines.slice(openLines)}</details>`}
    ${!lines.length && html`<div><code>${deed(e)}</code> <span class="soft">${e.detail}</span></div>`}
    ${e.result !== 'done' && html`<${Badge} tone=${tones[e.result]}>${e.result} ${e.status}<//>`}
    ${e.suppressed > 0 && html` <span class="soft">after ${count(e.suppressed)} refusals without an entry</span>`}`;
}

export default function Audit() {
  const [missing, setMissing] = useState([]);
  const pages = usePages(async (cursor, signal) => {
    const d = await get(`/v1/audit${query({ cursor: cursor || 'newest', limit: 200 })}`, { signal });
    setMissing([...(d.unreachable || []), ...(d.lost || []).map((name) => `${name} (removed, or with a new disk)`)]);
    return { rows: d.entries, next: d.next };
  }, []);
  const again = html`<button class="button" onClick=${pages.reload}><${Icon} name="refresh" />Refresh</button>`;
  return html`<${Page} title="Audit log" hint="Attempts to change configuration, access or membership, newest first." actions=${again}>
    ${missing.length > 0 && html`<${Notice} tone="warn" title="The log is incomplete">${`The entries of ${missing.join(', ')} are missing.`}<//>`}
    <${Card} flush wide="audit">
      ${pages.rows.length > 0 && html`<${Table} caption="Audit log" rows=${pages.rows} rowKey=${(e) => `${e.node} ${e.seq}`} columns=${[
        { name: 'When and who', cell: (e) => html`<${Author} e=${e} />` },
        { name: 'What', cell: (e) => html`<${Changes} e=${e} />` }]} />`}
      ${pages.loading && html`<${Loading} />`}
      ${pages.error && html`<${Fault} error=${pages.error} retry=${pages.again} />`}
      ${pages.done && !pages.rows.length && html`<${Empty} icon="audit" title="No entries yet">Changes to policies, pools, prices, keys, tenants and members appear here.<//>`}
      ${pages.next && html`<div class="status-line"><button class="button small" onClick=${pages.more}>Older entries</button></div>`}<//>
  <//>`;
}
