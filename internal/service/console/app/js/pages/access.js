// Tenants with their quotas, and API keys.
import { html, useState } from '../dom.js';
import { can, scoped, session } from '../session.js';
import { useLoad } from '../load.js';
import { all, find, path } from '../api.js';
import { Badge, Card, Empty, Facts, Icon, Loaded, Notice, Page, Search, Select, Text, tell } from '../parts.js';
import { useChoice } from '../place.js';
import { showSecret } from '../secret.js';
import { Form } from '../submit.js';
import { List, Table, actions, useList } from '../table.js';
import { checkName, parsed, whole } from '../checks.js';
import { bytes, count, date } from '../format.js';

export default function Access() {
  const who = session.get().who;
  return html`<${Page} title="Tenants and keys" hint="A key belongs to one tenant and has one role. A scope restricts it to some agents and keys of the store.">
    <${Card} title="Your access"><${Facts} of=${[
      ['Role', html`<${Badge} tone="accent">${who.role}<//>`], ['Tenant', html`<code>${who.tenant}</code>`],
      ['Key', who.key ? html`<code>${who.key}</code>` : 'none: no API key exists yet'],
      scoped(who) && ['Scope', html`<${Scope} of=${who} />`],
      ['Permissions', who.rights.join(', ')]]} /><//>
    ${!scoped(who) && html`<${Tenants} />`}
    ${can('issue') && html`<${Keys} who=${who} />`}
  <//>`;
}

const Scope = ({ of }) => (scoped(of)
  ? html`${of.agents && html`agents <code>${of.agents.join(' ')}</code>`} ${of.kv_prefix && html`store <code>${of.kv_prefix}</code>`}`
  : html`<span class="soft">whole tenant</span>`);

const quotas = [
  ['requests_per_second', 'Requests per second', 'For the cluster; each node admits an equal share.', count],
  ['agents', 'Agents', 'Used within the last day.', count],
  ['kv_bytes', 'Bytes in the store', 'Keys and values.', bytes],
  ['watchers', 'Change streams', 'Open streams per node.', count],
  ['merge_share', 'Changes per second', 'Buckets and keys, per node.', count],
];

function Tenants() {
  const list = useList('/v1/tenants', 'tenants', {}, { every: 5000 });
  const [editing, edit] = useState(null);
  const [removing, remove] = useState(null);
  const may = can('govern');
  return html`<${Card} flush title="Tenants" actions=${may && html`<button class="button small" onClick=${() => edit({})}><${Icon} name="plus" />Set quotas</button>`}>
    <${List} caption="Tenants" of=${list} rowKey=${(t) => t.tenant} columns=${[
      { name: 'Tenant', cell: (t) => html`<span class="name">${t.tenant}</span>` },
      { name: 'Requests per second', num: true, cell: (t) => limit(t.quota.requests_per_second, count) },
      { name: 'Agents', num: true, hide: true, cell: (t) => used(t.usage.agents, t.quota.agents, count) },
      { name: 'Store', num: true, hide: true, cell: (t) => used(t.usage.kv_bytes, t.quota.kv_bytes, bytes) },
      { name: 'Streams', num: true, hide: true, cell: (t) => html`${count(t.usage.watchers)} <span class="soft">/ ${limit(t.quota.watchers, count)}</span>` },
      { name: 'Rejected by quota', num: true, hide: true, cell: (t) => count(t.usage.refused) },
      may && actions((t) => html`<button class="button small" onClick=${() => edit(t)} aria-label=${`Edit ${t.tenant}`}>Edit</button>
        ${t.created_at && html` <button class="button small danger" onClick=${() => remove(t)} aria-label=${`Remove the quotas of ${t.tenant}`}>Remove</button>`}`),
    ]} empty=${html`<${Empty} icon="access" title="No other tenants" />`} />
    ${editing && html`<${Quotas} of=${editing} close=${() => edit(null)} />`}
    ${removing && html`<${Form} id="remove-quotas" title=${`Remove the quotas of ${removing.tenant}?`} danger verb="Remove quotas" close=${() => remove(null)}
      subject=${subjectOf(removing.tenant, removing.quota)} act=${async (send) => {
      await send('DELETE', path`/v1/tenants/${removing.tenant}`);
      tell(`Quotas of ${removing.tenant} removed.`);
    }}><p>The tenant is then unlimited. Quotas of a tenant with live keys cannot be removed.</p><//>`}<//>`;
}

const limit = (n, say) => (n ? say(n) : html`<span class="soft">unlimited</span>`);
const used = (n, quota, say) => (quota ? html`${say(n)} <span class="soft">/ ${say(quota)}</span>` : html`<span class="soft">unlimited</span>`);

