// Statements of the tenant and its agents, conflicting usage events, and prices.
import { html, useEffect, useState } from '../dom.js';
import { useLoad } from '../load.js';
import { get, query } from '../api.js';
import { Badge, Card, Empty, Field, Loaded, Notice, Page, Search, Select, Tile, Tiles } from '../parts.js';
import { useChoice } from '../place.js';
import { List, Table, useList } from '../table.js';
import { Corrections, CorrectPrice, VoidEvent } from '../corrections.js';
import { can } from '../session.js';
import { count, date, decimal, nanos, placesOf, price } from '../format.js';
import { DownloadCSV, Total, amountOf, countOf, dimensionNames, statementPath, todayIn } from '../spending.js';

export default function Usage({ rest }) {
  const [agent, setAgent] = useChoice('agent', rest.join('/'));
  const [zone, setZone] = useChoice('zone');
  const [from, setFrom] = useChoice('from', `${todayIn(zone).slice(0, 8)}01`);
  const [to, setTo] = useChoice('to', todayIn(zone));
  const [chosen, setFirst] = useChoice('by', rest.length ? 'day' : '');
  const [then, setSecond] = useChoice('then', rest.length ? 'model' : '');
  const [team, setTeam] = useChoice('team');
  const [provider, setProvider] = useChoice('provider');
  const filter = { team, provider };
  const filtered = Object.entries(filter).filter(([, name]) => name).map(([what, name]) => `the ${what} ${name}`).join(' and ');
  const offered = Object.keys(dimensionNames).filter((d) => !agent || (d !== 'agent' && d !== 'parent'));
  const first = offered.includes(chosen) ? chosen : agent ? 'model' : 'agent';
  const second = offered.includes(then) && then !== first ? then : '';
  const options = (list) => list.map((d) => [d, dimensionNames[d]]);
  return html`<${Page} title="Statements and prices" hint="The usage of all agents or of one, line by line.">
    <${Card} title="Statement"><div class="fields">
      <${Who} agent=${agent} choose=${setAgent} />
      <${Field} label="From">${(a) => html`<input ...${a} type="date" value=${from} max=${to} onChange=${(e) => setFrom(e.target.value)} />`}<//>
      <${Field} label="To">${(a) => html`<input ...${a} type="date" value=${to} min=${from} onChange=${(e) => setTo(e.target.value)} />`}<//>
      <${Select} label="Time zone" value=${zone} set=${setZone} options=${[['', 'UTC'], ...Intl.supportedValuesOf('timeZone')]} />
      <${Select} label="Group by" value=${first} set=${setFirst} options=${options(offered)} />
      <${Select} label="Then by" value=${second} set=${setSecond} options=${[['', 'Nothing'], ...options(offered.filter((d) => d !== first))]} />
    </div><//>
    ${filtered && html`<${Notice} action=${html`<button class="button small" onClick=${() => { setTeam(''); setProvider(''); }}>Show all</button>`}>Only the usage of ${filtered}.<//>`}
    <${Statement} key=${filtered} filter=${filter} agent=${agent} from=${from} to=${to} by=${[first, second].filter(Boolean)} zone=${zone} />
    <${Conflicts} />
    <${Prices} />
  <//>`;
}

const said = (c) => [`${count(c.input_tokens || 0)} in`, `${count(c.output_tokens || 0)} out`, c.requests > 1 && `${count(c.requests)} requests`].filter(Boolean).join(', ');

