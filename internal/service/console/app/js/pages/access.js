// Tenants with their quotas, and API keys.
import { html, useState } from '../dom.js';
import { can, hold, scoped, session } from '../session.js';
import { useLoad } from '../load.js';
import { all, call, get, path } from '../api.js';
import { Badge, Card, Confirm, Dialog, Empty, Facts, Field, Icon, Loaded, Notice, Page, Search, Table, copy, tell } from '../parts.js';
import { parsed, whole } from '../checks.js';
import { bytes, count, date } from '../format.js';

export default function Access({ query }) {
  const who = session.get().who;
  const [secret, setSecret] = useState(null);
  return html`<${Page} title="Tenants and keys" hint="A key belongs to one tenant and has one role. A scope restricts it to some agents and keys of the store.">
    ${secret && html`<${Secret} of=${secret} close=${() => { setSecret(null); hold(false); }} />`}
    <${Card} title="Your access"><${Facts} of=${[
      ['Role', html`<${Badge} tone="accent">${who.role}<//>`], ['Tenant', html`<code>${who.tenant}</code>`],
      ['Key', who.key ? html`<code>${who.key}</code>` : 'none: no API key exists yet'],
      scoped(who) && ['Scope', html`<${Scope} of=${who} />`],
      ['Permissions', who.rights.join(', ')]]} /><//>
    ${!scoped(who) && html`<${Tenants} />`}
    ${can('issue') && html`<${Keys} who=${who} first=${query.get('search') || ''} show=${setSecret} />`}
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
  const load = useLoad((signal) => get('/v1/tenants?limit=500', { signal }), [], { every: 5000 });
  const [editing, edit] = useState(null);
  const [removing, remove] = useState('');
  const may = can('govern');
  return html`<${Card} flush title="Tenants" actions=${may && html`<button class="button small" onClick=${() => edit({})}><${Icon} name="plus" />Set quotas</button>`}>
    <${Loaded} of=${load}>${(d) => (d.tenants.length ? html`<${Table} caption="Tenants" rows=${d.tenants} rowKey=${(t) => t.tenant} columns=${[
      { name: 'Tenant', cell: (t) => html`<span class="name">${t.tenant}</span>` },
      { name: 'Requests per second', num: true, cell: (t) => limit(t.quota.requests_per_second, count) },
      { name: 'Agents', num: true, hide: true, cell: (t) => used(t.usage.agents, t.quota.agents, count) },
      { name: 'Store', num: true, hide: true, cell: (t) => used(t.usage.kv_bytes, t.quota.kv_bytes, bytes) },
      { name: 'Streams', num: true, hide: true, cell: (t) => html`${count(t.usage.watchers)} <span class="soft">/ ${limit(t.quota.watchers, count)}</span>` },
      { name: 'Rejected by quota', num: true, hide: true, cell: (t) => count(t.usage.refused) },
      may && { name: html`<span class="hidden-visually">Actions</span>`, num: true, cell: (t) => html`<button class="button small" onClick=${() => edit(t)} aria-label=${`Edit ${t.tenant}`}>Edit</button>
        ${t.created_at && html` <button class="button small danger" onClick=${() => remove(t.tenant)} aria-label=${`Remove the quotas of ${t.tenant}`}>Remove</button>`}` },
    ].filter(Boolean)} />` : html`<${Empty} icon="access" title="No other tenants" />`)}<//>
    ${editing && html`<${Quotas} of=${editing} close=${() => edit(null)} done=${() => { edit(null); load.reload(); }} />`}
    ${removing && html`<${Confirm} title=${`Remove the quotas of ${removing}?`} danger verb="Remove quotas" close=${() => remove('')} act=${async () => {
      await call('DELETE', path`/v1/tenants/${removing}`);
      tell(`Quotas of ${removing} removed.`);
      load.reload();
    }}><p>The tenant is then unlimited. Quotas of a tenant with live keys cannot be removed.</p><//>`}<//>`;
}

