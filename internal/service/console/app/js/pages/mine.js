// The page of a member: what the agents of its key have spent this month, and what they have left.
import { html } from '../dom.js';
import { session } from '../session.js';
import { useLoad } from '../load.js';
import { get, query } from '../api.js';
import { Card, Empty, Loaded, Notice, Page, Tile, Tiles } from '../parts.js';
import { Table } from '../table.js';
import { date } from '../format.js';
import { BudgetTable, amount } from '../budgets.js';
import { DownloadCSV, Total, amountOf, countOf, statementPath } from '../spending.js';

// mostAgents bounds the agents of a key with patterns that the page shows.
const mostAgents = 10;

async function agentsOfKey(signal) {
  const { agents } = session.get().who;
  const named = agents.filter((a) => !/[*?]/.test(a));
  const listed = named.length === agents.length ? [] : (await get(`/v1/agents${query({ limit: mostAgents + 1 })}`, { signal })).agents.map((a) => a.agent);
  return [...new Set([...named, ...listed])];
}

export default function Mine() {
  const load = useLoad(agentsOfKey, []);
  const { contact } = session.get().who;
  return html`<${Page} title="My spending" hint="What your calls have cost this month, in UTC.">
    ${contact && html`<${Notice} title="For more budget">${contact}<//>`}
    <p class="soft">To replace your key, load your key file and run <code>clawd key rotate --file FILE</code>.</p>
    <${Loaded} of=${load}>${(agents) => html`${agents.slice(0, mostAgents).map((a) => html`${agents.length > 1 && html`<h2>${a}</h2>`}<${Agent} key=${a} agent=${a} />`)}
      ${agents.length > mostAgents && html`<p>The key has more agents. <a href="#/agents">Agents</a> lists all of them.</p>`}
      ${!agents.length && html`<section class="card"><${Empty} icon="usage" title="No calls yet" /></section>`}`}<//><//>`;
}

function Agent({ agent }) {
  const load = useLoad((signal) => Promise.all([
    get(statementPath(agent) + query({ group_by: 'model' }), { signal }), get(`/v1/budgets${query({ agent })}`, { signal }),
    get(`/v1/stops${query({ prefix: agent })}`, { signal }),
  ]), [agent], { every: 10000 });
  return html`<${Loaded} of=${load}>${([s, { budgets }, { stops }]) => {
    const stop = stops.find((one) => one.agent === agent);
    const [least] = budgets.filter((b) => b.unit === 'money' && !b.models).toSorted((a, b) => Number(a.left) - Number(b.left));
    return html`${stop && html`<${Notice} tone="bad" title="All calls are denied">
        ${stop.removal_at ? `${agent} is suspended, and is removed on ${date(stop.removal_at)}.` : stop.reason}<//>`}
      <${Tiles}><${Total} name="This month" total=${s.total} currency=${s.currency || 'USD'} lacks=${s.unpriced} />
        ${least && html`<${Tile} name="Left" value=${amount('money', least.left, least.currency)} tone=${least.exhausted && 'bad'}
          note=${`${least.scope === 'group' ? `for all of ${least.owner}` : 'of the own budget'}${least.period_end ? `, until ${date(least.period_end)}` : ''}`} />`}<//>
      ${budgets.length > 0 && html`<${Card} flush title="Budgets"><${BudgetTable} budgets=${budgets} /><//>`}
      ${s.items.length > 0 && html`<${Card} flush title="Models" actions=${html`<${DownloadCSV} small agent=${agent} by=${['day', 'model']} />`}>
        <${Table} caption=${`Spending of ${agent} by model`} rows=${s.items} rowKey=${(i) => i.model} columns=${[
          { name: 'Model', cell: (i) => html`<span class="name">${i.model}</span>` },
          { name: 'Calls', num: true, cell: countOf },
          { name: 'Amount', num: true, cell: (i) => amountOf(i, s.currency) }]} /><//>`}`;
  }}<//>`;
}
