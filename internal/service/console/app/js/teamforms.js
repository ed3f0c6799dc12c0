// The dialogs that change teams and members.
import { html, useState } from './dom.js';
import { useLoad } from './load.js';
import { all, get, path } from './api.js';
import { can, isLead } from './session.js';
import { Select, Text } from './parts.js';
import { checkName } from './checks.js';
import { ChangeForm } from './effects.js';
import { showSecret } from './secret.js';

// useTeams loads all teams, without their members.
export const useTeams = (every = 0) => useLoad((signal) => all('/v1/teams', 'teams', signal), [], { every, scans: every > 0 });

// useBudget is the form of a budget: an amount and a period. It edits the first budget of money in a text such as "5/day@UTC,tokens=9/month",
// and keeps its time zone and the other budgets. It returns the fields and the new text, which is undefined while the amount is invalid.
function useBudget(text, currency) {
  const parts = text ? text.split(',') : [];
  const edited = parts.find((p) => !p.includes('='));
  const [, had = '', hadPeriod = 'month', zone = ''] = /^([^/]*)\/(\w+)(@.*)?$/.exec(edited || '') || [];
  const [amount, setAmount] = useState(had);
  const [period, setPeriod] = useState(hadPeriod);
  const number = amount.trim().replace(/^\$/, '').replace(/,(?=\d{3}(\D|$))/g, '');
  const isAmbiguous = amount !== had && /^[1-9]\d{0,2}\.\d{3}$/.test(number);
  const fault = isAmbiguous ? `Write ${number.replace('.', '')} or ${number}0, because ${number} could mean either.`
    : !/^(\d+(\.\d+)?)?$/.test(number) && 'Enter an amount such as 250 or 0.50.';
  const fields = html`<div class="fields">
    <${Text} label=${`Budget, ${currency || 'USD'}`} help="Empty: no budget." fault=${fault} inputmode="decimal" value=${amount} set=${setAmount} />
    <${Select} label="Per" value=${period} set=${setPeriod} options=${['month', 'week', 'day', 'hour']} /></div>`;
  const own = number && `${number}/${period}${zone}`;
  const wanted = (edited ? parts.map((p) => (p === edited ? own : p)) : [own, ...parts]).filter(Boolean).join(',');
  return [fields, fault ? undefined : wanted];
}

const modelsHelp = 'Such as anthropic/*, openai/gpt-5*, !claude-opus*. Empty: all models.';
const listOf = (text) => text.split(/[\s,]+/).filter(Boolean);
const pathOf = (team, member) => (member ? path`/v1/teams/${team}/members/${member}` : path`/v1/teams/${team}`);
const put = (team, member, body, condition = 'If-Match') => ({ method: 'PUT', path: pathOf(team, member), body, headers: { [condition]: '*' } });

const showKey = (result) => result.key_file && showSecret({ ...(result.key || result.keys[0]), file: result.key_file });

// subjectOf is the subject of a form that changes one setting of a team or a member.
function subjectOf(team, member, of, name, mine) {
  const settingOf = (found) => found && { [name]: [{ team, ...found }[name] ?? []].flat().join(', ') || undefined };
  const read = async () => {
    const now = await get(pathOf(team));
    return { value: settingOf(member ? now.members?.find((m) => m.name === member && m.kind !== 'former') : now) };
  };
  return { value: settingOf(of), mine: settingOf({ [name]: mine }), read };
}

// Create adds a team, or with team a member of it.
export function Create({ team, currency, done, ...form }) {
  const [name, setName] = useState('');
  const [models, setModels] = useState('');
  const [fields, budget] = useBudget('', currency);
  const wanted = name.trim();
  const body = isLead() ? { budget } : { budget, models: listOf(models) };
  const request = team ? put(team, wanted, { ...body, new_key: can('issue') || isLead() }, 'If-None-Match') : put(wanted, '', body, 'If-None-Match');
  return html`<${ChangeForm} id=${team ? 'add-member' : 'create-team'} ...${form} title=${team ? `New member of ${team}` : 'New team'} verb=${team ? 'Add member' : 'Create team'}
      request=${wanted && !checkName(wanted) && budget !== undefined ? request : null} done=${team ? showKey : () => done(wanted)}>
    <${Text} label="Name" value=${name} set=${setName} fault=${checkName(wanted)} maxlength="128" autofocus />${fields}
    ${!isLead() && html`<${Text} label="Allowed models" help=${modelsHelp} value=${models} set=${setModels} />`}<//>`;
}

