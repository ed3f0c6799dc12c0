// The key-value store: keys, values and live changes.
import { html, useEffect, useRef, useState } from '../dom.js';
import { can } from '../session.js';
import { find, parse, path, query, read } from '../api.js';
import { follow } from '../events.js';
import { useLoad } from '../load.js';
import { Badge, Card, Empty, Facts, Fault, Field, Icon, Loading, Notice, Page, Search, Segments, Text, copy, tell } from '../parts.js';
import { useChoice } from '../place.js';
import { Failure, Form, useAction } from '../submit.js';
import { List, useList } from '../table.js';
import { checkName, parsed, whole } from '../checks.js';
import { bytes, clock, count, date, exact } from '../format.js';

const remembered = 200;
// The API lists a set as a register of this type.
const setType = 'application/vnd.clawd.set+json';
const kindOf = (k) => (k.content_type === setType ? 'set' : k.kind);

// withPreview replaces the content of a listed key with its beginning, so that a long list keeps no large values.
function withPreview({ value, value_base64: binary, counter, ...k }) {
  const preview = k.kind === 'counter' ? exact(counter) : binary ? 'binary data' : [...(value || '').slice(0, 100)].join('');
  return { ...k, preview };
}

export default function Store() {
  const [prefix, setPrefix] = useChoice('prefix');
  const [watching, setWatching] = useState(false);
  const [chosen, choose] = useChoice('key');
  const [creating, create] = useState(false);
  const list = useList('/v1/kv', 'keys', { prefix, values: true }, { each: withPreview });
  const watch = useWatch(prefix, watching);
  const touched = new Set(watch.events.slice(0, 8).map((e) => e.key));
  const aside = chosen || watching;
  const rows = list.rows.map((k) => (touched.has(k.key) ? { ...k, fresh: true } : k));
  useEffect(() => { // reload the list shortly after a change
    if (!watch.events.length) return undefined;
    const t = setTimeout(list.reload, 1000);
    return () => clearTimeout(t);
  }, [watch.events[0]?.n]);
  return html`<${Page} title="Store" hint="Values, counters and sets, as known to this node." actions=${can('store') && html`<button class="button primary" onClick=${() => create(true)}><${Icon} name="plus" />New key</button>`}>
    <div class="toolbar">
      <${Search} label="Search keys by prefix" placeholder="Prefix…" value=${prefix} search=${setPrefix} />
      <label class="check"><input type="checkbox" checked=${watching} onChange=${(e) => setWatching(e.target.checked)} />Watch live</label>
    </div>
    <div class=${`split ${aside ? 'on' : ''}`}>
      <${Card} flush><${List} caption="Keys" of=${list} rows=${rows} rowKey=${(k) => k.key} columns=${[
        { name: 'Key', width: '35%', narrow: '55%', cell: (k) => html`<button class="button ghost small name clip" aria-pressed=${String(k.key === chosen)} title=${k.key} onClick=${() => choose(k.key)}>${k.key}</button>` },
        { name: 'Value', cell: (k) => html`<span class="name">${k.preview}</span>` },
        !aside && { name: 'Kind', hide: true, width: '7rem', cell: (k) => html`<${Badge} tone=${kindOf(k) === 'register' ? '' : 'accent'}>${kindOf(k) === 'register' ? 'value' : kindOf(k)}<//>` },
        !aside && { name: 'Size', num: true, hide: true, width: '6rem', cell: (k) => (k.kind === 'counter' ? html`<span class="soft">–</span>` : bytes(k.size || 0)) },
        !aside && { name: 'Expires', hide: true, width: '11.5rem', cell: (k) => html`<span class="soft">${k.expires_at ? date(k.expires_at) : 'never'}</span>` },
      ]} empty=${prefix
        ? html`<${Empty} icon="search" title="No matching keys" />`
        : html`<${Empty} icon="store" title="The store is empty">Store a value:<pre class="snippet">curl -X PUT --data hello '${location.origin}/v1/kv/greeting'</pre><//>`} /><//>
      ${(chosen || watching) && html`<div class="grid">
        ${chosen && html`<${Entry} name=${chosen} key=${chosen} changed=${watch.events.find((e) => e.key === chosen)?.n} close=${() => choose('')} />`}
        ${watching && html`<${Watched} watch=${watch} prefix=${prefix} choose=${choose} />`}</div>`}
    </div>
    ${creating && html`<${Create} close=${() => create(false)} done=${choose} />`}
  <//>`;
}

let eventCount = 0;

function useWatch(prefix, on) {
  const [state, set] = useState({ state: 'off', events: [], error: null });
  useEffect(() => {
    set({ state: 'off', events: [], error: null });
    if (!on) return undefined;
    return follow(`/v1/kv${query({ watch: 1, prefix })}`, {
      state: (s, error) => set((w) => ({ ...w, state: s, error: error || null })),
      on: (e) => {
        if (e.event === 'open') return;
        const data = parse(e.data);
        set((w) => ({ ...w, events: [{ n: ++eventCount, at: Date.now(), event: e.event, ...data }, ...w.events].slice(0, remembered) }));
      },
    });
  }, [prefix, on]);
  return state;
}

