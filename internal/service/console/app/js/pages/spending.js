// The page for the person who pays: the total, its days, and who spent it on what.
import { html } from '../dom.js';
import { get, query } from '../api.js';
import { useLoad } from '../load.js';
import { useChoice } from '../place.js';
import { useTeams } from '../teamforms.js';
import { Age, Card, Empty, Loaded, Notice, Page, Segments, Tile, Tiles } from '../parts.js';
import { Table } from '../table.js';
import { count, percent, placesOf, plural } from '../format.js';
import { DownloadCSV, Lacks, MonthTiles, Total, addDays, amountOf, dayName, dimensionNames, monthEnd, todayIn, useNearestBudgets, useSummary } from '../spending.js';
import { BudgetTable } from '../budgets.js';
import { layersOf } from '../layers.js';
import { Stack } from '../stack.js';
import { Day } from './day.js';

const periods = [['month', 'This month'], ['last', 'Last month'], ['90', '90 days']];

function periodOf(name, zone) {
  const today = todayIn(zone);
  if (name === '90') return { from: addDays(today, -89), to: today, zone };
  return name === 'last' ? { to: addDays(`${today.slice(0, 8)}01`, -1), zone } : { zone };
}

const link = (page, name) => html`<a class="name clip" title=${name} href=${`#/${page}/${encodeURIComponent(name)}`}>${name}</a>`;

// rankings are by the name of their dimension in statements.
const rankings = {
  parent: { title: 'Teams', of: (s) => s.parents, cell: (i) => (i.name ? link('teams', i.name) : html`<span class="soft">No team</span>`) },
  agent: { title: 'Agents', of: (s) => s.agents, cell: (i) => link('usage', i.name) },
  provider: { title: 'Providers', of: (s) => s.providers, cell: (i) => html`<span class=${i.name ? 'name clip' : 'soft'}>${i.name || 'Unknown'}</span>` },
  model: { title: 'Models', of: (s) => s.models, cell: (i) => html`<span class="name clip" title=${i.name}>${i.name}</span>` },
};

// Filter selects one of some names, or all. It keeps the chosen name, which may be that of a deleted team.
const Filter = ({ label, names, value, choose }) => html`<select aria-label=${label} value=${value} onChange=${(e) => choose(e.target.value)}>
  <option value="">All ${label.toLowerCase()}s</option>${[...new Set([...names, value])].filter(Boolean).sort().map((n) => html`<option value=${n} selected=${n === value}>${n}</option>`)}</select>`;

export default function Spending({ rest: [day], query: asked }) {
  return Date.parse(day) ? html`<${Day} key=${String(asked)} day=${day} asked=${asked} />` : html`<${Period} />`;
}

function Period() {
  const [team, setTeam] = useChoice('team');
  const [provider, setProvider] = useChoice('provider');
  const [name, setName] = useChoice('period', 'month');
  const [zone, setZone] = useChoice('zone');
  const [chosen, choose] = useChoice('by');
  const period = { ...periodOf(name, zone), team, provider };
  const teams = useTeams().data || [];
  const providers = useLoad((signal) => get(`/v1/usage${query({ ...period, provider: '', group_by: 'provider' })}`, { signal }), [name, zone, team]).data?.items || [];
  const load = useSummary(period);
  const budgets = html`<${NearestBudgets} load=${useNearestBudgets(5)} />`;
  const usual = team ? 'agent' : load.data?.parents.items.some((i) => i.name) ? 'parent' : 'model';
  const by = Object.hasOwn(rankings, chosen) ? chosen : usual;
  const local = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return html`<${Page} title="Spending" hint=${`What the calls of models cost. Days are in ${zone || 'UTC'}.`} actions=${html`
      <${Segments} label="Period" options=${periods} value=${name} choose=${setName} />
      ${local !== 'UTC' && html`<${Segments} label="Time zone" options=${[['', 'UTC'], [local, 'Local']]} value=${zone} choose=${setZone} />`}
      <${DownloadCSV} by=${['day', by]} ...${period} />`}>
    <div class="toolbar filters"><${Filter} label="Team" names=${teams.map((t) => t.name)} value=${team} choose=${setTeam} />
      <${Filter} label="Provider" names=${providers.map((i) => i.provider)} value=${provider} choose=${setProvider} /></div>
    <${Loaded} of=${load} lines=${6}>${(s) => (s.agents.count ? html`<${Summary} s=${s} filter=${{ team, provider, period: name }} running=${name === 'month'} by=${by} choose=${choose} budgets=${budgets} />`
    : html`<section class="card"><${Empty} icon="usage" title="No usage in this period">The sidecar and the SDKs report the calls of models.
        Other programs use <code>POST /v1/usage</code>, and <code>clawd usage import</code> reads the export of a provider.<//></section>${budgets}`)}<//>
  <//>`;
}

