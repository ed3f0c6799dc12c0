// The dialog that reverses a change in the audit log.
import { html, useState } from './dom.js';
import { useLoad } from './load.js';
import { call, path } from './api.js';
import { Dialog, Loading, Notice, tell } from './parts.js';
import { EffectList } from './effects.js';
import { plural } from './format.js';

// shownLines bounds the preview of a change with thousands of objects.
const shownLines = 100;

function Preview({ of }) {
  const stays = of.effects.filter((e) => e.kind === 'not_undone');
  const hidden = of.changes.length - shownLines;
  return html`
    <p>${of.changes.length ? 'The undo makes these changes, on all nodes:' : 'Everything is as before the change already.'}</p>
    ${of.changes.length > 0 && html`<div class="snippet diff" tabindex="0" role="region" aria-label="Changes">
      ${of.changes.slice(0, shownLines).map((line) => html`<div>${line}</div>`)}
      ${hidden > 0 && html`<div>and ${plural(hidden, 'further change')}</div>`}</div>`}
    <${EffectList} effects=${of.effects.filter((e) => !stays.includes(e))} />
    ${stays.length > 0 && html`<${Notice} tone="warn" title="This is not undone">${stays.map((e) => html`<span class="effect">${e.text}</span>`)}<//>`}`;
}

// UndoDialog shows what the undo of a request would do, and then makes it.
export function UndoDialog({ request, done, close }) {
  const route = path`/v1/audit/${request}/undo`;
  const preview = useLoad(async (signal) => (await call('POST', `${route}?dry_run=true`, { signal })).data, [request]);
  const [fault, setFault] = useState('');
  const [busy, setBusy] = useState(false);
  const isPossible = preview.data?.changes.length > 0;
  const go = async () => {
    if (!isPossible || busy) return;
    setBusy(true);
    setFault('');
    try {
      const { data } = await call('POST', route);
      tell(`Undid the change of ${plural(data.changes.length, 'object')}.`);
      close();
      done();
    } catch (err) {
      setFault(err.message);
      setBusy(false);
    }
  };
  return html`<${Dialog} title="Undo this change?" wide close=${close} form=${go} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button>
      <button class="button primary" disabled=${!isPossible || busy}>Undo change</button>`}>
    ${preview.data && html`<${Preview} of=${preview.data} />`}
    ${!preview.data && !preview.error && html`<${Loading} />`}
    ${preview.error && html`<${Notice} tone="bad" title="This change cannot be undone">${preview.error.message}<//>`}
    ${fault && html`<${Notice} tone="bad">${fault}<//>`}<//>`;
}
