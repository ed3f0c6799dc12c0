// The open reservations of an agent.
import { html, useState } from './dom.js';
import { can } from './session.js';
import { useLoad } from './load.js';
import { call, get, path, query } from './api.js';
import { Badge, Card, Confirm, Loaded, Table, tell } from './parts.js';
import { count, plural, span } from './format.js';

const shown = 50;

export function Holds({ agent, done }) {
  const load = useLoad((signal) => get(path`/v1/agents/${agent}/reservations` + query({ limit: shown }), { signal }), [agent], { every: 2000 });
  const [cancel, setCancel] = useState(null);
  const d = load.data;
  const held = d?.holds.reduce((sum, h) => sum + h.tokens, 0);
  const hint = d?.holds.length ? `${count(held)} tokens are reserved` : 'tokens reserved for calls in progress';
  return html`<${Card} flush title="Open reservations" hint=${hint}>
    <${Loaded} of=${load}>${() => (d.holds.length ? html`
      <${Table} caption="Open reservations" rows=${d.holds} rowKey=${(h) => h.id} columns=${columns(setCancel)} />
      ${d.next && html`<p class="status-line">Only the first ${count(shown)} are shown.</p>`}`
      : html`<p class="hint inset">No open reservations.</p>`)}<//>
    ${cancel && html`<${Confirm} title="Cancel this reservation?" danger verb="Cancel reservation" close=${() => setCancel(null)} act=${async () => {
      const { data } = await call('DELETE', path`/v1/reservations/${cancel.id}`);
      tell(`Reservation cancelled, ${plural(data.returned, 'token')} returned.`);
      load.reload();
      done?.();
    }}><p>Its tokens return to the bucket${cancel.used > 0 ? `, except for ${plural(cancel.used, 'token')} already reported as used` : ''}. The program can no longer settle it.</p><//>`}<//>`;
}

const columns = (cancel) => [
  { name: 'Reservation', cell: (h) => html`<code class="soft" title=${h.id}>${h.id}</code>` },
  { name: 'Reserved', num: true, cell: (h) => count(h.tokens) },
  { name: 'Used', num: true, hide: true, cell: (h) => count(h.used) },
  { name: 'Expires in', num: true, cell: (h) => span(Math.max(0, Date.parse(h.expires_at) - Date.now())) },
  { name: 'On expiry', hide: true, cell: (h) => html`<${Badge}>${h.on_expiry === 'cancel' ? 'return tokens' : 'count as used'}<//>` },
  can('consume') && { name: html`<span class="hidden-visually">Actions</span>`, num: true, cell: (h) => html`<button class="button small" aria-label=${`Cancel reservation ${h.id}`} onClick=${() => cancel(h)}>Cancel</button>` },
].filter(Boolean);
