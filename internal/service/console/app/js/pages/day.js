// @ts-check
// Why one day cost what it did: its teams, the people of one team, and the models of one person.
import { html } from '../dom.js';
import { addressOf } from '../address.js';
import { all, get, query } from '../api.js';
import { useLoad } from '../load.js';
import { Card, Empty, Loaded, Page, Tiles } from '../parts.js';
import { Table } from '../table.js';
import { decimal, nanos, percent, placesOf } from '../format.js';
import { Total, addDays, amountOf, countOf, dayAddress, statementPath, todayIn } from '../spending.js';

/**
 * @typedef {{team?: string, agent?: string, model?: string, amount?: string, incomplete?: boolean}} Item
 * @typedef {{currency: string, items: Item[]}} Statement
 * @typedef {{title: string, column: string, dimension: 'team' | 'agent' | 'model', by: string}} Level
 * @typedef {Record<'zone' | 'team' | 'provider', string | null>} Filter
 */

const longDay = new Intl.DateTimeFormat('en-GB', { weekday: 'long', day: 'numeric', month: 'long', timeZone: 'UTC' });

// levels are by the number of names that the user has chosen: none, a team, or a team and a person.
/** @type {Level[]} */
const levels = [
  { title: 'Teams', column: 'Team', dimension: 'team', by: 'team' },
  { title: 'People and agents', column: 'Name', dimension: 'agent', by: 'team,agent' },
  { title: 'Models', column: 'Model', dimension: 'model', by: 'team,model' },
];

/** @param {string} name */
const label = (name) => name || 'No team';

/** @type {(day: string, filter: Filter, chosen: string[], signal: AbortSignal) => Promise<Statement>} */
async function loadDay(day, filter, chosen, signal) {
  const [team, agent] = chosen;
  const asked = { ...filter, team: filter.team || team, from: day, to: day };
  const [{ currency }, items] = await Promise.all([
    get(statementPath(agent) + query({ ...asked, limit: 1 }), { signal }),
    all(statementPath(agent), 'items', signal, { ...asked, group_by: levels[chosen.length].by }),
  ]);
  // A statement of a team includes the teams below it, which have rows of their own here.
  const own = items.filter((i) => !chosen.length || (i.team || '') === team);
  return { currency: currency || 'USD', items: own.sort((a, b) => (b.amount || 0) - (a.amount || 0)) };
}

/** @param {{day: string, asked: URLSearchParams}} props */
export function Day({ day, asked }) {
  const filter = { zone: asked.get('zone'), team: asked.get('team'), provider: asked.get('provider') };
  const kept = { ...filter, period: asked.get('period') }; // for the way back
  const chosen = asked.getAll('of').slice(0, levels.length - 1);
  const load = useLoad((signal) => loadDay(day, filter, chosen, signal), []);
  const titles = [longDay.format(Date.parse(day)), ...chosen.map(label)];
  const above = titles.slice(0, -1).map((title, n) => html` / <a href=${dayAddress(day, kept, chosen.slice(0, n))}>${title}</a>`);
  const only = [filter.team, filter.provider].filter(Boolean).join(' and ');
  const step = (n, text) => html`<a class="button" href=${dayAddress(addDays(day, n), kept, chosen)}>${text}</a>`;
  return html`<${Page} title=${titles.at(-1)} crumbs=${html`<a href=${`#/spending${query(kept)}`}>Spending</a>${above}`}
      hint=${`The day is in ${filter.zone || 'UTC'}.${only && ` Only the usage of ${only}.`}`}
      actions=${html`${step(-1, 'Previous day')}${day < todayIn(filter.zone) && step(1, 'Next day')}`}>
    <${Loaded} of=${load}>${(s) => html`<${Parts} ...${s} level=${levels[chosen.length]} addressOf=${(name) => dayAddress(day, kept, [...chosen, name])} />`}<//>
  <//>`;
}

/** @param {Statement & {level: Level, addressOf: (name: string) => string}} props */
function Parts({ items, currency, level, addressOf }) {
  if (!items.length) return html`<section class="card"><${Empty} icon="usage" title="No usage on this day" /></section>`;
  const total = decimal(items.reduce((sum, i) => sum + nanos(i.amount || '0'), 0n));
  const places = placesOf(items.map((i) => i.amount));
  const share = (i) => Number(i.amount) / Number(total) || 0;
  const nameOf = (i) => i[level.dimension] || '';
  const cell = (name) => (level === levels.at(-1)
    ? html`<span class="name clip" title=${name}>${name}</span>`
    : html`<a class="name clip" title=${name} href=${addressOf(name)}>${label(name)}</a>`);
  return html`<${Tiles}><${Total} name="Total" total=${total} currency=${currency} lacks=${items.some((i) => i.incomplete || i.amount === undefined)} /><//>
    <${Card} flush wide="ranking" title=${level.title}>
      <${Table} caption=${`${level.title} of the day`} rows=${items} rowKey=${nameOf} columns=${[
        { name: level.column, cell: (i) => html`${cell(nameOf(i))}<span class="share" style=${{ '--part': `${share(i) * 100}%` }}></span>` },
        { name: 'Calls', num: true, hide: true, cell: countOf },
        { name: 'Share', num: true, hide: true, cell: (i) => (i.amount === undefined ? '–' : percent(share(i))) },
        { name: 'Amount', num: true, cell: (i) => amountOf(i, currency, places) }]} /><//>`;
}