function Summary({ s, filter, running, by, choose, budgets }) {
  const u = s.usage;
  return html`<${Tiles}>
      ${running ? html`<${MonthTiles} s=${s} />`
    : html`<${Total} name="Total" total=${s.total} currency=${s.currency} lacks=${s.unpriced.count > 0} note=${`${dayName(s.from)} to ${dayName(s.to)}`} />`}
      <${Tile} name="Calls" value=${count(u.requests || 0)} note=${`by ${plural(s.agents.count, 'agent')}`} />
      <${Tile} name="Tokens" value=${count(u.input_tokens + u.output_tokens)} note=${`${count(u.input_tokens)} in, ${count(u.output_tokens)} out`} />
    <//>
    <${Lacks} s=${s} />
    ${Number(s.total) > 0 && html`<${Card} title="By day" actions=${html`<${Segments} label="Stack by" value=${by} choose=${choose} options=${Object.keys(rankings).map((d) => [d, dimensionNames[d]])} />`}>
      <${Stack} s=${s} filter=${filter} layers=${layersOf(s, rankings[by].of(s), (i) => i.name || (by === 'parent' ? 'No team' : 'Unknown'))} length=${running ? Number(monthEnd(s.to).slice(8)) : 0}
        label=${`Spending by day and ${dimensionNames[by].toLowerCase()}`} /><//>`}
    <div class="grid">${Object.keys(rankings).map((d) => html`<${Ranking} s=${s} filter=${filter} by=${d} />`)}</div>
    ${budgets}`;
}

function NearestBudgets({ load }) {
  if (load.error && !load.data) return html`<${Notice} tone="warn" title="The budgets cannot be loaded">${load.error.message}<//>`;
  if (load.isEmpty) return null;
  return html`<${Card} flush title="Budgets nearest to their end" hint="in their running period" actions=${html`<${Age} of=${load} />`}>
    <${BudgetTable} budgets=${load.rows} pager=${load.pager} /><//>`;
}

function Ranking({ s, filter, by }) {
  const { title, of, cell } = rankings[by];
  const { items, count: all } = of(s);
  const places = placesOf(items.map((i) => i.amount));
  const share = (i) => (Number(s.total) && i.amount ? Number(i.amount) / Number(s.total) : 0);
  return html`<${Card} flush wide="w6 ranking" title=${title} actions=${html`<a href=${`#/usage${query({ by, from: s.from, to: s.to, zone: s.zone, ...filter, period: '' })}`}>
      ${all > items.length ? `All ${count(all)}` : 'Statement'}</a>`}>
    <${Table} caption=${`${title} by spending`} rows=${items} rowKey=${(i) => i.name} columns=${[
      { name: dimensionNames[by], cell: (i) => html`${cell(i)}<span class="share" title=${`${percent(share(i))} of the total`} style=${{ '--part': `${share(i) * 100}%` }}></span>` },
      { name: 'Amount', num: true, cell: (i) => amountOf(i, s.currency, places) }]} /><//>`;
}