const limit = (n, say) => (n ? say(n) : html`<span class="soft">unlimited</span>`);
const used = (n, quota, say) => (quota ? html`${say(n)} <span class="soft">/ ${say(quota)}</span>` : html`<span class="soft">unlimited</span>`);

function Quotas({ of, close, done }) {
  const [name, setName] = useState(of.tenant || '');
  const [quota, setQuota] = useState(of.quota || {});
  const [fault, setFault] = useState({});
  const set = (field, text) => setQuota((q) => ({ ...q, [field]: parsed(text) }));
  const wrong = quotas.filter(([f]) => whole(quota[f], { high: Number.MAX_SAFE_INTEGER })).map(([f]) => f);
  const isUnchanged = Boolean(of.tenant) && quotas.every(([f]) => (quota[f] || 0) === (of.quota?.[f] || 0));
  const save = async () => {
    try {
      await call('PUT', path`/v1/tenants/${name}`, { body: { quota } });
      tell(`Quotas of ${name} saved.`);
      done();
    } catch (err) { setFault({ [err.field.replace('quota.', '') || 'all']: err.message, all: err.message }); }
  };
  return html`<${Dialog} title=${of.tenant ? `Quotas of ${of.tenant}` : 'Set quotas'} close=${close} form=${save} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button primary" disabled=${!name || wrong.length > 0 || isUnchanged}>Save</button>`}>
    ${!of.tenant && html`<${Field} label="Tenant">${(a) => html`<input ...${a} type="text" name="tenant" maxlength="128" spellcheck="false" value=${name} onInput=${(e) => setName(e.target.value)} />`}<//>`}
    <div class="fields">${quotas.map(([f, label, help]) => html`<${Field} label=${label} help=${help} fault=${wrong.includes(f) ? 'Enter a whole number, or nothing.' : fault[f]}>${(a) => html`
      <input ...${a} type="text" inputmode="numeric" name=${f} placeholder="unlimited" value=${quota[f] || ''} onInput=${(e) => set(f, e.target.value)} />`}<//>`)}</div>
    ${fault.all && html`<${Notice} tone="bad">${fault.all}<//>`}<//>`;
}

const tones = { live: 'good', expired: 'warn', revoked: 'bad' };

// mostKeys bounds the rows of the table. The search finds all keys.
const mostKeys = 200;

// found returns the keys that have a text in their name, prefix, role, tenant or agents: the live ones first, and then by name.
function found(keys, text) {
  const wanted = text.trim().toLowerCase();
  const has = (k) => [k.name, k.prefix, k.role, k.tenant, ...(k.agents || [])].some((s) => s?.toLowerCase().includes(wanted));
  return keys.filter(has).sort((a, b) => (b.state === 'live') - (a.state === 'live') || (a.name || '').localeCompare(b.name || '') || a.created_at.localeCompare(b.created_at));
}