// The following forms are about a team, or with member about one of its members. of is that team or member.

export function Budget({ team, member, of, currency, ...form }) {
  const [fields, budget] = useBudget(of.budget, currency);
  return html`<${ChangeForm} id="team-budget" ...${form} title=${`Budget of ${of.name}`} verb="Save budget" subject=${subjectOf(team, member, of, 'budget', budget)}
      request=${budget === undefined || budget === (of.budget || '') ? null : put(team, member, { budget })}>
    ${fields}<p class="soft">What was spent in this period still counts.</p><//>`;
}

export function Models({ team, member, of, ...form }) {
  const had = (of.models || []).join(', ');
  const [text, set] = useState(had);
  const models = listOf(text);
  return html`<${ChangeForm} id="team-models" ...${form} title=${`Models of ${of.name}`} verb="Save models" subject=${subjectOf(team, member, of, 'models', models)}
      request=${models.join(', ') === had ? null : put(team, member, { models })}>
    <${Text} label="Allowed models" help=${modelsHelp} value=${text} set=${set} autofocus /><//>`;
}

export function Rename({ team, done, ...form }) {
  const [name, set] = useState(team);
  const wanted = name.trim();
  return html`<${ChangeForm} id="rename-team" ...${form} title=${`Rename ${team}`} verb="Rename team" done=${() => done(wanted)}
      request=${wanted && wanted !== team && !checkName(wanted) ? put(wanted, '', { renamed_from: team }, 'If-None-Match') : null}>
    <${Text} label="New name" help="The team keeps its members, its spending and its history." value=${name} set=${set} fault=${checkName(wanted)} maxlength="128" autofocus /><//>`;
}

export function Move({ team, member, of, ...form }) {
  const others = (useTeams().data || []).map((t) => t.name).filter((name) => name !== team);
  const [chosen, choose] = useState('');
  const to = chosen || others[0];
  return html`<${ChangeForm} id="move-member" ...${form} title=${`Move ${member}`} verb="Move member" subject=${subjectOf(team, member, of, 'team', to)}
      request=${to ? put(to, member, {}) : null}>
    <${Select} label="To the team" value=${to} set=${choose} options=${others} />
    <p class="soft">The usage so far stays with ${team}. The member keeps its keys and its own budget.</p><//>`;
}

export const Remove = ({ team, member, ...form }) => html`<${ChangeForm} id=${member ? 'remove-member' : 'delete-team'} ...${form} danger
  title=${member ? `Remove ${member}?` : `Delete ${team}?`} verb=${member ? 'Remove member' : 'Delete team'} request=${{ method: 'DELETE', path: pathOf(team, member) }}>
  <p>Past usage stays in the statements of ${team}.</p><//>`;

// The request would move the member back if it has left the team meanwhile, so the form has a subject.
export const NewKey = ({ team, member, of, ...form }) => html`<${ChangeForm} id="member-key" ...${form} title=${`New key for ${member}`} verb="Create key" done=${showKey}
  subject=${subjectOf(team, member, of, 'team', team)} request=${put(team, member, { new_key: true })}><p>The other keys of ${member} stay valid.</p><//>`;

// ReplaceKeys ends the keys of a member, and creates a new one. Without member, it asks for the name.
export function ReplaceKeys({ member = '', ...form }) {
  const [name, set] = useState(member);
  const request = { method: 'POST', path: '/v1/lineup', body: { members: [{ name: name.trim() }], keys: 'replace' } };
  return html`<${ChangeForm} id="replace-keys" ...${form} danger announced title="Replace a leaked key" verb="Replace key" request=${name.trim() ? request : null} done=${showKey}>
    <${Text} label="Person" value=${name} set=${set} maxlength="128" autocapitalize="off" autofocus />
    <p>All keys of this person end at once, and you get a new one. The budget keeps what was spent.</p><//>`;
}