function Watched({ watch, prefix, choose }) {
  const tone = { open: 'good', lost: 'bad', refused: 'bad' }[watch.state] || 'warn';
  return html`<${Card} flush title="Changes" hint=${prefix ? html`keys with the prefix <code>${prefix}</code>` : 'all keys'} actions=${html`<${Badge} tone=${tone}>${watch.state}<//>`}>
    ${watch.error && html`<${Notice} tone="bad">${watch.error.message}<//>`}
    ${watch.events.length === 0 ? html`<${Empty} icon="refresh" title="No changes yet">Changes on any node appear here within a second.<//>`
      : html`<ol class="events" tabindex="0" aria-label="Changes, newest first">${watch.events.map((e) => html`<li key=${e.n}><span class="soft num">${clock(e.at)}</span>
        <${Badge} tone=${e.event === 'delete' ? 'bad' : e.event === 'reset' ? 'warn' : 'good'}>${e.event}<//>
        <span class="clip"><button class="button ghost small name" onClick=${() => choose(e.key)}>${e.key}</button> <span class="soft">${said(e)}</span></span></li>`)}</ol>`}<//>`;
}

const said = (e) => (e.counter !== undefined ? `= ${exact(e.counter)}` : e.value !== undefined ? e.value.slice(0, 80) : e.value_base64 ? 'bytes' : '');

// fetchEntry reads a value, a counter or a set. All can have the content type of JSON, but a counter has no ETag.
async function fetchEntry(name, signal) {
  const r = await read(path`/v1/kv/${name}`, { signal, raw: true });
  const type = r.headers.get('Content-Type') || '';
  const expires = r.headers.get('Expires');
  if (!r.etag) return { counter: /"value":(-?\d+)}\s*$/.exec(new TextDecoder().decode(r.data))[1], expires };
  if (type === setType) return { members: JSON.parse(new TextDecoder().decode(r.data)), expires };
  let text = null;
  try { text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(r.data); } catch { /* not text */ }
  return { type, etag: r.etag, size: r.data.length, text: text !== null && !text.includes('\0') ? text : null, data: r.data, expires };
}

// subjectOf is the subject of a form that replaces or deletes a value.
function subjectOf(name, entry) {
  const versionOf = (e) => ({ value: { Content: e.text ?? e.counter ?? e.members ?? e.etag }, etag: e.etag });
  return { ...versionOf(entry), read: () => fetchEntry(name).then(versionOf) };
}

function Steps({ name }) {
  const by = useRef(0);
  const action = useAction('count', { act: (send) => send('POST', path`/v1/kv/${name}/increment`, { body: { by: by.current } }) });
  const step = (label, n) => html`<button class="button" data-action=${action.id} aria-disabled=${action.isBusy} onClick=${() => { by.current = n; action.run(); }}>${label}</button>`;
  return html`<div class="row">${step('+1', 1)}${step('−1', -1)}</div><${Failure} ...${action} />`;
}

function Entry({ name, changed, close }) {
  const { data: entry, error: fault, reload } = useLoad((signal) => fetchEntry(name, signal), []);
  const [open, setOpen] = useState(null); // a form, and the entry that it was opened with
  useEffect(() => { if (changed) reload(); }, [changed]);
  const may = can('store');
  return html`<${Card} title=${html`<span class="mono">${name}</span>`} actions=${html`<button class="button ghost small" onClick=${close}>Close</button>`}>
    ${fault ? html`<${Fault} error=${fault} retry=${reload} />` : !entry ? html`<${Loading} />` : entry.counter !== undefined ? html`
      <div class="level"><div class="big breaks">${exact(entry.counter)}</div></div>
      ${entry.expires && html`<${Facts} of=${[['Expires', date(entry.expires)]]} />`}
      ${may && html`<${Steps} name=${name} />`}`
    : entry.members ? html`<${Content} e=${{ text: JSON.stringify(entry.members, null, 2) }} />
      <${Facts} of=${[['Members', count(entry.members.length)], ['Expires', entry.expires ? date(entry.expires) : 'never']]} />`
    : html`<${Content} e=${entry} />
      <${Facts} of=${[['Type', entry.type], ['Size', bytes(entry.size)], ['Version', html`<code>${entry.etag.replaceAll('"', '')}</code>`], ['Expires', entry.expires ? date(entry.expires) : 'never']]} />`}
    ${entry && html`<div class="row">
      ${entry.text !== null && entry.text !== undefined && html`<button class="button" onClick=${() => copy(entry.text)}><${Icon} name="copy" />Copy</button>`}
      ${may && entry.text !== null && entry.text !== undefined && html`<button class="button" onClick=${() => setOpen({ View: Edit, entry })}>Edit</button>`}
      ${may && html`<button class="button danger" onClick=${() => setOpen({ View: Delete, entry, done: close })}>Delete</button>`}</div>`}
    ${open && html`<${open.View} ...${open} name=${name} close=${() => setOpen(null)} />`}<//>`;
}

