// Editor for policies and pools: a form for common fields, JSON for all of them, the changes in words before saving, and a dialog
// for conflicting changes.
import { html, useEffect, useMemo, useRef, useState } from './dom.js';
import { call } from './api.js';
import { can } from './session.js';
import { Card, Confirm, Dialog, Fault, Field, Loading, Notice, Page, Segments, tell } from './parts.js';
import { parsed } from './checks.js';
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
  const [stored, setStored] = useState(null); // {value, etag} as the node has it
  const [draft, setDraft] = useState(null);
  const [newName, setNewName] = useState('');
  const [mode, setMode] = useState('form');
  const [text, setText] = useState('');
  const [fault, setFault] = useState(null); // of loading
  const [faults, setFaults] = useState({});
  const [refused, setRefused] = useState('');
  const [review, setReview] = useState(false);
  const [conflict, setConflict] = useState(null);
  const [removing, setRemoving] = useState(false);
  const may = can('manage');

  const take = (value, etag) => {
    setStored({ value, etag });
    setDraft(value);
    setEdition((n) => n + 1);
    setText(pretty(value));
    setFaults({});
    setRefused('');
  };
  const fetchIt = async () => {
    const r = await call('GET', `${kind.base}/${encodeURIComponent(name)}`);
    return { value: bare(r.data, kind.drop || []), etag: r.etag };
  };
  const load = () => fetchIt().then((s) => take(s.value, s.etag), setFault);
  useEffect(() => {
    setFault(null);
    if (creating) take(kind.fresh, null);
    else load();
  }, [name]);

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

  if (fault) return html`<${Page} title=${name} mono crumbs=${html`<a href=${back}>${kind.title}</a>`}><section class="card"><${Fault} error=${fault} retry=${() => { setFault(null); load(); }} /></section><//>`;
  if (!draft) return html`<section class="card"><${Loading} lines=${6} /></section>`;

  const title = creating ? newName : name;
  const after = parsed.value ? pretty(parsed.value) : '';
  const changed = creating || canonical(parsed.value) !== canonical(stored.value);
  const local = { ...(parsed.value ? kind.check(parsed.value) : {}), ...(creating && !newName ? { name: 'Enter a name.' } : {}) };
  const shownFaults = { ...local, ...faults };
  const replace = (next) => {
    setFaults({});
    setDraft(next);
  };
  const set = (field, value) => {
    const { [field]: old, ...others } = draft;
    replace(value === undefined || value === '' ? others : { ...draft, [field]: value });
  };
  const changesFrom = (value) => {
    const fields = kind.groups.flatMap((g) => g.fields || []);
    return kind.describe ? kind.describe(value, parsed.value, { fields, currency }) : changedFields(value, parsed.value, fields);
  };
  const turn = (to) => {
    if (to === 'form' && parsed.value) setDraft(parsed.value);
    if (to === 'text') setText(pretty(draft));
    setMode(to);
  };
  const save = async (etag = stored.etag) => {
    setRefused('');
    try {
      const condition = creating ? { 'If-None-Match': '*' } : { 'If-Match': etag };
      const r = await call('PUT', `${kind.base}/${encodeURIComponent(title)}`, { body: parsed.value, headers: { ...condition } });
      setReview(false);
      setConflict(null);
      tell(`${kind.one} ${title} saved. All reachable nodes apply it within a second.`);
      if (creating) location.hash = addressOf(kind.page, title);
      else take(r.data ? bare(r.data, kind.drop || []) : parsed.value, r.etag || (await fetchIt()).etag);
    } catch (err) {
      setReview(false);
      if (err.status === 412) {
        if (creating) { setFaults({ name: 'This name already exists.' }); return; }
        await fetchIt().then(setConflict, (e) => (e.status === 404 ? setConflict({ gone: true }) : setRefused(e.message)));
      } else if (err.field) {
        setFaults({ [err.field.split(/[.[]/)[0]]: err.message });
        setRefused(`${err.field}: ${err.message}`);
      } else {
        setRefused(err.message);
      }
    }
  };
  const remove = async () => {
    await call('DELETE', `${kind.base}/${encodeURIComponent(name)}`, { headers: { 'If-Match': stored.etag } });
    tell(`${kind.one} ${name} deleted.`);
    location.hash = back;
  };

  const invalid = Object.keys(local).length > 0 || Boolean(parsed.fault);
  return html`<${Page} title=${creating ? `New ${kind.one.toLowerCase()}` : name} mono=${!creating} crumbs=${html`<a href=${back}>${kind.title}</a>`}
      actions=${!creating && html`${kind.actions?.(stored.value, name)}${may && html`<button class="button danger" onClick=${() => setRemoving(true)}>Delete</button>`}`}>
    ${!creating && kind.about?.(stored.value, name)}
    ${children}
    <${Card} title=${creating ? 'Settings' : may ? 'Settings' : 'Settings (read-only)'} actions=${html`<${Segments} label="How to edit" value=${mode} choose=${turn} options=${[['form', 'Form'], ['text', 'JSON']]} />`}>
      <form onSubmit=${(e) => { e.preventDefault(); if (!invalid && changed && may) setReview(true); }} novalidate>
        ${creating && html`<fieldset><div class="fields"><${Field} label="Name" fault=${newName || faults.name ? shownFaults.name : ''} help=${kind.nameHelp}>${(a) => html`
          <input ...${a} type="text" name="name" maxlength="128" spellcheck="false" value=${newName} onInput=${(e) => { setNewName(e.target.value); setFaults({}); }} />`}<//></div></fieldset>`}
        ${mode === 'form'
          ? html`<${Groups} key=${edition} groups=${kind.groups} draft=${draft} saved=${creating ? {} : stored.value} set=${set} replace=${replace} currency=${currency} faults=${shownFaults} may=${may} />`
          : html`<fieldset><${Field} label="JSON" fault=${parsed.fault}>${(a) => html`
            <textarea ...${a} name="json" rows=${Math.min(24, text.split('\n').length + 2)} spellcheck="false" readonly=${!may} value=${text} onInput=${(e) => { setText(e.target.value); setFaults({}); }}></textarea>`}<//>
            ${Object.entries(shownFaults).map(([k, v]) => html`<p class="fault">${k}: ${v}</p>`)}</fieldset>`}
        ${refused && html`<${Notice} tone="bad" title="The node rejected the change">${refused}<//>`}
        ${may && html`<div class="row end">
          ${changed && !creating && html`<button type="button" class="button" onClick=${() => take(stored.value, stored.etag)}>Discard changes</button>`}
          <button class="button primary" disabled=${invalid || !changed}>Review and save</button></div>`}
      </form><//>
    ${!creating && kind.below?.(stored.value, name)}
    ${review && html`<${Review} kind=${kind} title=${title} before=${before} after=${after} changes=${changesFrom(creating ? {} : stored.value)} effects=${kind.effects?.({ put: [{ ...parsed.value, name: title }] })} save=${() => save()} close=${() => setReview(false)} />`}
    ${conflict && html`<${Conflict} conflict=${conflict} changes=${conflict.value && changesFrom(conflict.value)} mine=${after} theirs=${conflict.value ? pretty(conflict.value) : ''} close=${() => setConflict(null)}
      takeTheirs=${() => { setConflict(null); if (conflict.gone) location.hash = back; else take(conflict.value, conflict.etag); }}
      keepMine=${() => { setStored(conflict); setConflict(null); save(conflict.etag); }} />`}
    ${removing && html`<${Confirm} title=${`Delete ${kind.one.toLowerCase()} ${name}?`} danger verb=${`Delete ${kind.one.toLowerCase()}`} act=${remove} close=${() => setRemoving(false)}><p>${kind.after}</p>${kind.effects?.({ delete: [name] })}<//>`}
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
    <${Field} label=${f.label} help=${f.help} fault=${faults[f.name]}>${(a) => html`<${Input} f=${f} attributes=${a} value=${f.view ? f.view(draft[f.name]) : draft[f.name]}
      set=${(v) => set(f.name, f.make ? f.make(v) : v)} may=${may} />`}<//>`)}</div>`;
}

