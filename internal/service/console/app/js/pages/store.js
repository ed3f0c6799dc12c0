// The key-value store: keys, values and live changes.
import { html, useEffect, useState } from '../dom.js';
import { can } from '../session.js';
import { call, get, path, query } from '../api.js';
import { follow } from '../events.js';
import { Badge, Card, Confirm, Dialog, Empty, Facts, Fault, Field, Icon, Loading, Notice, Page, Search, Segments, copy, tell } from '../parts.js';
import { VirtualTable, usePages } from '../virtual.js';
import { parsed, whole } from '../checks.js';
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

export default function Store({ query: q }) {
  const [prefix, setPrefix] = useState(q.get('prefix') || '');
  const [watching, setWatching] = useState(false);
  const [chosen, choose] = useState('');
  const [creating, create] = useState(false);
  const pages = usePages(async (after, signal) => {
    const d = await get(`/v1/kv${query({ prefix, after, limit: 200, values: true })}`, { signal });
    return { rows: d.keys.map(withPreview), next: d.next };
  }, [prefix]);
  const watch = useWatch(prefix, watching);
  const touched = new Set(watch.events.slice(0, 8).map((e) => e.key));
  const aside = chosen || watching;
  const rows = pages.rows.map((k) => (touched.has(k.key) ? { ...k, fresh: true } : k));
  useEffect(() => { // reload the list shortly after a change
    if (!watch.events.length) return undefined;
    const t = setTimeout(() => { if (pages.rows.length <= 200) pages.reload(); }, 1000);
    return () => clearTimeout(t);
  }, [watch.events[0]?.n]);
  return html`<${Page} title="Store" hint="Values, counters and sets, as known to this node." actions=${can('store') && html`<button class="button primary" onClick=${() => create(true)}><${Icon} name="plus" />New key</button>`}>
    <div class="toolbar">
      <${Search} label="Search keys by prefix" placeholder="Prefix…" value=${prefix} search=${setPrefix} />
      <label class="check"><input type="checkbox" checked=${watching} onChange=${(e) => setWatching(e.target.checked)} />Watch live</label>
    </div>
    <div class=${`split ${aside ? 'on' : ''}`}>
      <${Card} flush><${VirtualTable} caption="Keys" of=${{ ...pages, rows }} what="keys" rowKey=${(k) => k.key} columns=${[
        { name: 'Key', width: '35%', narrow: '55%', cell: (k) => html`<button class="button ghost small name clip" aria-pressed=${String(k.key === chosen)} title=${k.key} onClick=${() => choose(k.key)}>${k.key}</button>` },
        { name: 'Value', cell: (k) => html`<span class="name">${k.preview}</span>` },
        !aside && { name: 'Kind', hide: true, width: '7rem', cell: (k) => html`<${Badge} tone=${kindOf(k) === 'register' ? '' : 'accent'}>${kindOf(k) === 'register' ? 'value' : kindOf(k)}<//>` },
        !aside && { name: 'Size', num: true, hide: true, width: '6rem', cell: (k) => (k.kind === 'counter' ? html`<span class="soft">–</span>` : bytes(k.size || 0)) },
        !aside && { name: 'Expires', hide: true, width: '11.5rem', cell: (k) => html`<span class="soft">${k.expires_at ? date(k.expires_at) : 'never'}</span>` },
      ].filter(Boolean)} empty=${prefix
        ? html`<${Empty} icon="search" title="No matching keys" />`
        : html`<${Empty} icon="store" title="The store is empty">Store a value:<pre class="snippet">curl -X PUT --data hello '${location.origin}/v1/kv/greeting'</pre><//>`} /><//>
      ${(chosen || watching) && html`<div class="grid">
        ${chosen && html`<${Entry} name=${chosen} key=${chosen} changed=${watch.events.find((e) => e.key === chosen)?.n} close=${() => choose('')} gone=${() => { choose(''); pages.reload(); }} />`}
        ${watching && html`<${Watched} watch=${watch} prefix=${prefix} choose=${choose} />`}</div>`}
    </div>
    ${creating && html`<${Create} close=${() => create(false)} done=${(k) => { create(false); choose(k); pages.reload(); }} />`}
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
        const data = JSON.parse(e.data);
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

const said = (e) => (e.counter !== undefined ? `= ${count(e.counter)}` : e.value !== undefined ? e.value.slice(0, 80) : e.value_base64 ? 'bytes' : '');

