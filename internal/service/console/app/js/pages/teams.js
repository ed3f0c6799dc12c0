// Teams, and the page of one team: its budget, its members with their keys, and what it spends on.
import { html, useState } from '../dom.js';
import { addressOf } from '../address.js';
import { can, isLead } from '../session.js';
import { useLoad } from '../load.js';
import { get, path, query } from '../api.js';
import { Badge, Card, Dialog, Empty, Icon, Loaded, Meter, Notice, Page, Search, Tile, Tiles } from '../parts.js';
import { useChoice } from '../place.js';
import { SortedTable, Table, actions } from '../table.js';
import { count, date, money, plural } from '../format.js';
import { BudgetTable, Warning, ToppedUp, amount, sizeOf } from '../budgets.js';
import { DownloadCSV, Forecast, Lacks, Total, useSummary } from '../spending.js';
import { layersOf } from '../layers.js';
import { People, matches } from '../people.js';
import { Stack } from '../stack.js';
import { Budget, Create, Models, Move, NewKey, Remove, Rename, ReplaceKeys, useTeams } from '../teamforms.js';

const teamAddress = (name) => `#/teams/${encodeURIComponent(name)}`;
const link = (address, name) => html`<a class="name breaks" href=${address}>${name}</a>`;
const nearest = (of) => of.budgets.toSorted((a, b) => b.used_fraction - a.used_fraction)[0];
const none = html`<span class="soft">–</span>`;
const bySpending = (of) => Number(of.spent);
const byFractionLeft = (of) => 1 - (nearest(of)?.used_fraction ?? -Infinity);

function Left({ of }) {
  const b = nearest(of);
  if (!b) return html`<span class="soft">no budget</span>`;
  return html`<${Meter} part=${1 - b.used_fraction} label=${`Left of the budget of ${of.name}`}
    said=${html`${amount(b.unit, b.left, b.currency)} <span class=${b.topped_up ? 'soft' : 'soft hide-narrow'}>of ${sizeOf(b)}${b.period !== 'none' && ` a ${b.period}`}</span><${ToppedUp} b=${b} />`} />`;
}

const spent = (of, currency) => html`${of.incomplete && html`<small class="lacking">at least </small>`}${money(of.spent, currency || 'USD', 2)}`;
const warning = { name: 'Warning', hide: true, cell: (of) => (nearest(of) ? html`<${Warning} b=${nearest(of)} />` : none) };

export default function Teams({ rest }) {
  if (isLead()) return html`<${OwnTeam} />`;
  return rest.length ? html`<${Team} name=${rest.join('/')} />` : html`<${List} />`;
}

function OwnTeam() {
  return html`<${Loaded} of=${useTeams()}>${([team]) => html`<${Team} name=${team.name} />`}<//>`;
}

// Broken lists the members and keys whose calls are denied after simultaneous changes on two nodes,
// and the members without a budget.
function Broken() {
  const load = useLoad((signal) => get('/v1/teams?limit=1', { signal }), [], { every: 30000, scans: true });
  const free = load.data?.without_budget || [];
  const broken = (load.data?.broken_references || []).map((b) => html`
    <${Notice} tone="bad" title=${`The calls of ${b.name} are denied`}>${`Cause: ${b.cause}. Repair: `}<code>${b.repair}</code><//>`);
  return html`${broken}${free.length > 0 && html`<${Card} flush title="Some people have no budget">
    <${Table} caption="People without a budget" rows=${free} rowKey=${String} columns=${[{ name: 'Person', cell: (name) => link(addressOf('agents', name), name) }]} /><//>`}`;
}

function NoTeams({ searched }) {
  if (searched) return html`<${Empty} icon="search" title="No matching teams" />`;
  return html`<${Empty} icon="teams" title="No teams yet">A team has a budget, and each of its members has a key.<//>`;
}

