// What a tenant has spent: the parts that the overview, the spending page and the statements share.
import { html, useState } from './dom.js';
import { useLoad } from './load.js';
import { get, path, query } from './api.js';
import { scoped, session } from './session.js';
import { Icon, Notice, Tile, tell } from './parts.js';
import { useList } from './table.js';
import { csv, download } from './csv.js';
import { count, decimal, money, nanos, plural } from './format.js';
import { mostLayers } from './layers.js';

const dayMS = 86400000;
export const isoDay = (ms) => new Date(ms).toISOString().slice(0, 10);
export const addDays = (day, n) => isoDay(Date.parse(day) + n * dayMS);
export const monthEnd = (day) => addDays(`${addDays(`${day.slice(0, 8)}01`, 31).slice(0, 8)}01`, -1);
export const todayIn = (zone) => new Date().toLocaleDateString('sv', { timeZone: zone || 'UTC' }); // Swedish dates are those of ISO 8601
const shortDay = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });
export const dayName = (day) => shortDay.format(Date.parse(day));

// dayAddress returns the page of a day. chosen has nothing, a team, or a team and one of its people. The team "" has those without one.
export function dayAddress(day, filter, chosen = []) {
  const q = new URLSearchParams(query(filter));
  for (const name of chosen) q.append('of', name);
  return `#/spending/${day}?${q}`;
}

// useSummary loads the spending of a period, by default this month. The node reads all usage of the period each time.
// With ifFew, the data of a tenant with very many agents stay null.
export function useSummary({ from, to, zone, team, provider, ifFew, isOff } = {}) {
  const address = `/v1/usage/summary${query({ from, to, zone, team, provider, limit: mostLayers })}`;
  const headers = ifFew ? { Prefer: 'agents=few' } : {};
  return useLoad(async (signal) => (isOff ? null : get(address, { signal, headers })), [address, ifFew], { every: 60000, scans: true });
}

// useNearestBudgets loads the budgets of which the largest part is used.
export const useNearestBudgets = (limit) => useList('/v1/budgets', 'budgets', { sort: 'nearest', limit }, { every: 30000, scans: true });

// useSpentColumn returns a column with what each agent has spent this month, or null if no agent has usage.
export function useSpentColumn() {
  const { data: first } = useLoad(async (signal) => (scoped(session.get().who) ? null : get('/v1/usage?limit=1', { signal })), []);
  if (!first?.next && !first?.items.length) return null;
  return { name: 'Spent this month', num: true, cell: (a) => html`<${Spent} agent=${a.agent} />` };
}

// Spent reads the statement of one agent.
function Spent({ agent }) {
  const { data: s, error } = useLoad((signal) => get(`${statementPath(agent)}?group_by=provider`, { signal }), [agent]);
  if (error) return html`<span class="lacking" title=${error.message}>unknown</span>`;
  if (!s?.items.length) return html`<span class="soft">${s ? '–' : '…'}</span>`;
  const hasPrice = s.items.some((i) => i.amount !== undefined);
  return amountOf({ amount: hasPrice ? s.total : undefined, incomplete: s.unpriced, excessive: s.excessive }, s.currency, 2);
}

// amountOf writes the amount of an item, and says if it lacks something.
export function amountOf(item, currency, places) {
  if (item.excessive) return html`<span class="lacking" title="Above 1,000,000,000: a report must be wrong.">excessive</span>`;
  if (item.amount === undefined) return html`<span class="lacking">no price</span>`;
  return html`${item.incomplete && html`<small class="lacking">at least </small>`}<span title=${item.amount}>${money(item.amount, currency, places)}</span>`;
}

// Total is the tile of a total, which may lack usage without a price.
export function Total({ name, total, currency, lacks, note }) {
  if (lacks && !Number(total)) return html`<${Tile} name=${name} value="Unknown" tone="warn" note="the usage has no price" />`;
  return html`<${Tile} name=${name} value=${html`${lacks && html`<small class="lacking">at least </small>`}${money(total, currency)}`} note=${note} />`;
}

// projection returns the total at the end of the month, if the rest of it costs as much per day as the last seven whole days.
export function projection(s) {
  const whole = s.daily.slice(-8, -1);
  if (!whole.length) return null;
  const perDay = whole.reduce((sum, a) => sum + nanos(a), 0n) / BigInt(whole.length);
  const today = nanos(s.daily.at(-1));
  const left = BigInt((Date.parse(monthEnd(s.to)) - Date.parse(s.to)) / dayMS);
  return { total: decimal(nanos(s.total) + perDay * left + (perDay > today ? perDay - today : 0n)), days: whole.length };
}