// Conflicts are events that two partitioned nodes accepted with different contents.
function Conflicts() {
  const list = useList('/v1/usage/conflicts', 'conflicts', { limit: 1000 }, { every: 60000, scans: true });
  if (!list.rows.length && !list.pager.back) return null;
  const rows = list.rows.flatMap((e) => e.claims.map((c, i) => ({ ...c, event: e.event, first: i === 0 })));
  return html`<${Card} flush title="Conflicts" hint="events that two nodes accepted with different contents; one of them is billed">
    <${Table} caption="Conflicting usage events" rows=${rows} pager=${list.pager} rowKey=${(c) => `${c.event} ${c.node} ${c.accepted_at}`} columns=${[
      { name: 'Event', cell: (c) => (c.first ? html`<code title="The beginning of its id's SHA-256">${c.event}</code>` : '') },
      { name: 'Node', cell: (c) => html`<strong>${c.node}</strong>` },
      { name: 'Agent', cell: (c) => html`<span class="name breaks">${c.agent}</span>` },
      { name: 'Model', hide: true, cell: (c) => html`<span class="name">${c.model}</span>` },
      { name: 'Contents', cell: said },
      { name: 'Accepted', hide: true, cell: (c) => date(c.accepted_at) },
      { name: 'Billed', cell: (c) => (c.billed ? html`<${Badge} tone="good">billed<//>` : html`<${Badge}>not billed<//>`) }]} /><//>`;
}

// Who selects an agent by the prefix of its name.
function Who({ agent, choose }) {
  const [text, set] = useState(agent);
  useEffect(() => set(agent), [agent]);
  const found = useLoad((signal) => get(`/v1/agents${query({ prefix: text, limit: 20 })}`, { signal }), [text]);
  const names = found.data?.agents.map((a) => a.agent) || [];
  useEffect(() => { if (names.includes(text)) choose(text); }, [names.join('\n')]);
  return html`<${Field} label="Agent" help="Leave it empty for all agents.">${(a) => html`
    <input ...${a} type="search" data-search list="agents-known" spellcheck="false" value=${text} onInput=${(e) => set(e.target.value)} onChange=${(e) => choose(e.target.value.trim())} />
    <datalist id="agents-known">${names.map((n) => html`<option value=${n}></option>`)}</datalist>`}<//>`;
}

// The page reads a bounded number of lines. The field Agent finds the others.
const readLines = 20000;

// statement adds up the pages of a statement. Only one by agent has several, each with a total of its own.
async function statement(address, values, signal) {
  const s = await get(address + query(values), { signal });
  while (s.next && s.items.length < readLines) {
    const page = await get(address + query({ ...values, after: s.next }), { signal });
    Object.assign(s, { items: s.items.concat(page.items), next: page.next, total: decimal(nanos(s.total) + nanos(page.total)),
      unpriced: s.unpriced || page.unpriced, approximate: s.approximate || page.approximate });
  }
  return s;
}

// ordered sorts the lines by day if that is the first dimension, and otherwise puts the highest amounts first.
const ordered = (items, by) => items.toSorted((a, b) => (by[0] === 'day' || by.length > 1 ? (a[by[0]] || '').localeCompare(b[by[0]] || '') : 0)
  || (by[1] === 'day' ? 0 : Number(b.amount || 0) - Number(a.amount || 0)));

