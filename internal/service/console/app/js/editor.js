// Editor for policies and pools: a form for common fields, JSON for all of them, and the changes in words before saving.
import { html, useEffect, useMemo, useRef, useState } from './dom.js';
import { find, read } from './api.js';
import { can } from './session.js';
import { useLoad } from './load.js';
import { discardQuestion, useUnsaved } from './place.js';
import { Card, Fault, Field, Loading, Page, Segments, Select, Text, tell } from './parts.js';
import { Failure, Form } from './submit.js';
import { checkName, parsed } from './checks.js';
import { lines } from './diff.js';
import { addressOf } from './address.js';
import { canonical, changedFields } from './changes.js';

const pretty = (v) => JSON.stringify(v, null, 2);

// The name and computed fields are not part of the document.
const bare = (v, drop) => Object.fromEntries(Object.entries(v).filter(([k]) => k !== 'name' && !drop.includes(k)));

// Editor edits what is at kind.base/name. Without a name, it creates something. kind has these members:
//
//   one, title, page   what is edited, in the singular and the plural, and the page of the console that lists it
//   groups             of the form. A group has fields, or a component as its content. Those with isRare are folded away.
//   fresh              a new value
//   drop               the fields that the node adds
//   check(value)       returns {field: fault}
//   describe(before, after, {fields, currency})   returns the changes as sentences; by default, one for each field
//   effects(change)    content for the question before a change; after is the text of the question before a deletion
//   actions, about, below   functions of (value, name), for the content beside the heading, above the form and below it
//
// A field may convert between the stored value and its text with view(stored) and make(typed).
export function Editor({ kind, name, currency, children }) {
  const creating = name === undefined;
  const back = `#/${kind.page}`;
  const [edition, setEdition] = useState(0); // A new edition of the form forgets what was typed.
  const [stored, setStored] = useState(null); // {value, etag}, from which the draft began
  const [draft, setDraft] = useState(null);
  const [newName, setNewName] = useState('');
  const [mode, setMode] = useState('form');
  const [text, setText] = useState('');
  const [faults, setFaults] = useState({});
  const [refused, setRefused] = useState(null);
  const [asking, ask] = useState(''); // review or delete
  const beforeSave = useRef(null); // what was loaded before the last save, and is therefore outdated
  const may = can('manage');

  const take = (taken) => {
    setStored(taken);
    setDraft(taken.value);
    setEdition((n) => n + 1);
    setText(pretty(taken.value));
    setFaults({});
    setRefused(null);
  };
  const title = creating ? newName : name;
  const address = `${kind.base}/${encodeURIComponent(title)}`;
  const versionOf = (r) => ({ value: bare(r.data, kind.drop || []), etag: r.etag });
  const readStored = (signal) => read(address, { signal }).then(versionOf);
  const latest = useLoad(async (signal) => (creating ? { value: kind.fresh } : readStored(signal)), []);
  const isTaken = useLoad(async () => creating && newName && !checkName(newName) && find(kind.base, kind.page, 'name', newName), [newName]).data;

  const before = stored ? (creating ? '' : pretty(stored.value)) : '';
  const parsed = useMemo(() => {
    if (mode !== 'text') return { value: draft };
    try {
      const value = JSON.parse(text);
      if (typeof value !== 'object' || value === null || Array.isArray(value)) return { fault: 'Not a JSON object.' };
      return { value };
    } catch (err) {
      return { fault: err.message };
    }
  }, [mode, text, draft]);

  const isEdited = Boolean(stored) && (Boolean(newName) || canonical(parsed.value) !== canonical(stored.value));
  useUnsaved(isEdited && discardQuestion);
  useEffect(() => {
    const isNewer = latest.data && latest.data !== beforeSave.current && latest.data.etag !== stored?.etag;
    if (latest.data && (!stored || (isNewer && !isEdited && !asking))) take(latest.data);
  }, [latest.data, asking]);

  if (!draft && latest.error) return html`<${Page} title=${name} mono crumbs=${html`<a href=${back}>${kind.title}</a>`}><section class="card"><${Fault} error=${latest.error} retry=${latest.reload} /></section><//>`;
  if (!draft) return html`<section class="card"><${Loading} lines=${6} /></section>`;

  const changed = creating || isEdited;
  const nameFault = creating && (newName ? checkName(newName) || (isTaken && 'This name already exists.') : 'Enter a name.');
  const local = { ...(parsed.value ? kind.check(parsed.value) : {}), ...(nameFault && { name: nameFault }) };
  const shownFaults = { ...local, ...faults };
  const replace = (next) => {
    setFaults({});
    setDraft(next);
  };
  const set = (field, value) => {
    const { [field]: old, ...others } = draft;
    replace(value === undefined || value === '' ? others : { ...draft, [field]: value });
  };
  const describe = (from, to) => {
    const fields = kind.groups.flatMap((g) => g.fields || []);
    return kind.describe ? kind.describe(from, to, { fields, currency }) : changedFields(from, to, fields);
  };
  const turn = (to) => {
    if (to === mode || (parsed.fault && !confirm('The JSON has an error, so the form cannot show it. Discard your changes to the JSON?'))) return;
    if (parsed.value) setDraft(parsed.value);
    setText(pretty(draft));
    setMode(to);
  };
  const save = async (send) => {
    const saved = versionOf(await send('PUT', address, { body: parsed.value, headers: creating ? { 'If-None-Match': '*' } : {} }));
    tell(`${kind.one} ${title} saved. All reachable nodes apply it within a second.`);
    return saved;
  };
  const saved = (version) => {
    beforeSave.current = latest.data;
    if (creating) location.hash = addressOf(kind.page, title);
    else take(version);
  };
  const refuse = (error) => {
    const field = error.status === 412 ? 'name' : error.field.split(/[.[]/)[0];
    ask('');
    setRefused(error);
    setFaults(field ? { [field]: error.status === 412 ? 'This name already exists.' : error.message } : {});
  };
  const remove = (send) => send('DELETE', address).then(() => tell(`${kind.one} ${name} deleted.`));
  const subject = creating ? undefined : { ...stored, read: readStored, describe };
  const one = kind.one.toLowerCase();

  const invalid = Object.keys(local).length > 0 || Boolean(parsed.fault);
  return html`<${Page} title=${creating ? `New ${one}` : name} mono=${!creating} crumbs=${html`<a href=${back}>${kind.title}</a>`}
      actions=${!creating && html`${kind.actions?.(stored.value, name)}${may && html`<button class="button danger" onClick=${() => ask('delete')}>Delete</button>`}`}>
    ${!creating && kind.about?.(stored.value, name)}
    ${children}
    <${Card} title=${creating ? 'Settings' : may ? 'Settings' : 'Settings (read-only)'} actions=${html`<${Segments} label="How to edit" value=${mode} choose=${turn} options=${[['form', 'Form'], ['text', 'JSON']]} />`}>
      <form onSubmit=${(e) => { e.preventDefault(); if (!invalid && changed && may) ask('review'); }} novalidate>
        ${creating && html`<fieldset><div class="fields"><${Text} label="Name" fault=${newName && shownFaults.name} help=${kind.nameHelp}
          name="name" maxlength="128" value=${newName} set=${(typed) => { setNewName(typed); setFaults({}); }} /></div></fieldset>`}
        ${mode === 'form'
          ? html`<${Groups} key=${edition} groups=${kind.groups} draft=${draft} saved=${creating ? {} : stored.value} set=${set} replace=${replace} currency=${currency} faults=${shownFaults} may=${may} />`
          : html`<fieldset><${Field} label="JSON" fault=${parsed.fault}>${(a) => html`
            <textarea ...${a} name="json" rows=${Math.min(24, text.split('\n').length + 2)} spellcheck="false" readonly=${!may} value=${text} onInput=${(e) => { setText(e.target.value); setFaults({}); }}></textarea>`}<//>
            ${Object.entries(shownFaults).map(([k, v]) => html`<p class="fault">${k}: ${v}</p>`)}</fieldset>`}
        <${Failure} fault=${refused} />
        ${may && html`<div class="row end">
          ${changed && !creating && html`<button type="button" class="button" onClick=${() => take(latest.data)}>Discard changes</button>`}
          <button class="button primary" disabled=${invalid || !changed}>Review and save</button></div>`}
      </form><//>
    ${!creating && kind.below?.(stored.value, name)}
    ${asking === 'review' && html`<${Form} id=${creating ? 'create-object' : 'save-object'} wide title=${`${creating ? 'Create' : 'Change'} ${title}?`}
        verb=${creating ? `Create ${one}` : 'Save changes'} subject=${subject && { ...subject, mine: parsed.value }} act=${save} done=${saved} refused=${refuse} close=${() => ask('')}>
      <${Changes} changes=${describe(creating ? {} : stored.value, parsed.value)} before=${before} after=${pretty(parsed.value)} />
      ${!nameFault && kind.effects?.({ put: [{ ...parsed.value, name: title }] })}<//>`}
    ${asking === 'delete' && html`<${Form} id="delete-object" title=${`Delete ${one} ${name}?`} danger verb=${`Delete ${one}`} subject=${subject} act=${remove}
        done=${() => { location.hash = back; }} close=${() => ask('')}><p>${kind.after}</p>${kind.effects?.({ delete: [name] })}<//>`}
  <//>`;
}

// Groups shows the groups of a form. A rare group is folded away, unless one of its fields is set or wrong.
function Groups({ groups, ...given }) {
  return groups.map((g) => (g.isRare ? html`<${RareGroup} g=${g} ...${given} />` : html`<fieldset><legend>${g.title}</legend><${Fields} g=${g} ...${given} /></fieldset>`));
}

function RareGroup({ g, ...given }) {
  const [isOpen, open] = useState(g.fields.some((f) => given.draft[f.name] !== undefined));
  const hasFault = g.fields.some((f) => given.faults[f.name]);
  return html`<details class="rare" open=${isOpen || hasFault} onToggle=${(e) => open(e.target.open)}><summary>${g.title}</summary><${Fields} g=${g} ...${given} /></details>`;
}

function Fields({ g, ...given }) {
  const { draft, set, faults, may } = given;
  if (g.content) return html`<div><${g.content} ...${given} fault=${faults[g.faultOf]} /></div>`;
  return html`<div class="fields">${g.fields.filter((f) => !f.when || f.when(draft)).map((f) => html`
    <${Input} f=${f} fault=${faults[f.name]} value=${f.view ? f.view(draft[f.name]) : draft[f.name]} set=${(v) => set(f.name, f.make ? f.make(v) : v)} may=${may} />`)}</div>`;
}

// Input keeps the typed text until it is a valid number.
function Input({ f, fault, value, set, may }) {
  const [text, setText] = useState(null);
  useEffect(() => { if (text !== null && text !== String(value ?? '') && parsed(text) !== value) setText(null); }, [value]);
  const field = { label: f.label, help: f.help, fault };
  if (f.options) return html`<${Select} ...${field} options=${f.options} disabled=${!may} value=${String(value ?? '')} set=${(v) => set(f.read ? f.read(v) : v)} />`;
  const typed = f.number ? (v) => { setText(v); set(parsed(v)); } : set;
  return html`<${Text} ...${field} inputmode=${f.number && 'decimal'} readonly=${!may} value=${text ?? value ?? ''} placeholder=${f.placeholder} set=${typed} />`;
}

export const Diff = ({ before, after }) => html`<div class="snippet diff" tabindex="0" role="region" aria-label="Changes">${lines(before, after).map((l) => html`
  <div class=${l.kind === '+' ? 'plus' : l.kind === '-' ? 'minus' : ''}>${l.kind === '-' ? '−' : l.kind} ${l.text}</div>`)}</div>`;

const Changes = ({ changes, before, after }) => html`<ul class="changes">${changes.map((sentence) => html`<li>${sentence}</li>`)}</ul>
  <details open=${!changes.length}><summary>The same in JSON</summary><${Diff} before=${before} after=${after} /></details>`;