function List() {
  const load = useTeams(30000);
  const [creating, create] = useState(false);
  const [text, search] = useChoice('search');
  const [replacing, replace] = useState(false);
  const buttons = can('manage') && html`
    ${can('issue') && load.data?.length > 0 && html`<button class="button" onClick=${() => replace(true)}><${Icon} name="key" />Replace a leaked key</button>`}
    <button class="button primary" onClick=${() => create(true)}><${Icon} name="plus" />New team</button>`;
  return html`<${Page} title="Teams" hint="The members of a team share its budget. Spending is that of this month, in UTC." actions=${buttons}>
    <${Broken} />
    ${load.data?.length > 0 && html`<div class="toolbar"><${Search} label="Search teams and people" placeholder="Team or person…" value=${text} search=${search} /></div>`}
    ${text.trim() && html`<${People} text=${text} />`}
    <${Card} flush><${Loaded} of=${load}>${(teams) => (teams.some(matches(text)) ? html`<${SortedTable} caption="Teams" first="Team" rows=${teams.filter(matches(text))} rowKey=${(t) => t.name} columns=${[
      { name: 'Team', by: (t) => t.name, cell: (t) => link(teamAddress(t.name), t.name) },
      { name: 'Members', num: true, hide: true, by: (t) => t.member_count, cell: (t) => count(t.member_count) },
      { name: 'This month', num: true, by: bySpending, cell: (t) => spent(t, t.currency) },
      { name: 'Left', by: byFractionLeft, cell: (t) => html`<${Left} of=${t} />` },
      warning]} />` : html`<${NoTeams} searched=${teams.length > 0} />`)}<//><//>
    ${replacing && html`<${ReplaceKeys} close=${() => replace(false)} />`}
    ${creating && html`<${Create} currency=${load.data?.[0]?.currency} close=${() => create(false)} done=${(name) => { location.hash = teamAddress(name); }} />`}
  <//>`;
}

function Team({ name }) {
  const load = useLoad((signal) => get(path`/v1/teams/${name}`, { signal }), [name], { every: 30000, scans: true });
  const [open, setOpen] = useState(null); // {View, ...its properties}
  const team = load.data;
  const summary = useSummary({ team: name, isOff: isLead() }).data;
  const show = (View, more) => setOpen({ View, of: team, ...more });
  const may = team && can('manage');
  const button = (label, View, more) => html`<button class="button" onClick=${() => show(View, more)}>${label}</button>`;
  return html`<${Page} title=${name} crumbs=${!isLead() && html`<a href="#/teams">Teams</a>${team?.parent && html` / <a href=${teamAddress(team.parent)}>${team.parent}</a>`}`}
      hint=${team && `Allowed models: ${team.models?.join(', ') || 'all'}.`} actions=${may && html`
        ${button('Change budget', Budget)}${button('Change models', Models)}
        ${button('Rename', Rename, { done: (to) => { location.hash = teamAddress(to); } })}
        ${!team.member_count && button('Delete', Remove, { done: () => { location.hash = '#/teams'; } })}`}>
    <${Loaded} of=${load} lines=${6}>${(t) => html`<${Figures} team=${t} summary=${summary} />
      ${t.budgets.length > 0 && html`<${Card} flush title="Budgets"><${BudgetTable} budgets=${t.budgets} mayTopUp /><//>`}
      ${(t.members || []).filter((m) => m.spent_outside).map((m) => html`
        <${Notice}>${`${m.name} has spent another ${money(m.spent_outside, t.currency || 'USD', 2)} this month, while it was not below ${t.name}.`}<//>`)}
      <${Members} team=${t} show=${(may || isLead()) && show} />
      <${ByProvider} name=${name} s=${summary} />`}<//>
    ${open && html`<${open.View} key=${open.View.name} ...${open} team=${name} currency=${team?.currency} show=${show} close=${() => setOpen(null)} />`}
  <//>`;
}

function Figures({ team, summary }) {
  const b = nearest(team);
  const keys = (team.members || []).reduce((sum, m) => sum + m.keys, 0);
  return html`<${Tiles}><${Total} name="This month" total=${team.spent} currency=${team.currency || 'USD'} lacks=${team.incomplete} />
    ${b && html`<${Tile} name="Left" value=${amount(b.unit, b.left, b.currency)} note=${html`of ${sizeOf(b)}<${ToppedUp} b=${b} />`} tone=${b.exhausted ? 'bad' : b.exhausted_at && 'warn'} />`}
    ${summary && html`<${Forecast} s=${summary} />`}
    <${Tile} name="Members" value=${count(team.member_count)} note=${plural(keys, 'live key')} /><//>`;
}

