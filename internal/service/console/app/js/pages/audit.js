// The audit log of the cluster.
import { html, useState } from '../dom.js';
import { Badge, Card, Empty, Icon, Notice, Page, Search, Segments } from '../parts.js';
import { Diff } from '../editor.js';
import { can } from '../session.js';
import { UndoDialog } from '../undo.js';
import { useChoice } from '../place.js';
import { List, useList } from '../table.js';
import { count, lately } from '../format.js';

const results = [['', 'All'], ['done', 'Done'], ['refused', 'Refused'], ['failed', 'Failed']];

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

const textOf = (value) => (value ? JSON.stringify(value, null, 2) : '');

// Objects compares the objects of an entry only when the reader opens them, because a page can have thousands.
function Objects({ of }) {
  const [isOpen, setOpen] = useState(false);
  return html`<details onToggle=${(event) => setOpen(event.target.open)}><summary>Before and after</summary>
    ${isOpen && of.map((o) => html`<div class="soft">${o.kind} ${o.name}</div><${Diff} before=${textOf(o.before)} after=${textOf(o.after)} />`)}</details>`;
}

function Changes({ e, undo }) {
  const lines = e.changes ? e.changes.split('\n').map((line) => html`<div>${line}</div>`) : [];
  return html`${lines.slice(0, openLines)}
    ${lines.length > openLines && html`<details><summary>More changes</summary>${lines.slice(openLines)}</details>`}
    ${!lines.length && html`<div><code>${deed(e)}</code> <span class="soft">${e.detail}</span></div>`}
    ${e.result !== 'done' && html`<${Badge} tone=${tones[e.result]}>${e.result} ${e.status}<//>`}
    ${e.suppressed > 0 && html` <span class="soft">after ${count(e.suppressed)} ${e.deleted_keys ? 'deletions' : 'refusals'} without an entry</span>`}
    ${e.objects?.length > 0 && html`<${Objects} of=${e.objects} />`}
    ${e.objects?.length > 0 && can('manage') && html`<button class="button small" onClick=${() => undo(e.request_id)}>Undo</button>`}`;
}

export default function Audit() {
  const [search, setSearch] = useChoice('search');
  const [result, setResult] = useChoice('result');
  const [undoing, undo] = useState('');
  const isFiltered = Boolean(search.trim() || result);
  const list = useList('/v1/audit', 'entries', { cursor: 'newest', search: search.trim(), result }, { cursor: 'cursor' });
  const missing = [...(list.data?.unreachable || []), ...(list.data?.lost || []).map((name) => `${name} (removed, or with a new disk)`)];
  const again = html`<button class="button" onClick=${list.reload}><${Icon} name="refresh" />Refresh</button>`;
  return html`<${Page} title="Audit log" hint="Attempts to change configuration, access or membership, newest first." actions=${again}>
    ${missing.length > 0 && html`<${Notice} tone="warn" title="The log is incomplete">${`The entries of ${missing.join(', ')} are missing.`}<//>`}
    <div class="toolbar">
      <${Search} label="Search the audit log" placeholder="Policy, agent, key…" value=${search} search=${setSearch} />
      <${Segments} label="Result" value=${result} choose=${setResult} options=${results} />
    </div>
    <${Card} flush wide="audit">
      <${List} caption="Audit log" of=${list} rowKey=${(e) => `${e.node} ${e.seq}`} columns=${[
        { name: 'When and who', cell: (e) => html`<${Author} e=${e} />` },
        { name: 'What', cell: (e) => html`<${Changes} e=${e} undo=${undo} />` }]}
        empty=${isFiltered ? html`<${Empty} icon="search" title="No entry matches">Try a shorter text, or all results.<//>`
    : html`<${Empty} icon="audit" title="No entries yet">Changes to policies, pools, prices, keys, tenants and members appear here.<//>`} /><//>
    ${undoing && html`<${UndoDialog} request=${undoing} close=${() => undo('')} />`}
  <//>`;
}
