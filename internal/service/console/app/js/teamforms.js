// The dialogs that change teams and members.
import { html, useState } from './dom.js';
import { useLoad } from './load.js';
import { all, path } from './api.js';
import { can, isLead } from './session.js';
import { Dialog, Field, Icon, Notice, copy } from './parts.js';
import { download } from './csv.js';
import { ChangeDialog } from './effects.js';

// useTeams loads all teams, without their members.
export const useTeams = (every = 0) => useLoad((signal) => all('/v1/teams', 'teams', signal), [], { every, scans: every > 0 });

const Text = ({ label, help, value, set, ...input }) => html`<${Field} label=${label} help=${help}>${(a) => html`
  <input ...${a} ...${input} type="text" spellcheck="false" autocomplete="off" value=${value} onInput=${(e) => set(e.target.value)} />`}<//>`;

const Select = ({ label, value, set, options }) => html`<${Field} label=${label}>${(a) => html`
  <select ...${a} value=${value} onChange=${(e) => set(e.target.value)}>${options.map((o) => html`<option value=${o} selected=${o === value}>${o}</option>`)}</select>`}<//>`;

// useBudget is the form of a budget: an amount and a period. It edits the first budget of money in a text such as "5/day@UTC,tokens=9/month",
// and keeps its time zone and the other budgets. It returns the fields and the new text, which is undefined while the amount is invalid.
function useBudget(text, currency) {
  const parts = text ? text.split(',') : [];
  const edited = parts.find((p) => !p.includes('='));
  const [, had = '', hadPeriod = 'month', zone = ''] = /^([^/]*)\/(\w+)(@.*)?$/.exec(edited || '') || [];
  const [amount, setAmount] = useState(had);
  const [period, setPeriod] = useState(hadPeriod);
  const number = amount.trim().replace(/^\$/, '').replace(/,(?=\d{3}(\D|$))/g, '');
  const valid = /^(\d+(\.\d+)?)?$/.test(number);
  const fields = html`<div class="fields">
    <${Field} label=${`Budget, ${currency || 'USD'}`} help="Empty: no budget." fault=${!valid && 'Enter an amount such as 250 or 0.50.'}>${(a) => html`
      <input ...${a} type="text" inputmode="decimal" value=${amount} onInput=${(e) => setAmount(e.target.value)} />`}<//>
    <${Select} label="Per" value=${period} set=${setPeriod} options=${['month', 'week', 'day', 'hour']} /></div>`;
  const own = number && `${number}/${period}${zone}`;
  const wanted = (edited ? parts.map((p) => (p === edited ? own : p)) : [own, ...parts]).filter(Boolean).join(',');
  return [fields, valid ? wanted : undefined];
}

const modelsHelp = 'Such as anthropic/*, openai/gpt-5*, !claude-opus*. Empty: all models.';
const listOf = (text) => text.split(/[\s,]+/).filter(Boolean);
const pathOf = (team, member) => (member ? path`/v1/teams/${team}/members/${member}` : path`/v1/teams/${team}`);
const put = (team, member, body, condition = 'If-Match') => ({ method: 'PUT', path: pathOf(team, member), body, headers: { [condition]: '*' } });

// Create adds a team, or with team a member of it.
export function Create({ team, currency, done, ...dialog }) {
  const [name, setName] = useState('');
  const [models, setModels] = useState('');
  const [fields, budget] = useBudget('', currency);
  const wanted = name.trim();
  const body = isLead() ? { budget } : { budget, models: listOf(models) };
  const request = team ? put(team, wanted, { ...body, new_key: can('issue') || isLead() }, 'If-None-Match') : put(wanted, '', body, 'If-None-Match');
  return html`<${ChangeDialog} ...${dialog} title=${team ? `New member of ${team}` : 'New team'} verb=${team ? 'Add member' : 'Create team'}
      request=${wanted && budget !== undefined ? request : null} done=${(result) => done(result, wanted)}>
    <${Text} label="Name" value=${name} set=${setName} maxlength="128" autofocus />${fields}
    ${!isLead() && html`<${Text} label="Allowed models" help=${modelsHelp} value=${models} set=${setModels} />`}<//>`;
}

// The following dialogs are about a team, or with member about one of its members. of is that team or member.