const badges = { former: 'has left', team: 'team', pattern: 'pattern' };

function memberCell(m) {
  const address = { team: teamAddress(m.name), pattern: addressOf('policies', m.name) }[m.kind] || `#/usage/${encodeURIComponent(m.name)}`;
  const name = isLead() ? html`<span class="name breaks">${m.name}</span>` : link(address, m.name);
  if (m.removal_at) return html`${name}<${Badge} tone="bad">suspended; removed on ${date(m.removal_at)}<//>`;
  return html`${name}${badges[m.kind] && html`<${Badge}>${badges[m.kind]}<//>`}`;
}

function Members({ team, show }) {
  const [text, search] = useChoice('search');
  const members = team.members || [];
  const editable = (m) => m.kind === 'agent' || (m.kind === 'pattern' && !isLead());
  return html`${(members.length > 10 || text) && html`<div class="toolbar"><${Search} label="Search members" placeholder="Name…" value=${text} search=${search} /></div>`}
    <${Card} flush title="Members" actions=${(can('manage') || isLead()) && html`<button class="button small primary" onClick=${() => show(Create)}><${Icon} name="plus" />Add member</button>`}>
    ${members.length ? html`<${SortedTable} caption="Members" first="This month" rows=${members.filter(matches(text))} rowKey=${(m) => `${m.kind} ${m.name}`} columns=${[
      { name: 'Member', by: (m) => m.name, cell: memberCell },
      { name: 'This month', num: true, by: bySpending, cell: (m) => spent(m, team.currency) },
      { name: 'Left of own budget', hide: true, by: byFractionLeft, cell: (m) => (m.budgets.length ? html`<${Left} of=${m} />` : none) },
      { name: 'Own models', hide: true, cell: (m) => m.models?.join(', ') || none },
      { name: 'Keys', num: true, hide: true, cell: (m) => (m.keys && can('issue') ? html`<a aria-label=${`${plural(m.keys, 'key')} of ${m.name}`} href=${`#/access${query({ search: m.name })}`}>${m.keys}</a>` : m.keys || none) },
      show && actions((m) => editable(m) && html`
        <button class="button small" aria-label=${`Edit ${m.name}`} onClick=${() => show(MemberMenu, { member: m.name, of: m })}>Edit</button>`),
    ]} />` : html`<${Empty} icon="teams" title="No members yet" />`}<//>`;
}

function MemberMenu({ member, of, currency, show, close }) {
  const choice = (label, View, tone = '') => html`<button class=${`button ${tone}`} onClick=${() => show(View, { member, of })}>${label}</button>`;
  return html`<${Dialog} title=${member} close=${close} footer=${html`<button class="button" onClick=${close}>Close</button>`}>
    <p>${spent(of, currency)} in this team this month, ${plural(of.keys, 'live key')}.</p><${Left} of=${of} />
    <div class="choices">${choice('Change own budget', Budget)}
      ${can('manage') && [choice('Change own models', Models), choice('Move to another team', Move)]}
      ${(can('issue') || isLead()) && [choice('New key', NewKey), choice('Replace a leaked key', ReplaceKeys, 'danger')]}
      ${can('manage') && choice('Remove from the team', Remove, 'danger')}</div><//>`;
}

function ByProvider({ name, s }) {
  if (!s?.agents.count) return null;
  return html`<${Lacks} s=${s} />
    <${Card} title="By day and provider" actions=${html`<a href=${`#/spending${query({ team: name })}`}>Other periods</a><${DownloadCSV} small by=${['agent', 'provider']} team=${name} />`}>
      ${Number(s.total) > 0 && html`<${Stack} s=${s} filter=${{ team: name }} layers=${layersOf(s, s.providers, (i) => i.name || 'Unknown')} length=${0} label="Spending by day and provider" />`}<//>`;
}