// Forecast is the only forecast of an amount in the console. It takes a summary of the running month.
export function Forecast({ s }) {
  const end = Number(s.total) > 0 && projection(s);
  return end && html`<${Tile} name="Month's forecast" value=${money(end.total, s.currency, Number(end.total) >= 100 ? 0 : undefined)}
    note=${`at the average of the last ${plural(end.days, 'whole day')}`} />`;
}

// MonthTiles are the figures of a summary of the running month.
export function MonthTiles({ s }) {
  const lacks = s.unpriced.count > 0;
  return html`<${Total} name="This month" total=${s.total} currency=${s.currency} lacks=${lacks} note=${`${dayName(s.from)} to ${dayName(s.to)}`} />
    ${s.currency && html`<${Tile} name="Today" value=${money(s.daily.at(-1), s.currency)} note=${s.daily.length > 1 && `yesterday ${money(s.daily.at(-2), s.currency)}`} />`}
    <${Forecast} s=${s} />`;
}

const units = ['images', 'seconds', 'characters', 'searches'];
const unitOf = (item) => units.find((name) => item[name]);
// countOf shows the calls of an item, or the units of a model such as tts-1#character.
export const countOf = (item) => (!item.requests && unitOf(item) ? quantity(item) : count(item.requests || 0));

function quantity(item) {
  const unit = unitOf(item);
  return unit ? `${count(item[unit])} ${unit}` : plural(item.input_tokens + item.output_tokens, 'token');
}

// Lacks names what the total of a summary lacks.
export function Lacks({ s }) {
  const named = s.unpriced.items.slice(0, 3);
  const more = s.unpriced.count - named.length;
  return html`${named.length > 0 && html`<${Notice} tone="warn" title="The total lacks usage that has no price">
      ${named.map((m, i) => html`${i > 0 && ', '}<code>${m.name}</code> (${quantity(m)})`)}${more > 0 && ` and ${count(more)} more`}.${' '}
      To price it, run <code>clawd price include</code>, or <code>clawd price set MODEL --from ${s.from}</code> with the amounts.<//>`}
    ${s.excessive && html`<${Notice} tone="bad" title="An amount is above 1,000,000,000">A report must be wrong. The statement by agent shows which one.<//>`}
    ${s.approximate && html`<${Notice} tone="warn" title="Missing details">Some usage counts on its UTC day, because its time was not kept.<//>`}`;
}

export const statementPath = (agent) => (agent ? path`/v1/agents/${agent}/usage` : '/v1/usage');
export const dimensionNames = { parent: 'Team', agent: 'Agent', provider: 'Provider', model: 'Model', day: 'Day', session: 'Session', tag: 'Tag' };
const quantities = ['requests', 'input_tokens', 'cached_input_tokens', 'output_tokens', 'reasoning_tokens'];

// saveStatement downloads all pages of a statement. The column incomplete says which amounts lack usage without a price.
async function saveStatement({ agent, by, ...period }) {
  const rows = [];
  const hasUnits = by.includes('model');
  let s = {};
  do {
    s = await get(statementPath(agent) + query({ ...period, group_by: by.join(','), after: s.next }));
    for (const i of s.items) {
      rows.push([...(agent ? [agent] : []), ...by.map((name) => i[name]), ...quantities.map((name) => i[name] || 0),
        i.amount, s.currency, i.amount === undefined || Boolean(i.incomplete), ...(hasUnits ? [i[unitOf(i)]] : [])]);
    }
  } while (s.next);
  const header = [...(agent ? ['agent'] : []), ...by.map((name) => dimensionNames[name].toLowerCase()), ...quantities, 'amount', 'currency', 'incomplete', ...(hasUnits ? ['units'] : [])];
  download(`usage-${(agent || period.team || by.join('-')).replace(/[^\w.-]+/g, '_')}-${s.from}-${s.to}.csv`, csv(header, rows));
}

// DownloadCSV saves the statement of the tenant, or of an agent, grouped by the dimensions in by.
export function DownloadCSV({ small, ...statement }) {
  const [busy, setBusy] = useState(false);
  const save = async () => {
    setBusy(true);
    await saveStatement(statement).catch((err) => tell(err.message, 'bad'));
    setBusy(false);
  };
  return html`<button class=${`button ${small ? 'small' : ''}`} disabled=${busy} onClick=${save}><${Icon} name="download" />Download CSV</button>`;
}
