// The frame of the console: navigation, routing, keyboard shortcuts, and notices for all pages.
import { html, render, useEffect, useRef, useState, useStore } from './dom.js';
import { can, scoped, session, signIn, signOut } from './session.js';
import { live } from './live.js';
import { EnforcementOff } from './refusals.js';
import { Dialog, Empty, Fault, Icon, Loading, Notice, Text, Toasts } from './parts.js';
import { TakenCreditQuestion } from './takencredit.js';
import { key } from './api.js';
import { arrive, focusHeading, place } from './place.js';
import { Secret } from './secret.js';

// pages lists the pages by the first segment of their address. A page is loaded on its first use.
const pages = [
  { id: 'mine', name: 'My spending', needs: ['read'], load: () => import('./pages/mine.js'), at: 'y' },
  { id: 'overview', name: 'Overview', needs: [], load: () => import('./pages/overview.js'), at: 'o' },
  { id: 'spending', name: 'Spending', needs: ['read'], load: () => import('./pages/spending.js'), at: 'm' },
  { id: 'teams', name: 'Teams', needs: ['read'], load: () => import('./pages/teams.js'), at: 'e' },
  { id: 'cluster', name: 'Cluster', needs: ['view'], load: () => import('./pages/cluster.js'), at: 'c' },
  { id: 'agents', name: 'Agents', group: 'Limits', needs: ['read'], load: () => import('./pages/agents.js'), at: 'a' },
  { id: 'pools', name: 'Pools and refill', needs: ['read'], load: () => import('./pages/pools.js'), at: 'p' },
  { id: 'policies', name: 'Policies', needs: ['read'], load: () => import('./pages/policies.js'), at: 'l' },
  { id: 'store', name: 'Store', group: 'Data', needs: ['read'], load: () => import('./pages/store.js'), at: 's' },
  { id: 'usage', name: 'Statements and prices', needs: ['read'], load: () => import('./pages/usage.js'), at: 'u' },
  { id: 'access', name: 'Tenants and keys', group: 'Administration', needs: ['read'], load: () => import('./pages/access.js'), at: 't' },
  { id: 'audit', name: 'Audit log', needs: ['inspect'], load: () => import('./pages/audit.js'), at: 'd' },
];

// inScope reports whether a page has anything to show to a key. Most are about the whole tenant.
function inScope(p, who) {
  if (!scoped(who)) return p.id !== 'mine';
  if (who.role === 'agent') return Boolean({ mine: true, teams: who.lead, agents: !who.lead, store: who.kv_prefix }[p.id]);
  return Boolean({ mine: who.agents, overview: true, access: true, cluster: true, agents: who.agents, store: who.kv_prefix }[p.id]);
}

const shown = (s) => pages.filter((p) => inScope(p, s.who) && p.needs.every((r) => s.who?.rights.includes(r)));

function firstPage(who) {
  if (who.lead) return 'teams';
  return who.role === 'agent' ? 'mine' : 'overview';
}

function App() {
  const s = useStore(session);
  const where = useStore(place);
  useRetry(s);
  if (s.state === 'locked') return html`<${Gate} error=${s.error} />`;
  if (!s.who) {
    return html`<div class="gate"><section class="card"><div class="body">${s.state === 'lost'
      ? html`<${Fault} error=${s.error} retry=${() => signIn()} />` : html`<${Loading} />`}</div></section></div>`;
  }
  return html`<${Shell} s=${s} where=${{ ...where, page: where.page || firstPage(s.who) }} /><${TakenCreditQuestion} />`;
}

// useRetry reconnects while the node is not reachable.
function useRetry(s) {
  useEffect(() => {
    if (s.state !== 'lost') return undefined;
    const t = setTimeout(() => signIn(), 2000);
    return () => clearTimeout(t);
  }, [s]);
}

// The first page of a visit leaves the focus before the skip link. Each later page takes the focus.
let focusesHeading = false;

// Gate is the sign-in form. Only this tab stores the key.
function Gate({ error }) {
  const [secret, set] = useState('');
  const [busy, setBusy] = useState(false);
  const had = key.get() && !key.get().startsWith('owner_'); // The pass of a link ends with the first key.
  const enter = async (e) => {
    e.preventDefault();
    if (!secret.trim()) return;
    setBusy(true);
    focusesHeading = true;
    await signIn(secret);
    setBusy(false);
  };
  const none = /none exists yet/.test(error?.message || '');
  return html`<main class="gate" id="main"><section class="card"><form class="body" onSubmit=${enter}>
    <img src="icon.svg" alt="" />
    <div><h1 tabindex="-1">Sign in to clawd</h1><p class="soft">${none
      ? html`This node has no API key yet and serves only programs on its own machine. Create the first key there: <code>clawd key create --role admin</code>`
      : 'This node requires an API key. The key determines what you can see and change.'}</p></div>
    <${Text} label="API key" fault=${had && error && !none && !busy ? 'The key is not valid: it is unknown, expired or revoked, or was copied with other characters.' : ''}
      help="This browser tab stores the key until you close it, and sends it only to this node." type="password" name="key" placeholder="ock_…" value=${secret} set=${set} autofocus />
    <button class="button primary" disabled=${busy || !secret.trim()}>${busy ? 'Signing in…' : 'Sign in'}</button>
  </form></section></main>`;
}