const subjectOf = (name, value) => ({
  value, fields: quotas.map(([field, label]) => ({ name: field, label })), read: async () => ({ value: (await find('/v1/tenants', 'tenants', 'tenant', name))?.quota || {} }),
});

function Quotas({ of, close }) {
  const [name, setName] = useState(of.tenant || '');
  const [typed, setTyped] = useState({});
  const quota = { ...of.quota, ...Object.fromEntries(Object.entries(typed).map(([f, text]) => [f, parsed(text) || undefined])) };
  const faultOf = (f) => whole(quota[f], { high: Number.MAX_SAFE_INTEGER }) && 'Enter a whole number, or nothing.';
  const isUnchanged = Boolean(of.tenant) && quotas.every(([f]) => (quota[f] || 0) === (of.quota?.[f] || 0));
  const act = (send) => send('PUT', path`/v1/tenants/${name}`, { body: { quota } }).then(() => tell(`Quotas of ${name} saved.`));
  return html`<${Form} id="quotas" title=${of.tenant ? `Quotas of ${of.tenant}` : 'Set quotas'} verb="Save" act=${act} close=${close}
      ready=${Boolean(name) && !checkName(name) && !quotas.some(([f]) => faultOf(f)) && !isUnchanged} subject=${{ ...subjectOf(name, of.quota || {}), mine: quota }}>
    ${!of.tenant && html`<${Text} label="Tenant" fault=${checkName(name)} maxlength="128" value=${name} set=${setName} />`}
    <div class="fields">${quotas.map(([f, label, help]) => html`<${Text} label=${label} help=${help} fault=${faultOf(f)} inputmode="numeric" placeholder="unlimited"
      value=${typed[f] ?? (quota[f] || '')} set=${(text) => setTyped({ ...typed, [f]: text })} />`)}</div><//>`;
}

const tones = { live: 'good', expired: 'warn', revoked: 'bad' };

// found returns the keys that have a text in their name, prefix, role, tenant or agents: the live ones first, and then by name.
function found(keys, text) {
  const wanted = text.trim().toLowerCase();
  const has = (k) => [k.name, k.prefix, k.role, k.tenant, ...(k.agents || [])].some((s) => s?.toLowerCase().includes(wanted));
  return keys.filter(has).sort((a, b) => (b.state === 'live') - (a.state === 'live') || (a.name || '').localeCompare(b.name || '') || a.created_at.localeCompare(b.created_at));
}

