// Statements of agents, conflicting usage events, and prices.
import { html, useEffect, useState } from '../dom.js';
import { useLoad } from '../load.js';
import { get, path, query } from '../api.js';
import { Badge, Card, Empty, Field, Icon, Loaded, Notice, Page, Table, Tile, Tiles } from '../parts.js';
import { csv, download } from '../csv.js';
import { Corrections, CorrectPrice, VoidEvent } from '../corrections.js';
import { can } from '../session.js';
import { count, date, money } from '../format.js';

const day = (d) => d.toISOString().slice(0, 10);
const firstOfMonth = () => { const d = new Date(); return day(new Date(Date.UTC(d.getUTCFullYear(), d.getUTCMonth(), 1))); };
const todayIn = (zone) => new Date().toLocaleDateString('sv', { timeZone: zone || 'UTC' }); // Swedish dates are those of ISO 8601
const groups = [['', 'Day and model'], ['day', 'Day'], ['model', 'Model'], ['session', 'Session'], ['tag', 'Tag']];

export default function Usage({ rest }) {
  const [agent, setAgent] = useState(rest.join('/'));
  const [from, setFrom] = useState(firstOfMonth());
  const [to, setTo] = useState(day(new Date()));
  const [group, setGroup] = useState('');
  const [zone, setZone] = useState('');
  const chooseZone = (next) => { if (to === todayIn(zone)) setTo(todayIn(next)); setZone(next); };
  return html`<${Page} title="Usage and money" hint="Usage of models by agent, and its cost.">
    <${Card} title="Statement"><div class="fields">
      <${Who} agent=${agent} choose=${setAgent} />
      <${Field} label="From">${(a) => html`<input ...${a} type="date" value=${from} max=${to} onChange=${(e) => setFrom(e.target.value)} />`}<//>
      <${Field} label="To">${(a) => html`<input ...${a} type="date" value=${to} min=${from} onChange=${(e) => setTo(e.target.value)} />`}<//>
      <${Field} label="Group by">${(a) => html`<select ...${a} value=${group} onChange=${(e) => setGroup(e.target.value)}>
        ${groups.map(([value, name]) => html`<option value=${value}>${name}</option>`)}</select>`}<//>
      <${Field} label="Time zone">${(a) => html`<select ...${a} value=${zone} onChange=${(e) => chooseZone(e.target.value)}>
        <option value="">UTC</option>${Intl.supportedValuesOf('timeZone').map((z) => html`<option value=${z}>${z}</option>`)}</select>`}<//>
    </div><//>
    ${agent ? html`<${Statement} agent=${agent} from=${from} to=${to} group=${group} zone=${zone} />`
      : html`<section class="card"><${Empty} icon="usage" title="No agent selected">Select an agent above. Programs report usage with <code>POST /v1/usage</code>.<//></section>`}
    <${Conflicts} />
    <${Prices} />
  <//>`;
}

// conflicts loads all pages: a page can be empty although others follow.
async function conflicts(signal) {
  const found = [];
  for (let after = '', n = 0; n < 50 && found.length < 200; n++) {
    const d = await get(`/v1/usage/conflicts${query({ after, limit: 1000 })}`, { signal });
    found.push(...d.conflicts);
    if (!d.next) return { found, more: false };
    after = d.next;
  }
  return { found, more: true };
}

const said = (c) => [`${count(c.input_tokens || 0)} in`, `${count(c.output_tokens || 0)} out`, c.requests > 1 && `${count(c.requests)} requests`].filter(Boolean).join(', ');

// Conflicts are events that two partitioned nodes accepted with different contents.
function Conflicts() {
  const load = useLoad(conflicts, [], { every: 60000 });
  const { found = [], more } = load.data || {};
  if (!found.length) return null;
  const rows = found.flatMap((e) => e.claims.map((c, i) => ({ ...c, event: e.event, first: i === 0 })));
  return html`<${Card} flush title="Conflicts" hint="events that two nodes accepted with different contents; one of them is billed">
    <${Table} caption="Conflicting usage events" rows=${rows} rowKey=${(c) => `${c.event} ${c.node} ${c.accepted_at}`} columns=${[
      { name: 'Event', cell: (c) => (c.first ? html`<code title="The beginning of its id's SHA-256">${c.event}</code>` : '') },
      { name: 'Node', cell: (c) => html`<strong>${c.node}</strong>` },
      { name: 'Agent', cell: (c) => html`<span class="name">${c.agent}</span>` },
      { name: 'Model', hide: true, cell: (c) => html`<span class="name">${c.model}</span>` },
      { name: 'Contents', cell: said },
      { name: 'Accepted', hide: true, cell: (c) => date(c.accepted_at) },
      { name: 'Billed', cell: (c) => (c.billed ? html`<${Badge} tone="good">billed<//>` : html`<${Badge}>not billed<//>`) }]} />
    ${more && html`<p class="status-line">There are more conflicts.</p>`}<//>`;
}

// Who selects an agent by the prefix of its name.
function Who({ agent, choose }) {
  const [text, set] = useState(agent);
  const found = useLoad((signal) => get(`/v1/agents${query({ prefix: text, limit: 20 })}`, { signal }), [text]);
  const names = found.data?.agents.map((a) => a.agent) || [];
  useEffect(() => { if (names.includes(text)) choose(text); }, [names.join('\n')]);
  return html`<${Field} label="Agent" help="Enter a name or a prefix.">${(a) => html`
    <input ...${a} type="search" data-search list="agents-known" spellcheck="false" value=${text} onInput=${(e) => set(e.target.value)} onChange=${(e) => choose(e.target.value.trim())} />
    <datalist id="agents-known">${names.map((n) => html`<option value=${n}></option>`)}</datalist>`}<//>`;
}