function Shell({ s, where }) {
  const list = shown(s);
  const [open, setOpen] = useState(false);
  const [help, setHelp] = useState(false);
  const menu = useRef(null);
  useEffect(() => setOpen(false), [where.hash]);
  useShortcuts(list, { help: () => setHelp(true), close: () => setOpen(false) });
  return html`<div class="shell">
    <a class="skip" href="#main" onClick=${(e) => { e.preventDefault(); focusHeading(); }}>Skip to the page</a>
    <nav class=${`side ${open ? 'open' : ''}`} aria-label="Pages" id="pages">
      <a class="brand" href="#/"><img src="icon.svg" alt="" />clawd</a>
      <${Links} list=${list} now=${where.page} />
      <div class="foot"><span>${s.who.lead ? 'lead' : s.who.role}${s.who.key ? ` · ${s.who.tenant}` : ' · no key required'}</span>
        <span><a href="docs">API reference</a></span></div>
    </nav>
    <button class=${`veil ${open ? 'open' : ''}`} aria-label="Close the menu" tabindex=${open ? 0 : -1} onClick=${() => { setOpen(false); menu.current?.focus(); }}></button>
    <header class="top">
      <button class="button ghost menu-button" ref=${menu} aria-expanded=${String(open)} aria-controls="pages" onClick=${() => setOpen(!open)}><${Icon} name="menu" /><span class="hidden-visually">Menu</span></button>
      <${Pulse} s=${s} />
      <span class="spring"></span>
      <${Theme} />
      ${s.who.key
        ? html`<button class="button ghost" onClick=${() => signOut()} aria-label="Sign out" title="Remove the key from this tab"><${Icon} name="key" /><span class="hide-narrow">Sign out</span></button>`
        : html`<${Unlock} />`}
    </header>
    <main id="main">
      <${Troubles} s=${s} />
      <${Content} list=${list} where=${where} key=${where.page} />
    </main>
    ${help && html`<${Help} list=${list} close=${() => setHelp(false)} />`}
  </div>`;
}

function Links({ list, now }) {
  const groups = [];
  for (const p of list) {
    if (p.group || !groups.length) groups.push({ name: p.group, pages: [] });
    groups[groups.length - 1].pages.push(p);
  }
  return groups.map((g) => html`${g.name && html`<p class="group" id=${`group-${g.name}`}>${g.name}</p>`}
    <ul aria-labelledby=${g.name ? `group-${g.name}` : null}>${g.pages.map((p) => html`
      <li><a href=${`#/${p.id}`} aria-current=${p.id === now ? 'page' : null}><${Icon} name=${p.id} />${p.name}</a></li>`)}</ul>`);
}

const states = {
  open: ['good', 'Live'], connecting: ['warn', 'Connecting'], lost: ['bad', 'Disconnected'], refused: ['warn', 'Not live'], off: [],
};

// Pulse shows the name of the node and the state of the live connection.
function Pulse({ s }) {
  const l = useStore(live);
  const [tone, word] = states[s.state === 'lost' ? 'lost' : l.state];
  return html`<div class="where"><span>${l.node || location.host}</span></div>
    ${word && html`<span class="live" role="status"><span class=${`dot ${tone} ${tone === 'good' ? 'beat' : ''}`}></span>${word}</span>`}`;
}

function Theme() {
  const [choice, set] = useState(window.clawdTheme.choice);
  const next = { system: 'light', light: 'dark', dark: 'system' };
  const icon = { system: 'system', light: 'sun', dark: 'moon' };
  const go = () => { window.clawdTheme.choose(next[choice]); set(next[choice]); };
  return html`<button class="button ghost" onClick=${go} title=${`Theme: ${choice}`} data-theme-button><${Icon} name=${icon[choice]} /><span class="hidden-visually">Theme: ${choice}</span></button>`;
}