function Keys({ who, first, show }) {
  const load = useLoad((signal) => all('/v1/keys', 'keys', signal), [], { every: 5000 });
  const [text, search] = useState(first);
  const rows = found(load.data || [], text);
  const [act, setAct] = useState(null);
  const close = () => setAct(null);
  return html`${load.data?.length > 0 && html`<div class="toolbar"><${Search} label="Search keys" placeholder="Name, role or agent…" value=${text} search=${search} /></div>`}
    <${Card} flush title="API keys" hint=${rows.length > mostKeys && `the first ${mostKeys} of ${count(rows.length)}`} actions=${html`<button class="button small primary" onClick=${() => setAct({ verb: 'create' })}><${Icon} name="plus" />New key</button>`}>
    <${Loaded} of=${load}>${(d) => (d.length ? html`<${Table} caption="API keys" rows=${rows.slice(0, mostKeys)} rowKey=${(k) => k.id} columns=${[
      { name: 'Key', cell: (k) => html`<span class="name anywhere">${k.prefix}…</span>${k.name && html`<br /><span class="soft anywhere">${k.name}</span>`} ${k.id === who.key && html`<${Badge} tone="accent">yours<//>`}` },
      { name: 'Role', cell: (k) => (k.lead ? 'lead' : k.role) },
      { name: 'Tenant', hide: true, cell: (k) => html`<span class="name">${k.tenant}</span>` },
      { name: 'Scope', hide: true, cell: (k) => html`<${Scope} of=${k} />` },
      { name: 'State', cell: (k) => html`<${Badge} tone=${tones[k.state]}>${k.state}<//>` },
      { name: 'Created', hide: true, cell: (k) => html`<span class="soft">${date(k.created_at)}</span>` },
      { name: 'Expires', hide: true, cell: (k) => html`<span class="soft">${k.expires_at ? date(k.expires_at) : 'never'}</span>` },
      { name: html`<span class="hidden-visually">Actions</span>`, num: true, cell: (k) => k.state === 'live' && html`<span class="row-actions">
        <button class="button small" aria-label=${`Rotate ${k.prefix}`} onClick=${() => setAct({ verb: 'rotate', k })}>Rotate</button> <button class="button small danger" aria-label=${`Revoke ${k.prefix}`} onClick=${() => setAct({ verb: 'revoke', k })}>Revoke</button></span>` },
    ]} />` : who.key ? html`<${Empty} icon="key" title="No API key is stored">Your key is from a file of this node.<//>` : html`<${Empty} icon="key" title="No API key exists yet">To create the first one, run <code>clawd key link</code> as the user that runs the node, and open the link. From then on, every request needs a key, including this page.<//>`)}<//>
    ${act?.verb === 'create' && html`<${Create} who=${who} first=${!who.key} close=${close} done=${(k) => { close(); show(k); load.reload(); }} />`}
    ${act?.verb === 'rotate' && html`<${Rotate} k=${act.k} own=${act.k.id === who.key} close=${close} done=${(k) => { show(k); load.reload(); }} />`}
    ${act?.verb === 'revoke' && html`<${Confirm} title=${`Revoke ${act.k.prefix}…?`} danger verb="Revoke key" close=${close} act=${async () => {
      await call('DELETE', path`/v1/keys/${act.k.id}`);
      tell('Key revoked.');
      load.reload();
    }}><p>All reachable nodes reject the key within a second. This cannot be undone.</p>${act.k.id === who.key && html`<${Notice} tone="warn">This tab uses the key. You will be signed out.<//>`}<//>`}<//>`;
}

const graces = [['0', 'at once'], ['3600', 'after an hour'], ['86400', 'after a day']];

function Rotate({ k, own, close, done }) {
  const [grace, setGrace] = useState(own ? '3600' : '0');
  const rotate = async () => {
    hold(true); // the old key may be that of this tab
    try {
      done((await call('POST', path`/v1/keys/${k.id}/rotate`, { body: { grace_seconds: Number(grace) } })).data);
    } catch (err) {
      hold(false);
      throw err;
    }
  };
  return html`<${Confirm} title=${`Rotate ${k.prefix}…?`} verb="Rotate key" close=${close} act=${rotate}>
    <${Field} label="The old key ends" help="The new key has the same role, tenant and scope.">${(a) => html`
      <select ...${a} value=${grace} onChange=${(e) => setGrace(e.target.value)}>${graces.map(([v, label]) => html`<option value=${v}>${label}</option>`)}</select>`}<//><//>`;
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

function Create({ who, first, close, done }) {
  const may = first ? ['admin'] : givenBy[who.role] || [];
  const [role, setRole] = useState(may.includes('agent') ? 'agent' : may[0]);
  const [tenant, setTenant] = useState(who.tenant);
  const [name, setName] = useState('');
  const [life, setLife] = useState('0');
  const [agents, setAgents] = useState((who.agents || []).join(', '));
  const [prefix, setPrefix] = useState(who.kv_prefix || '');
  const [budget, setBudget] = useState('');
  const [fault, setFault] = useState('');
  const patterns = agents.split(',').map((p) => p.trim()).filter(Boolean);
  const scope = ofTenant.includes(role) && { agents: patterns.length ? patterns : undefined, kv_prefix: prefix || undefined, budget: budget.trim() || undefined };
  const save = async () => {
    hold(true); // until the user has stored the new key
    try {
      const { data } = await call('POST', '/v1/keys', { body: { role, tenant: tenant || undefined, name: name || undefined, expires_in_seconds: Number(life) || undefined, ...scope } });
      done(data);
    } catch (err) { hold(false); setFault(err.message); }
  };
  return html`<${Dialog} title="New API key" close=${close} form=${save} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button primary">Create key</button>`}>
    ${first && html`<${Notice} tone="warn" title="Every request will need a key">The cluster immediately rejects programs without a key.<//>`}
    <${Field} label="Role" help=${roles[role]}>${(a) => html`<select ...${a} name="role" value=${role} onChange=${(e) => setRole(e.target.value)}>${may.map((r) => html`<option value=${r} selected=${r === role}>${r}</option>`)}</select>`}<//>
    <div class="fields">
      <${Field} label="Tenant">${(a) => html`<input ...${a} type="text" name="tenant" spellcheck="false" readonly=${who.role !== 'admin'} value=${tenant} onInput=${(e) => setTenant(e.target.value)} />`}<//>
      <${Field} label="Name" help="A description.">${(a) => html`<input ...${a} type="text" name="name" maxlength="128" value=${name} onInput=${(e) => setName(e.target.value)} />`}<//>
      <${Field} label="Expires">${(a) => html`<select ...${a} name="expires" value=${life} onChange=${(e) => setLife(e.target.value)}>${lifetimes.map(([v, label]) => html`<option value=${v} selected=${v === life}>${label}</option>`)}</select>`}<//>
    </div>
    ${scope && html`<div class="fields">
      <${Field} label="Agents" help="Names or patterns such as bot*, separated by commas.">${(a) => html`<input ...${a} type="text" name="agents" spellcheck="false" required=${role === 'agent'} value=${agents} onInput=${(e) => setAgents(e.target.value)} />`}<//>
      <${Field} label="Prefix in the store" help="A key with agents or a prefix reaches nothing else.">${(a) => html`<input ...${a} type="text" name="kv_prefix" spellcheck="false" value=${prefix} onInput=${(e) => setPrefix(e.target.value)} />`}<//>
      ${!scoped(who) && html`<${Field} label="Budget" help="Shared by the agents, such as 5/day or tokens=2000000/month.">${(a) => html`<input ...${a} type="text" name="budget" spellcheck="false" value=${budget} onInput=${(e) => setBudget(e.target.value)} />`}<//>`}
    </div>`}
    ${fault && html`<${Notice} tone="bad">${fault}<//>`}<//>`;
}

// Secret shows a new key. The page does not keep it.
const Secret = ({ of, close }) => html`<${Dialog} title="New API key" close=${close} footer=${html`<button class="button primary" onClick=${close}>Close</button>`}>
  <${Notice} tone="warn" title="This key is shown only once">Store it now, for example in <code>CLAWD_API_KEY</code>.<//>
  <div class="secret"><code data-secret>${of.key}</code><button class="button" onClick=${() => copy(of.key)}><${Icon} name="copy" />Copy</button></div>
  <${Facts} of=${[['Role', of.role], ['Tenant', of.tenant], scoped(of) && ['Scope', html`<${Scope} of=${of} />`], of.policy && ['Budget', html`in the policy <code>${of.policy}</code>`], of.name && ['Name', of.name], ['Expires', of.expires_at ? date(of.expires_at) : 'never']]} /><//>`;
