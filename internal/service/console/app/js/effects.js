// What a change does in money, as the node reports it before the change is made.
import { html, useState } from './dom.js';
import { useLoad } from './load.js';
import { dryRun, effectsOf } from './api.js';
import { Notice, tell } from './parts.js';
import { Form, askAgain } from './submit.js';

function warningOf(effects) {
  if (effects.some((e) => e.kind === 'destroys_credit' || e.kind === 'takes_credit')) return 'This change destroys credit';
  if (effects.some((e) => e.kind === 'denies')) return 'This change denies active agents';
  if (effects.some((e) => e.lifts)) return 'This change lifts a limit';
  return effects.some((e) => e.kind === 'no_effect') ? 'This change may not do what you intend' : '';
}

export const EffectList = ({ effects }) => effects.length > 0 && html`<${Notice} tone=${warningOf(effects) ? 'warn' : 'info'}
  title=${warningOf(effects) || 'Effect of this change'}>${effects.map((e) => html`<span class="effect">${e.text}</span>`)}<//>`;

// Effects shows the effects of a change of policies, which is a body for POST /v1/changes. The request that makes the change reports
// why it is invalid, so that is not repeated here.
export function Effects({ change }) {
  const { data, error } = useLoad((signal) => effectsOf(change, signal), [JSON.stringify(change)]);
  if (error?.status === 409) return html`<${Notice} tone="bad" title="The node will reject this change">${error.message}<//>`;
  if (error && error.status !== 400) return html`<${Notice} tone="warn" title="The effects of this change are unknown">${error.message}<//>`;
  return data && html`<${EffectList} effects=${data} />`;
}

// ChangeForm makes a change of a team or a member. request is {method, path, body, headers}, or null while the form is incomplete.
// If a dry run shows that the change lifts a limit, revokes a key or denies active agents, the form shows its effects and asks
// again, unless its own text has announced them.
export function ChangeForm({ verb, announced, request, children, ...form }) {
  const [shown, show] = useState(null); // {request, effects} of the question, or the request that was sent without one
  const text = JSON.stringify(request);
  const asked = shown?.request === text;
  const act = async (send) => {
    const { effects } = asked || shown?.sent === text ? { effects: [] } : await dryRun(request.method, request.path, request);
    if (!announced && effects.some((e) => e.lifts || e.kind === 'revokes_keys' || e.kind === 'denies')) {
      show({ request: text, effects });
      return askAgain;
    }
    if (!asked) show({ sent: text });
    const { data } = await send(request.method, request.path, request);
    if (!asked) for (const e of data.effects) tell(e.text, 'info');
    return data;
  };
  return html`<${Form} ...${form} verb=${asked ? `Yes, ${verb.toLowerCase()}` : verb} ready=${Boolean(request)} act=${act}>
    ${children}${asked && html`<${EffectList} effects=${shown.effects} />`}<//>`;
}
