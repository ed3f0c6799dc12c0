// What a change does in money, as the node reports it before the change is made.
import { html, useState } from './dom.js';
import { useLoad } from './load.js';
import { call } from './api.js';
import { Dialog, Notice, tell } from './parts.js';

const lifts = (effects) => effects.some((e) => e.lifts);

const destroysCredit = (effects) => effects.some((e) => e.kind === 'destroys_credit' || e.kind === 'takes_credit');

function warningOf(effects) {
  if (destroysCredit(effects)) return 'This change destroys credit';
  if (effects.some((e) => e.kind === 'denies')) return 'This change denies active agents';
  return lifts(effects) ? 'This change lifts a limit' : '';
}

export const EffectList = ({ effects }) => effects.length > 0 && html`<${Notice} tone=${warningOf(effects) ? 'warn' : 'info'}
  title=${warningOf(effects) || 'Effect of this change'}>${effects.map((e) => html`<span class="effect">${e.text}</span>`)}<//>`;

// Effects shows the effects of a change of policies, which is a body for POST /v1/changes. The request that makes the change reports
// why it is invalid, so only a conflict appears here.
export function Effects({ change }) {
  const load = useLoad(async (signal) => (await call('POST', '/v1/effects', { body: change, signal })).data, [JSON.stringify(change)]);
  if (load.error?.status === 409) return html`<${Notice} tone="bad" title="The node will reject this change">${load.error.message}<//>`;
  return load.data && html`<${EffectList} effects=${load.data.effects} />`;
}

// ChangeDialog makes a change of a team or a member. request is {method, path, body, headers}, or null while the form is incomplete.
// If a dry run shows that the change lifts a limit, revokes a key or denies active agents, the dialog shows its effects and asks
// again, unless its own text has announced them.
export function ChangeDialog({ title, verb, danger, announced, request, done, close, children }) {
  const [shown, show] = useState(null); // {request, effects}
  const [fault, setFault] = useState('');
  const [busy, setBusy] = useState(false);
  const text = JSON.stringify(request);
  const asked = shown?.request === text;
  const send = async (suffix) => (await call(request.method, request.path + suffix, request)).data;
  const go = async () => {
    if (!request || busy) return;
    setBusy(true);
    setFault('');
    try {
      const { effects } = asked ? shown : await send('?dry_run=true');
      if (!asked && !announced && effects.some((e) => e.lifts || e.kind === 'revokes_keys' || e.kind === 'denies')) {
        show({ request: text, effects });
      } else {
        const result = await send('');
        if (!asked) result.effects.forEach((e) => { tell(e.text, 'info'); });
        close();
        done(result);
      }
    } catch (err) {
      setFault(err.message.replace(/^members\[0\] /, ''));
    }
    setBusy(false);
  };
  return html`<${Dialog} title=${title} close=${close} form=${go} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button>
      <button class=${`button ${danger ? 'danger' : 'primary'}`} disabled=${!request || busy}>${asked ? `Yes, ${verb.toLowerCase()}` : verb}</button>`}>
    ${children}
    ${asked && html`<${EffectList} effects=${shown.effects} />`}
    ${fault && html`<${Notice} tone="bad">${fault}<//>`}<//>`;
}
