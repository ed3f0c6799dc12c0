// The dialog with a new API key. It is outside of all pages, because the new key may end the session of this tab.
import { html, store, useState, useStore } from './dom.js';
import { Dialog, Icon, Notice, copy } from './parts.js';
import { download } from './csv.js';

const shown = store(null);

// showSecret takes {name, key}, and either the member's key file or further content.
export const showSecret = shown.set;

export function Secret() {
  const of = useStore(shown);
  return of && html`<${View} key=${of.key} of=${of} />`;
}

function View({ of: { name, key, file, content } }) {
  const [isKept, setKept] = useState(false);
  const keep = async (text) => { if (await copy(text)) setKept(true); };
  const question = !isKept && 'You have not copied the key, and it is never shown again. Close anyway?';
  const close = () => shown.set(null);
  return html`<${Dialog} wide=${Boolean(file)} title=${file ? `Key of ${name}` : 'New API key'} close=${close} question=${question} footer=${html`
      ${file && html`<button class="button" onClick=${() => keep(`${file}\n`)}>Copy file</button>
        <button class="button" onClick=${() => { download(`${name}.env`, `${file}\n`, 'application/octet-stream'); setKept(true); }}>Download file</button>`}
      <button class="button primary" onClick=${() => (!question || confirm(question)) && close()}>Close</button>`}>
    <${Notice} tone="warn" title="This key is shown only once">
      ${file ? `Give ${name} the file below. It has the key with its base URLs.` : html`Store it now, for example in <code>CLAWD_API_KEY</code>.`}<//>
    <div class="secret"><code data-secret>${key}</code><button class="button" onClick=${() => keep(key)}><${Icon} name="copy" />Copy</button></div>
    ${file ? html`<div class="secret"><code class="key-file" tabindex="0">${file}</code></div>` : content}<//>`;
}