export function Budget({ team, member, of, currency, ...dialog }) {
  const [fields, budget] = useBudget(of.budget, currency);
  return html`<${ChangeDialog} ...${dialog} title=${`Budget of ${of.name}`} verb="Save budget" request=${budget === undefined || budget === (of.budget || '') ? null : put(team, member, { budget })}>
    ${fields}<p class="soft">What was spent in this period still counts.</p><//>`;
}

export function Models({ team, member, of, ...dialog }) {
  const had = (of.models || []).join(', ');
  const [text, set] = useState(had);
  return html`<${ChangeDialog} ...${dialog} title=${`Models of ${of.name}`} verb="Save models" request=${listOf(text).join(', ') === had ? null : put(team, member, { models: listOf(text) })}>
    <${Text} label="Allowed models" help=${modelsHelp} value=${text} set=${set} autofocus /><//>`;
}

export function Rename({ team, done, ...dialog }) {
  const [name, set] = useState(team);
  const wanted = name.trim();
  return html`<${ChangeDialog} ...${dialog} title=${`Rename ${team}`} verb="Rename team" done=${(result) => done(result, wanted)}
      request=${wanted && wanted !== team ? put(wanted, '', { renamed_from: team }, 'If-None-Match') : null}>
    <${Text} label="New name" help="The team keeps its members, its spending and its history." value=${name} set=${set} maxlength="128" autofocus /><//>`;
}

export function Move({ team, member, ...dialog }) {
  const others = (useTeams().data || []).map((t) => t.name).filter((name) => name !== team);
  const [chosen, choose] = useState('');
  const to = chosen || others[0];
  return html`<${ChangeDialog} ...${dialog} title=${`Move ${member}`} verb="Move member" request=${to ? put(to, member, {}) : null}>
    <${Select} label="To the team" value=${to} set=${choose} options=${others} />
    <p class="soft">The usage so far stays with ${team}. The member keeps its keys and its own budget.</p><//>`;
}

export const Remove = ({ team, member, ...dialog }) => html`<${ChangeDialog} ...${dialog} danger title=${member ? `Remove ${member}?` : `Delete ${team}?`}
  verb=${member ? 'Remove member' : 'Delete team'} request=${{ method: 'DELETE', path: pathOf(team, member) }}><p>Past usage stays in the statements of ${team}.</p><//>`;

export const NewKey = ({ team, member, ...dialog }) => html`<${ChangeDialog} ...${dialog} title=${`New key for ${member}`} verb="Create key"
  request=${put(team, member, { new_key: true })}><p>The other keys of ${member} stay valid.</p><//>`;

// ReplaceKeys ends the keys of a member, and creates a new one. Without member, it asks for the name.
export function ReplaceKeys({ member = '', ...dialog }) {
  const [name, set] = useState(member);
  const request = { method: 'POST', path: '/v1/lineup', body: { members: [{ name: name.trim() }], keys: 'replace' } };
  return html`<${ChangeDialog} ...${dialog} danger announced title="Replace a leaked key" verb="Replace key" request=${name.trim() ? request : null}>
    <${Text} label="Person" value=${name} set=${set} maxlength="128" autocapitalize="off" autofocus />
    <p>All keys of this person end at once, and you get a new one. The budget keeps what was spent.</p><//>`;
}

// Secret shows the one new key of a change, with its base URLs. The page does not keep it.
export function Secret({ of, close }) {
  const { name, key } = of.key || of.keys[0];
  const file = `${of.key_file}\n`;
  return html`<${Dialog} wide title=${`Key of ${name}`} close=${close} footer=${html`
      <button class="button" onClick=${() => copy(file)}>Copy file</button>
      <button class="button" onClick=${() => download(`${name}.env`, file, 'application/octet-stream')}>Download file</button>
      <button class="button primary" onClick=${close}>Close</button>`}>
    <${Notice} tone="warn" title="This key is shown only once">Give ${name} the file below. It has the key with its base URLs.<//>
    <div class="secret"><code data-secret>${key}</code><button class="button" onClick=${() => copy(key)}><${Icon} name="copy" />Copy</button></div>
    <div class="secret"><code class="key-file" tabindex="0">${of.key_file}</code></div><//>`;
}