function Statement({ agent, filter, from, to, by, zone }) {
  const [voiding, setVoiding] = useState(false);
  const load = useLoad((signal) => statement(statementPath(agent), { from, to, zone, ...filter, group_by: by.join(',') }, signal),
    [agent, from, to, by.join(), zone], { every: agent ? 10000 : 60000 });
  const places = placesOf(load.data?.items.map((i) => i.amount) || []);
  return html`<${Loaded} of=${load} lines=${5}>${(s) => html`
    <${Tiles}>
      <${Total} name="Total" total=${s.total} currency=${s.currency} lacks=${s.unpriced || Boolean(s.next)} note=${`${s.from} to ${s.to}`} />
      <${Tile} name="Requests" value=${count(sum(s, 'requests'))} />
      <${Tile} name="Input tokens" value=${count(sum(s, 'input_tokens'))} note=${`${count(sum(s, 'cached_input_tokens'))} of them cached`} />
      <${Tile} name="Output tokens" value=${count(sum(s, 'output_tokens'))} note=${`${count(sum(s, 'reasoning_tokens'))} of them reasoning`} />
    <//>
    ${s.next && html`<${Notice} tone="warn" title="The totals lack some agents">They end with <code>${s.next}</code>. The CSV file and the spending page have all agents.<//>`}
    ${s.approximate && html`<${Notice} tone="warn" title="Missing details">Some usage counts on its UTC day, without session and tag.<//>`}
    ${s.unpriced && html`<${Notice} tone="warn" title="The total lacks usage that has no price">Group by model to see which. <code>clawd price include</code> or <code>clawd price set --from</code> prices past usage.<//>`}
    <${Card} flush title="Lines" actions=${html`${can('manage') && html`<button class="button small" onClick=${() => setVoiding(true)}>Void an event</button>`}
      <${DownloadCSV} small agent=${agent} by=${by} from=${from} to=${to} zone=${zone} ...${filter} />`}>
      ${s.items.length ? html`<${Table} caption="Statement" rows=${ordered(s.items, by)} rowKey=${(i) => JSON.stringify(by.map((d) => i[d]))} columns=${[
        ...by.map((d) => ({ name: dimensionNames[d], cell: (i) => html`<span class="name breaks">${i[d] || '–'}</span>` })),
        { name: 'Requests', num: true, hide: true, cell: countOf },
        { name: 'Input', num: true, hide: by.length > 1, cell: (i) => count(i.input_tokens) },
        { name: 'Cached', num: true, hide: true, cell: (i) => count(i.cached_input_tokens || 0) },
        { name: 'Output', num: true, hide: by.length > 1, cell: (i) => count(i.output_tokens) },
        { name: 'Reasoning', num: true, hide: true, cell: (i) => count(i.reasoning_tokens || 0) },
        { name: 'Amount', num: true, cell: (i) => amountOf(i, s.currency, places) }]} />`
      : html`<${Empty} icon="usage" title="No usage in this period" />`}<//>
    <${Corrections} of=${s.corrections} currency=${s.currency} />
    ${voiding && html`<${VoidEvent} close=${() => setVoiding(false)} />`}`}<//>`;
}

const sum = (s, field) => s.items.reduce((total, i) => total + (i[field] || 0), 0);

function Prices() {
  const [wrong, setWrong] = useState(null);
  const [prefix, setPrefix] = useChoice('model');
  const list = useList('/v1/prices', 'prices', { prefix }, { every: 15000 });
  const endOf = (p) => list.rows.find((next) => next.model === p.model && Date.parse(next.effective_from) > Date.parse(p.effective_from))?.effective_from;
  const now = Date.now();
  return html`<div class="toolbar"><${Search} label="Search prices by prefix" placeholder="Prices of the model…" value=${prefix} search=${setPrefix} /></div>
  <${Card} flush title="Prices" hint=${`${list.rows[0]?.currency || ''} per million tokens, or per request`.trim()}>
    <${List} caption="Prices" of=${list} rowKey=${(p) => p.model + p.effective_from} columns=${[
      { name: 'Model', cell: (p) => html`<span class="name">${p.model}</span>` },
      { name: 'Input', num: true, cell: (p) => (p.tiers?.input ? 'tiers' : price(p.input_per_million)) },
      { name: 'Cached', num: true, hide: true, cell: (p) => (p.tiers?.cached_input ? 'tiers' : price(p.cached_input_per_million)) },
      { name: 'Output', num: true, cell: (p) => (p.tiers?.output ? 'tiers' : price(p.output_per_million)) },
      { name: 'Request', num: true, hide: true, cell: (p) => (p.tiers?.requests ? 'tiers' : price(p.per_request)) },
      { name: 'Currency', hide: true, cell: (p) => p.currency },
      { name: 'Effective from', cell: (p) => html`${date(p.effective_from)} ${Date.parse(p.effective_from) > now && html`<${Badge} tone="accent">future<//>`} ${p.corrections && html`<${Badge}>corrected<//>`}` },
      can('manage') && { name: 'Correction', cell: (p) => Date.parse(p.effective_from) <= now && html`<button class="button small" onClick=${() => setWrong({ price: p, until: endOf(p) })}>Correct</button>` }]}
      empty=${html`<${Empty} icon="usage" title=${prefix ? 'No matching prices' : 'No prices yet'}>Usage is recorded and priced when a price exists:<pre class="snippet">clawd price set 'gpt-4*' --input-per-million 2.50 --output-per-million 10</pre><//>`} />
    ${wrong && html`<${CorrectPrice} ...${wrong} close=${() => setWrong(null)} />`}<//>`;
}