// A counter or a set may change all the time, so only the deletion of a value has a subject.
const Delete = ({ name, entry, ...form }) => html`<${Form} id="delete-key" ...${form} title="Delete this key?" danger verb="Delete key" subject=${entry.etag && subjectOf(name, entry)}
  act=${(send) => send('DELETE', path`/v1/kv/${name}`).then(() => tell(`${name} deleted.`))}><p><code>${name}</code> will be deleted on all nodes.</p><//>`;

function Content({ e }) {
  if (e.text === null) {
    const head = Array.from(e.data.slice(0, 256), (b) => b.toString(16).padStart(2, '0')).join(' ');
    return html`<pre class="snippet" tabindex="0">${head}${e.data.length > 256 ? ' …' : ''}</pre><p class="hint">Binary data: first bytes.</p>`;
  }
  return html`<pre class="snippet" tabindex="0">${e.text || ' '}</pre>`;
}

// secondsLeft returns the remaining lifetime of a key by the node's clock, or undefined if the key does not expire.
async function secondsLeft(name) {
  const { headers } = await read(path`/v1/kv/${name}`, { raw: true });
  if (!headers.has('Expires')) return undefined;
  const now = Date.parse(headers.get('Date')) || Date.now();
  return Math.max(1, Math.round((Date.parse(headers.get('Expires')) - now) / 1000));
}

// checkJSON warns of a text that is not what its type says. The store takes it anyway.
function checkJSON(type, text) {
  try {
    if (text && /json/.test(type)) JSON.parse(text);
    return '';
  } catch (err) {
    return `This is not valid JSON: ${err.message}`;
  }
}

const Area = ({ type, value, set, help, rows }) => html`<${Field} label="Content" fault=${checkJSON(type, value)} help=${help}>${(a) => html`
  <textarea ...${a} rows=${rows} spellcheck=${false} value=${value} onInput=${(e) => set(e.target.value)}></textarea>`}<//>`;

function Edit({ name, entry, close }) {
  // A browser turns each end of a line into a line feed.
  const lineEnds = new Set(entry.text.match(/\r\n|\r|\n/g));
  const [lineEnd = '\n'] = lineEnds;
  const shown = entry.text.replace(/\r\n?/g, '\n');
  const [text, set] = useState(shown);
  const help = [
    entry.expires && `The value keeps its expiry: ${date(entry.expires)}.`,
    lineEnds.size > 1 && 'Its lines end in different ways. If you save it, all lines end as the first one does.',
  ].filter(Boolean).join(' ');
  const body = text.replaceAll('\n', lineEnd);
  const act = async (send) => {
    const lifetime = query({ ttl_seconds: await secondsLeft(name) }); // A write without it would end the expiry.
    await send('PUT', path`/v1/kv/${name}` + lifetime, { body, headers: { 'Content-Type': entry.type } });
    tell('Saved.');
  };
  return html`<${Form} id="edit-value" wide title=${`Edit ${name}`} verb="Save" ready=${text !== shown} subject=${{ ...subjectOf(name, entry), mine: { Content: body } }} act=${act} close=${close}>
    <${Area} type=${entry.type} help=${help} rows="12" value=${text} set=${set} /><//>`;
}

const most = Number.MAX_SAFE_INTEGER;

function Create({ close, done }) {
  const [name, setName] = useState('');
  const [what, setWhat] = useState('text/plain; charset=utf-8');
  const [text, setText] = useState('');
  const [ttl, setTTL] = useState('');
  const first = parsed(text) ?? 1;
  const seconds = parsed(ttl);
  const wrong = what === 'counter' ? whole(first, { low: -most, high: most }) || (first === 0 ? 'Must not be 0.' : '') : '';
  const wrongTTL = what === 'counter' ? '' : whole(seconds, { low: 1, high: most });
  // An increment takes no condition, so the form looks for the key first.
  const act = async (send, { mayBeDone }) => {
    if (!mayBeDone && await find('/v1/kv', 'keys', 'key', name)) throw new Error('This key already exists. Choose another name.');
    if (what === 'counter') await send('POST', path`/v1/kv/${name}/increment`, { body: { by: first } });
    else await send('PUT', path`/v1/kv/${name}` + query({ ttl_seconds: seconds }), { body: text, headers: { 'Content-Type': what, 'If-None-Match': '*' } });
  };
  return html`<${Form} id="create-value" title="New key" verb="Create" ready=${Boolean(name) && !checkName(name) && !wrong && !wrongTTL} act=${act} done=${() => done(name)} close=${close}>
    <${Text} label="Key" fault=${checkName(name)} maxlength="1024" value=${name} set=${setName} />
    <div class="field"><span class="label">Kind</span><${Segments} label="Kind" value=${what} choose=${setWhat} options=${[['text/plain; charset=utf-8', 'Text'], ['application/json', 'JSON'], ['counter', 'Counter']]} /></div>
    ${what === 'counter'
      ? html`<${Text} label="Initial value" fault=${wrong} inputmode="numeric" placeholder="1" value=${text} set=${setText} />`
      : html`<${Area} type=${what} rows="6" value=${text} set=${setText} />
        <${Text} label="Expires after, seconds" help="Empty: never." fault=${wrongTTL} inputmode="numeric" value=${ttl} set=${setTTL} />`}<//>`;
}
