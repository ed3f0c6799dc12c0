// The open reservations of an agent.
import { html, useState } from './dom.js';
import { can } from './session.js';
import { path } from './api.js';
import { Badge, Card, tell } from './parts.js';
import { Form } from './submit.js';
import { List, actions, useList } from './table.js';
import { count, plural, span } from './format.js';

export function Holds({ agent }) {
  const list = useList(path`/v1/agents/${agent}/reservations`, 'holds', {}, { every: 2000 });
  const [cancel, setCancel] = useState(null);
  const held = list.rows.reduce((sum, h) => sum + h.tokens, 0);
  return html`<${Card} flush title="Open reservations" hint=${list.isEmpty ? 'tokens reserved for calls in progress' : `these rows reserve ${plural(held, 'token')}`}>
    <${List} of=${list} caption="Open reservations" rowKey=${(h) => h.id} columns=${columns(setCancel)} empty=${html`<p class="hint inset">No open reservations.</p>`} />
    ${cancel && html`<${Form} id="cancel-reservation" title="Cancel this reservation?" danger verb="Cancel reservation" close=${() => setCancel(null)} act=${async (send) => {
      const { data } = await send('DELETE', path`/v1/reservations/${cancel.id}`);
      tell(`Reservation cancelled, ${plural(data.returned, 'token')} returned.`);
    }}><p>Its tokens return to the bucket${cancel.used > 0 ? `, except for ${plural(cancel.used, 'token')} already reported as used` : ''}. The program can no longer settle it.</p><//>`}<//>`;
}

const columns = (cancel) => [
  { name: 'Reservation', cell: (h) => html`<code class="soft" title=${h.id}>${h.id}</code>` },
  { name: 'Reserved', num: true, cell: (h) => count(h.tokens) },
  { name: 'Used', num: true, hide: true, cell: (h) => count(h.used) },
  { name: 'Expires in', num: true, cell: (h) => span(Math.max(0, Date.parse(h.expires_at) - Date.now())) },
  { name: 'On expiry', hide: true, cell: (h) => html`<${Badge}>${h.on_expiry === 'cancel' ? 'return tokens' : 'count as used'}<//>` },
  can('consume') && actions((h) => html`<button class="button small" aria-label=${`Cancel reservation ${h.id}`} onClick=${() => cancel(h)}>Cancel</button>`),
];