// Unlock lets a user without a key enter one with more permissions.
function Unlock() {
  const [open, set] = useState(false);
  const [secret, setSecret] = useState('');
  const enter = (e) => { e.preventDefault(); set(false); signIn(secret); };
  return html`<button class="button ghost" aria-label="Use a key" onClick=${() => set(true)}><${Icon} name="key" /><span class="hide-narrow">Use a key</span></button>
    ${open && html`<${Dialog} title="Use an API key" close=${() => set(false)} form=${{ onSubmit: enter }} footer=${html`
      <button type="button" class="button" onClick=${() => set(false)}>Cancel</button><button class="button primary" disabled=${!secret.trim()}>Use key</button>`}>
      <${Text} label="API key" help="This browser tab stores the key until you close it." type="password" value=${secret} set=${setSecret} /><//>`}`;
}

// titleOfTrouble names the nodes that are down, if the problem is about the members.
function titleOfTrouble(problem, down = []) {
  if (!problem.startsWith('members:') || !down.length) return 'This node is degraded';
  return `${down.join(', ')} ${down.length > 1 ? 'are' : 'is'} down`;
}

// Troubles shows notices that concern all pages.
function Troubles({ s }) {
  const l = useStore(live);
  const lost = s.state === 'lost' || l.state === 'lost';
  return html`<div class="notices" aria-live="polite">
    ${lost && html`<${Notice} tone="bad" title="Disconnected">The node does not respond. The page shows the last known state and reconnects automatically.<//>`}
    ${!lost && l.last?.degraded?.map((d) => html`<${Notice} tone="warn" key=${d} title=${titleOfTrouble(d, l.last.down)}>${d}<//>`)}
    ${!lost && can('read') && !scoped(s.who) && html`<${EnforcementOff} />`}
    ${!can('manage') && !can('store') && !s.who.lead && html`<${Notice}>Read-only: this key does not permit changes.<//>`}
  </div>`;
}

// Content loads and renders a page. It focuses the heading, so that screen readers announce the page.
function Content({ list, where }) {
  const page = pages.find((p) => p.id === where.page);
  const allowed = page && list.includes(page);
  const [View, setView] = useState(null);
  const [error, setError] = useState(null);
  useEffect(() => {
    if (allowed) page.load().then((m) => setView(() => m.default), setError);
  }, [page, allowed]);
  useEffect(() => {
    document.title = page ? `${page.name} · clawd` : 'clawd';
    if (!View) return;
    if (focusesHeading) focusHeading();
    focusesHeading = true;
    scrollTo(0, 0);
  }, [View, where.path]);
  if (!page) return html`<section class="card"><${Empty} icon="search" title="Page not found" action=${html`<a class="button" href="#/">First page</a>`} /></section>`;
  if (!allowed) return html`<section class="card"><${Empty} icon="key" title="No permission">The role ${session.get().who.role} does not permit access to ${page.name}.<//></section>`;
  if (error) return html`<section class="card"><${Fault} error=${{ status: 0, message: error.message, unreachable: true }} retry=${() => location.reload()} /></section>`;
  if (!View) return html`<section class="card"><${Loading} lines=${6} /></section>`;
  return html`<${View} rest=${where.rest} isNew=${where.isNew} query=${where.query} key=${where.path} />`;
}

// useShortcuts handles / (search), g and a letter (page), and ? (help).
function useShortcuts(list, act) {
  useEffect(() => {
    let going = 0;
    const pressed = (e) => {
      if (e.ctrlKey || e.metaKey || e.altKey) return;
      if (e.key === 'Escape') act.close();
      if (/^(INPUT|TEXTAREA|SELECT)$/.test(e.target.tagName) || document.querySelector('dialog[open]')) return;
      if (e.key === '/') {
        const field = document.querySelector('[data-search]');
        if (field) { e.preventDefault(); field.focus(); }
      } else if (e.key === '?') {
        act.help();
      } else if (e.key === 'g') {
        going = Date.now();
        return;
      } else if (Date.now() - going < 1500) {
        const page = list.find((p) => p.at === e.key);
        if (page) location.hash = `#/${page.id}`;
      }
      going = 0;
    };
    addEventListener('keydown', pressed);
    return () => removeEventListener('keydown', pressed);
  });
}

const Help = ({ list, close }) => html`<${Dialog} title="Keyboard shortcuts" close=${close} footer=${html`<button class="button" onClick=${close}>Close</button>`}>
  <dl class="keys"><dt><kbd>/</kbd></dt><dd>Search on this page</dd>
  ${list.map((p) => html`<dt><kbd>g</kbd> <kbd>${p.at}</kbd></dt><dd>${p.name}</dd>`)}
  <dt><kbd>?</kbd></dt><dd>Show this list</dd></dl><//>`;

// The address that `clawd key link` prints proves that the reader runs this node: with it, the first API key can be created.
const pass = /^#owner=(owner_[\w-]+)$/.exec(location.hash);
if (pass) {
  key.set(pass[1]);
  history.replaceState(null, '', '#/access');
  arrive();
}
signIn();
render(html`<${App} /><${Secret} /><${Toasts} />`, document.getElementById('app'));