const usualColumns = ['day', 'model', 'requests', 'input_tokens', 'cached_input_tokens', 'output_tokens', 'reasoning_tokens', 'amount'];

function Statement({ agent, from, to, group, zone }) {
  const label = { session: 'Session', tag: 'Tag' }[group];
  const columns = label ? [...usualColumns, group] : usualColumns;
  const [voiding, setVoiding] = useState(false);
  const load = useLoad((signal) => get(path`/v1/agents/${agent}/usage` + query({ from, to, zone, group_by: group }), { signal }), [agent, from, to, group, zone], { every: 10000 });
  const save = (s) => download(`usage-${agent.replace(/[^\w.-]+/g, '_')}-${s.from}-${s.to}.csv`,
    csv(['agent', 'currency', ...columns], s.items.map((i) => [agent, s.currency, ...columns.map((c) => i[c])])));
  return html`<${Loaded} of=${load} lines=${5}>${(s) => html`
    <${Tiles}>
      <${Tile} name="Total" value=${money(s.total)} unit=${s.currency} note=${`${s.from} to ${s.to}`} />
      <${Tile} name="Requests" value=${count(sum(s, 'requests'))} />
      <${Tile} name="Input tokens" value=${count(sum(s, 'input_tokens'))} note=${`${count(sum(s, 'cached_input_tokens'))} of them cached`} />
      <${Tile} name="Output tokens" value=${count(sum(s, 'output_tokens'))} note=${`${count(sum(s, 'reasoning_tokens'))} of them reasoning`} />
    <//>
    ${s.approximate && html`<${Notice} tone="warn" title="Missing details">Some usage counts on its UTC day, without session and tag.<//>`}
    ${s.unpriced && html`<${Notice} tone="warn" title="Missing prices">Some models have no price. Their usage is priced when a price exists.<//>`}
    <${Card} flush title="Lines" actions=${html`${can('manage') && html`<button class="button small" onClick=${() => setVoiding(true)}>Void an event</button>`}
      <button class="button small" disabled=${!s.items.length} onClick=${() => save(s)}><${Icon} name="download" />Download CSV</button>`}>
      ${s.items.length ? html`<${Table} caption="Statement" rows=${s.items} rowKey=${(i) => `${i.day} ${i.model} ${i.session} ${i.tag}`} columns=${[
        label && { name: label, cell: (i) => html`<span class="name">${i[group] || '–'}</span>` },
        !label && group !== 'model' && { name: 'Day', cell: (i) => i.day },
        !label && group !== 'day' && { name: 'Model', cell: (i) => html`<span class="name">${i.model}</span>` },
        { name: 'Requests', num: true, hide: true, cell: (i) => count(i.requests || i.images || i.seconds || i.characters || i.searches || 0) },
        { name: 'Input', num: true, cell: (i) => count(i.input_tokens) },
        { name: 'Cached', num: true, hide: true, cell: (i) => count(i.cached_input_tokens || 0) },
        { name: 'Output', num: true, cell: (i) => count(i.output_tokens) },
        { name: 'Reasoning', num: true, hide: true, cell: (i) => count(i.reasoning_tokens || 0) },
        { name: 'Amount', num: true, cell: (i) => money(i.amount) }].filter(Boolean)} />`
      : html`<${Empty} icon="usage" title="No usage in this period" />`}<//>
    <${Corrections} of=${s.corrections} />
    ${voiding && html`<${VoidEvent} close=${() => setVoiding(false)} done=${load.reload} />`}`}<//>`;
}

const sum = (s, field) => s.items.reduce((total, i) => total + (i[field] || 0), 0);

function Prices() {
  const [wrong, setWrong] = useState(null);
  const load = useLoad((signal) => get('/v1/prices?limit=200', { signal }), [], { every: 15000 });
  const now = Date.now();
  return html`<${Card} flush title="Prices" hint="per million tokens, or per request">
    <${Loaded} of=${load}>${(d) => (d.prices.length ? html`<${Table} caption="Prices" rows=${d.prices} rowKey=${(p) => p.model + p.effective_from} columns=${[
      { name: 'Model', cell: (p) => html`<span class="name">${p.model}</span>` },
      { name: 'Input', num: true, cell: (p) => (p.tiers?.input ? 'tiers' : money(p.input_per_million)) },
      { name: 'Cached', num: true, hide: true, cell: (p) => (p.tiers?.cached_input ? 'tiers' : money(p.cached_input_per_million)) },
      { name: 'Output', num: true, cell: (p) => (p.tiers?.output ? 'tiers' : money(p.output_per_million)) },
      { name: 'Request', num: true, hide: true, cell: (p) => (p.tiers?.requests ? 'tiers' : money(p.per_request)) },
      { name: 'Currency', cell: (p) => p.currency },
      { name: 'Effective from', cell: (p) => html`${date(p.effective_from)} ${Date.parse(p.effective_from) > now && html`<${Badge} tone="accent">future<//>`} ${p.corrections && html`<${Badge}>corrected<//>`}` },
      can('manage') && { name: 'Correction', cell: (p) => Date.parse(p.effective_from) <= now && html`<button class="button small" onClick=${() => setWrong(p)}>Correct</button>` }].filter(Boolean)} />`
      : html`<${Empty} icon="usage" title="No prices yet">Usage is recorded and priced when a price exists:<pre class="snippet">clawd price set 'gpt-4*' --input-per-million 2.50 --output-per-million 10</pre><//>`)}<//>
    ${wrong && html`<${CorrectPrice} price=${wrong} close=${() => setWrong(null)} done=${load.reload} />`}<//>`;
}