// Input keeps the typed text until it is a valid number.
function Input({ f, attributes, value, set, may }) {
  const [text, setText] = useState(null);
  useEffect(() => { if (text !== null && text !== String(value ?? '') && parsed(text) !== value) setText(null); }, [value]);
  if (f.options) {
    return html`<select ...${attributes} name=${f.name} disabled=${!may} value=${String(value ?? '')} onChange=${(e) => set(f.read ? f.read(e.target.value) : e.target.value)}>
      ${f.options.map(([v, label]) => html`<option value=${v} selected=${String(value ?? '') === v}>${label}</option>`)}</select>`;
  }
  if (!f.number) return html`<input ...${attributes} name=${f.name} type="text" spellcheck="false" readonly=${!may} value=${value ?? ''} placeholder=${f.placeholder} onInput=${(e) => set(e.target.value)} />`;
  const typed = (e) => {
    setText(e.target.value);
    set(parsed(e.target.value));
  };
  return html`<input ...${attributes} name=${f.name} type="text" inputmode="decimal" readonly=${!may} value=${text ?? value ?? ''} placeholder=${f.placeholder} onInput=${typed} />`;
}

export const Diff = ({ before, after }) => html`<div class="snippet diff" tabindex="0" role="region" aria-label="Changes">${lines(before, after).map((l) => html`
  <div class=${l.kind === '+' ? 'plus' : l.kind === '-' ? 'minus' : ''}>${l.kind === '-' ? '−' : l.kind} ${l.text}</div>`)}</div>`;

const Changes = ({ changes, before, after }) => html`<ul class="changes">${changes.map((sentence) => html`<li>${sentence}</li>`)}</ul>
  <details open=${!changes.length}><summary>The same in JSON</summary><${Diff} before=${before} after=${after} /></details>`;

function Review({ kind, title, before, after, changes, effects, save, close }) {
  const [busy, setBusy] = useState(false);
  const button = useRef(null);
  useEffect(() => button.current?.focus(), []);
  return html`<${Dialog} wide title=${before ? `Change ${title}?` : `Create ${title}?`} close=${close} footer=${html`
      <button class="button" onClick=${close}>Back</button>
      <button class="button primary" ref=${button} disabled=${busy} onClick=${() => { setBusy(true); save(); }}>${busy ? 'Saving…' : before ? 'Save changes' : `Create ${kind.one.toLowerCase()}`}</button>`}>
    <${Changes} changes=${changes} before=${before} after=${after} />${effects}<//>`;
}

function Conflict({ conflict, changes, mine, theirs, takeTheirs, keepMine, close }) {
  return html`<${Dialog} wide title=${conflict.gone ? 'Deleted by another user' : 'Changed by another user'} close=${close} footer=${html`
      <button class="button" onClick=${close}>Back to editing</button>
      <button class="button" onClick=${takeTheirs}>${conflict.gone ? 'Keep it deleted' : 'Discard my changes'}</button>
      ${!conflict.gone && html`<button class="button danger" onClick=${keepMine}>Overwrite</button>`}`}>
    <p>${conflict.gone ? 'Your changes were not saved.' : 'Your changes were not saved. Your version would change the stored one like this:'}</p>
    ${!conflict.gone && html`<${Changes} changes=${changes} before=${theirs} after=${mine} />`}<//>`;
}