// fetchEntry reads a value, a counter or a set. All can have the content type of JSON, but a counter has no ETag.
async function fetchEntry(name, signal) {
  const r = await call('GET', path`/v1/kv/${name}`, { signal, raw: true });
  const type = r.headers.get('Content-Type') || '';
  const expires = r.headers.get('Expires');
  if (!r.etag) return { counter: JSON.parse(new TextDecoder().decode(r.data)).value, expires };
  if (type === setType) return { members: JSON.parse(new TextDecoder().decode(r.data)), expires };
  let text = null;
  try { text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(r.data); } catch { /* not text */ }
  return { type, etag: r.etag, size: r.data.length, text: text !== null && !text.includes('\0') ? text : null, data: r.data, expires };
}

function Entry({ name, changed, close, gone }) {
  const [entry, setEntry] = useState(null);
  const [fault, setFault] = useState(null);
  const [act, setAct] = useState('');
  const load = (signal) => fetchEntry(name, signal).then((e) => { setEntry(e); setFault(null); }, (err) => { if (err.name !== 'AbortError') setFault(err); });
  useEffect(() => {
    const control = new AbortController();
    load(control.signal);
    return () => control.abort();
  }, [name, changed]);
  const add = async (by) => {
    try {
      const { data } = await call('POST', path`/v1/kv/${name}/increment`, { body: { by } });
      setEntry({ ...entry, counter: data.value });
    } catch (err) { tell(err.message, 'bad'); }
  };
  const may = can('store');
  return html`<${Card} title=${html`<span class="mono">${name}</span>`} actions=${html`<button class="button ghost small" onClick=${close}>Close</button>`}>
    ${fault ? html`<${Fault} error=${fault} retry=${() => load()} />` : !entry ? html`<${Loading} />` : entry.counter !== undefined ? html`
      <div class="level"><div class="big">${count(entry.counter)}</div></div>
      ${entry.expires && html`<${Facts} of=${[['Expires', date(entry.expires)]]} />`}
      ${may && html`<div class="row"><button class="button" onClick=${() => add(1)}>+1</button><button class="button" onClick=${() => add(-1)}>−1</button></div>`}`
    : entry.members ? html`<${Content} e=${{ type: setType, text: JSON.stringify(entry.members) }} />
      <${Facts} of=${[['Members', count(entry.members.length)], ['Expires', entry.expires ? date(entry.expires) : 'never']]} />`
    : html`<${Content} e=${entry} />
      <${Facts} of=${[['Type', entry.type], ['Size', bytes(entry.size)], ['Version', html`<code>${entry.etag.replaceAll('"', '')}</code>`], ['Expires', entry.expires ? date(entry.expires) : 'never']]} />`}
    ${entry && html`<div class="row">
      ${entry.text !== null && entry.text !== undefined && html`<button class="button" onClick=${() => copy(entry.text)}><${Icon} name="copy" />Copy</button>`}
      ${may && entry.text !== null && entry.text !== undefined && html`<button class="button" onClick=${() => setAct('edit')}>Edit</button>`}
      ${may && html`<button class="button danger" onClick=${() => setAct('delete')}>Delete</button>`}</div>`}
    ${act === 'edit' && html`<${Edit} name=${name} entry=${entry} close=${() => setAct('')} done=${() => { setAct(''); load(); }} />`}
    ${act === 'delete' && html`<${Confirm} title="Delete this key?" danger verb="Delete key" close=${() => setAct('')} act=${async () => {
      await call('DELETE', path`/v1/kv/${name}`);
      tell(`${name} deleted.`);
      gone();
    }}><p><code>${name}</code> will be deleted on all nodes.</p><//>`}<//>`;
}

function Content({ e }) {
  const json = e.text !== null && /json/.test(e.type);
  let text = e.text;
  if (json) { try { text = JSON.stringify(JSON.parse(text), null, 2); } catch { /* as it is */ } }
  if (text === null) {
    const head = Array.from(e.data.slice(0, 256), (b) => b.toString(16).padStart(2, '0')).join(' ');
    return html`<pre class="snippet" tabindex="0">${head}${e.data.length > 256 ? ' …' : ''}</pre><p class="hint">Binary data: first bytes.</p>`;
  }
  return html`<pre class="snippet" tabindex="0">${text.slice(0, 20000) || ' '}${text.length > 20000 ? '…' : ''}</pre>`;
}

