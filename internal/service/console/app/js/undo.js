// The dialog that reverses a change in the audit log.
import { html } from './dom.js';
import { useLoad } from './load.js';
import { dryRun, path } from './api.js';
import { Loading, Notice, tell } from './parts.js';
import { Form } from './submit.js';
import { Table } from './table.js';
import { EffectList } from './effects.js';
import { plural } from './format.js';

function Preview({ of }) {
  const stays = of.effects.filter((e) => e.kind === 'not_undone');
  return html`
    <p>${of.changes.length ? 'The undo makes these changes, on all nodes:' : 'Everything is as before the change already.'}</p>
    ${of.changes.length > 0 && html`<${Table} caption="Changes" rows=${of.changes} rowKey=${String} columns=${[{ name: 'Change', cell: (line) => html`<span class="wraps">${line}</span>` }]} />`}
    <${EffectList} effects=${of.effects.filter((e) => !stays.includes(e))} />
    ${stays.length > 0 && html`<${Notice} tone="warn" title="Check this after the undo">${stays.map((e) => html`<span class="effect">${e.text}</span>`)}<//>`}`;
}

// UndoDialog shows what the undo of a request would do, and then makes it.
export function UndoDialog({ request, close }) {
  const route = path`/v1/audit/${request}/undo`;
  const preview = useLoad((signal) => dryRun('POST', route, { signal }), [request]);
  const act = async (send) => tell(`Undid the change of ${plural((await send('POST', route)).data.changes.length, 'object')}.`);
  return html`<${Form} id="undo" title="Undo this change?" verb="Undo change" wide ready=${preview.data?.changes.length > 0} act=${act} close=${close}>
    ${preview.data && html`<${Preview} of=${preview.data} />`}
    ${preview.loading && html`<${Loading} />`}
    ${preview.error && html`<${Notice} tone="bad" title="This change cannot be undone">${preview.error.message}<//>`}<//>`;
}