function Keys({ who }) {
  const load = useLoad((signal) => all('/v1/keys', 'keys', signal), [], { every: 5000 });
  const [text, search] = useChoice('search');
  const rows = found(load.data || [], text);
  const [act, setAct] = useState(null);
  const close = () => setAct(null);
  return html`${load.data?.length > 0 && html`<div class="toolbar"><${Search} label="Search keys" placeholder="Name, role or agent…" value=${text} search=${search} /></div>`}
    <${Card} flush title="API keys" actions=${html`<button class="button small primary" onClick=${() => setAct({ verb: 'create' })}><${Icon} name="plus" />New key</button>`}>
    <${Loaded} of=${load}>${(d) => (d.length ? html`<${Table} caption="API keys" order=${text} rows=${rows} rowKey=${(k) => k.id} columns=${[
      { name: 'Key', cell: (k) => html`<span class="name anywhere">${k.prefix}…</span>${k.name && html`<br /><span class="soft anywhere">${k.name}</span>`} ${k.id === who.key && html`<${Badge} tone="accent">yours<//>`}` },
      { name: 'Role', cell: (k) => (k.lead ? 'lead' : k.role) },
      { name: 'Tenant', hide: true, cell: (k) => html`<span class="name">${k.tenant}</span>` },
      { name: 'Scope', hide: true, cell: (k) => html`<${Scope} of=${k} />` },
      { name: 'State', cell: (k) => html`<${Badge} tone=${tones[k.state]}>${k.state}<//>` },
      { name: 'Created', hide: true, cell: (k) => html`<span class="soft">${date(k.created_at)}</span>` },
      { name: 'Expires', hide: true, cell: (k) => html`<span class="soft">${k.expires_at ? date(k.expires_at) : 'never'}</span>` },
      actions((k) => k.state === 'live' && html`<span class="row-actions">
        <button class="button small" aria-label=${`Rotate ${k.prefix}`} onClick=${() => setAct({ verb: 'rotate', k })}>Rotate</button> <button class="button small danger" aria-label=${`Revoke ${k.prefix}`} onClick=${() => setAct({ verb: 'revoke', k })}>Revoke</button></span>`),
    ]} />` : who.key ? html`<${Empty} icon="key" title="No API key is stored">Your key is from a file of this node.<//>` : html`<${Empty} icon="key" title="No API key exists yet">To create the first one, run <code>clawd key link</code> as the user that runs the node, and open the link. From then on, every request needs a key, including this page.<//>`)}<//>
    ${act?.verb === 'create' && html`<${Create} who=${who} first=${!who.key} close=${close} />`}
    ${act?.verb === 'rotate' && html`<${Rotate} k=${act.k} own=${act.k.id === who.key} close=${close} />`}
    ${act?.verb === 'revoke' && html`<${Form} id="revoke-key" title=${`Revoke ${act.k.prefix}…?`} danger verb="Revoke key" close=${close} act=${async (send) => {
      await send('DELETE', path`/v1/keys/${act.k.id}`);
      tell('Key revoked.');
    }}><p>All reachable nodes reject the key within a second. This cannot be undone.</p>${act.k.id === who.key && html`<${Notice} tone="warn">This tab uses the key. You will be signed out.<//>`}<//>`}<//>`;
}

const graces = [['0', 'at once'], ['3600', 'after an hour'], ['86400', 'after a day']];

const show = ({ data: k }) => showSecret({ key: k.key, content: html`<${Facts} of=${[
  ['Role', k.role], ['Tenant', k.tenant], scoped(k) && ['Scope', html`<${Scope} of=${k} />`], k.policy && ['Budget', html`in the policy <code>${k.policy}</code>`],
  k.name && ['Name', k.name], ['Expires', k.expires_at ? date(k.expires_at) : 'never']]} />` });

function Rotate({ k, own, close }) {
  const [grace, setGrace] = useState(own ? '3600' : '0');
  const act = (send) => send('POST', path`/v1/keys/${k.id}/rotate`, { body: { grace_seconds: Number(grace) } });
  return html`<${Form} id="rotate-key" title=${`Rotate ${k.prefix}…?`} verb="Rotate key" act=${act} done=${show} close=${close}>
    <${Select} label="The old key ends" help="The new key has the same role, tenant and scope." value=${grace} set=${setGrace} options=${graces} /><//>`;
}

const roles = {
  admin: 'everything, including all keys and tenants',
  operator: 'operate the cluster; everything in its own tenant except keys',
  'tenant-admin': 'everything in its tenant, including keys',
  consumer: 'consume and refund tokens, report feedback, use the store',
  agent: 'spend and read its own state; no refunds, no limits of its own',
  'read-only': 'read data of its tenant, list members',
  metrics: 'read metrics',
};
const ofTenant = ['tenant-admin', 'consumer', 'agent', 'read-only'];
const givenBy = { admin: Object.keys(roles), 'tenant-admin': ofTenant };
const lifetimes = [['0', 'never'], ['86400', 'after a day'], ['2592000', 'after 30 days'], ['7776000', 'after 90 days'], ['31536000', 'after a year']];

function Create({ who, first, close }) {
  const may = first ? ['admin'] : givenBy[who.role] || [];
  const [role, setRole] = useState(may.includes('agent') ? 'agent' : may[0]);
  const [tenant, setTenant] = useState(who.tenant);
  const [name, setName] = useState('');
  const [life, setLife] = useState('0');
  const [agents, setAgents] = useState((who.agents || []).join(', '));
  const [prefix, setPrefix] = useState(who.kv_prefix || '');
  const [budget, setBudget] = useState('');
  const patterns = agents.split(',').map((p) => p.trim()).filter(Boolean);
  const scope = ofTenant.includes(role) && { agents: patterns.length ? patterns : undefined, kv_prefix: prefix || undefined, budget: budget.trim() || undefined };
  const act = (send) => send('POST', '/v1/keys', { body: { role, tenant: tenant || undefined, name: name || undefined, expires_in_seconds: Number(life) || undefined, ...scope } });
  return html`<${Form} id="create-key" title="New API key" verb="Create key" act=${act} done=${show} close=${close}>
    ${first && html`<${Notice} tone="warn" title="Every request will need a key">The cluster immediately rejects programs without a key.<//>`}
    <${Select} label="Role" help=${roles[role]} value=${role} set=${setRole} options=${may} />
    <div class="fields">
      <${Text} label="Tenant" readonly=${who.role !== 'admin'} value=${tenant} set=${setTenant} />
      <${Text} label="Name" help="A description." maxlength="128" value=${name} set=${setName} />
      <${Select} label="Expires" value=${life} set=${setLife} options=${lifetimes} />
    </div>
    ${scope && html`<div class="fields">
      <${Text} label="Agents" help="Names or patterns such as bot*, separated by commas." required=${role === 'agent'} value=${agents} set=${setAgents} />
      <${Text} label="Prefix in the store" help="A key with agents or a prefix reaches nothing else." value=${prefix} set=${setPrefix} />
      ${!scoped(who) && html`<${Text} label="Budget" help="Shared by the agents, such as 5/day or tokens=2000000/month." value=${budget} set=${setBudget} />`}
    </div>`}<//>`;
}