// secondsLeft returns the remaining lifetime of a key by the node's clock, or undefined if the key does not expire.
async function secondsLeft(name) {
  const { headers } = await call('GET', path`/v1/kv/${name}`, { raw: true });
  if (!headers.has('Expires')) return undefined;
  const now = Date.parse(headers.get('Date')) || Date.now();
  return Math.max(1, Math.round((Date.parse(headers.get('Expires')) - now) / 1000));
}

function Edit({ name, entry, close, done }) {
  // A browser turns each end of a line into a line feed.
  const lineEnds = new Set(entry.text.match(/\r\n|\r|\n/g));
  const [lineEnd = '\n'] = lineEnds;
  const shown = entry.text.replace(/\r\n?/g, '\n');
  const [text, set] = useState(shown);
  const [fault, setFault] = useState('');
  const help = [
    entry.expires && `The value keeps its expiry: ${date(entry.expires)}.`,
    lineEnds.size > 1 && 'Its lines end in different ways. If you save it, all lines end as the first one does.',
  ].filter(Boolean).join(' ');
  const save = async () => {
    try {
      const lifetime = query({ ttl_seconds: await secondsLeft(name) }); // A write without it would end the expiry.
      await call('PUT', path`/v1/kv/${name}` + lifetime, { body: text.replaceAll('\n', lineEnd), headers: { 'Content-Type': entry.type, 'If-Match': entry.etag } });
      tell('Saved.');
      done();
    } catch (err) {
      setFault(err.status === 412 ? 'The value was changed by another user. Close this dialog to see the current value.' : err.message);
    }
  };
  return html`<${Dialog} wide title=${`Edit ${name}`} close=${close} form=${save} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button primary" disabled=${text === shown}>Save</button>`}>
    <${Field} label="Content" fault=${fault} help=${help}>${(a) => html`<textarea ...${a} rows="12" spellcheck="false" value=${text} onInput=${(e) => set(e.target.value)}></textarea>`}<//><//>`;
}

const most = Number.MAX_SAFE_INTEGER;

function Create({ close, done }) {
  const [name, setName] = useState('');
  const [what, setWhat] = useState('text/plain; charset=utf-8');
  const [text, setText] = useState('');
  const [ttl, setTTL] = useState('');
  const [fault, setFault] = useState('');
  const first = parsed(text) ?? 1;
  const seconds = parsed(ttl);
  const wrong = what === 'counter' ? whole(first, { low: -most, high: most }) || (first === 0 ? 'Must not be 0.' : '') : '';
  const wrongTTL = what === 'counter' ? '' : whole(seconds, { low: 1, high: most });
  const save = async () => {
    if (!name || wrong || wrongTTL) return;
    try {
      if (what === 'counter') await call('POST', path`/v1/kv/${name}/increment`, { body: { by: first } });
      else await call('PUT', path`/v1/kv/${name}` + query({ ttl_seconds: seconds }), { body: text, headers: { 'Content-Type': what, 'If-None-Match': '*' } });
      done(name);
    } catch (err) {
      setFault(err.status === 412 ? 'This key already exists.' : err.message);
    }
  };
  return html`<${Dialog} title="New key" close=${close} form=${save} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button primary" disabled=${!name || wrong || wrongTTL}>Create</button>`}>
    <${Field} label="Key" fault=${fault}>${(a) => html`<input ...${a} type="text" name="key" maxlength="1024" spellcheck="false" value=${name} onInput=${(e) => setName(e.target.value)} />`}<//>
    <div class="field"><span class="label">Kind</span><${Segments} label="Kind" value=${what} choose=${setWhat} options=${[['text/plain; charset=utf-8', 'Text'], ['application/json', 'JSON'], ['counter', 'Counter']]} /></div>
    ${what === 'counter'
      ? html`<${Field} label="Initial value" fault=${wrong}>${(a) => html`<input ...${a} type="text" inputmode="numeric" placeholder="1" value=${text} onInput=${(e) => setText(e.target.value)} />`}<//>`
      : html`<${Field} label="Content">${(a) => html`<textarea ...${a} name="content" rows="6" spellcheck="false" value=${text} onInput=${(e) => setText(e.target.value)}></textarea>`}<//>
        <${Field} label="Expires after, seconds" help="Empty: never." fault=${wrongTTL}>${(a) => html`<input ...${a} type="text" inputmode="numeric" value=${ttl} onInput=${(e) => setTTL(e.target.value)} />`}<//>`}<//>`;
}
