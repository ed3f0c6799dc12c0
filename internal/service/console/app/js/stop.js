// The emergency stop of an agent.
import { html, useState } from './dom.js';
import { path } from './api.js';
import { Notice, Text, tell } from './parts.js';
import { Form } from './submit.js';
import { date } from './format.js';

// StopNotice shows that an agent is stopped, and offers to resume it.
export function StopNotice({ stop, resume }) {
  if (!stop) return null;
  return html`<${Notice} tone="bad" title=${stop.reason}
    action=${resume && html`<button class="button small" onClick=${resume}>Resume</button>`}>
    Stopped ${date(stop.stopped_at)}${stop.stopped_by && ` by ${stop.stopped_by}`}. All calls are denied on all nodes.<//>`;
}

export const Resume = ({ state: { stopped }, close }) => html`<${Form} id="resume" title="Resume this agent?" verb="Resume" close=${close} act=${async (send) => {
  const { effect } = (await send('POST', path`/v1/agents/${stopped.agent}/resume`)).data;
  if (effect) tell(effect.text, 'warn');
  tell(`${stopped.agent} resumed.`);
}}><p><code>${stopped.agent}</code> continues within its limits.</p><//>`;

export function Stop({ agent, close }) {
  const [reason, set] = useState('');
  const act = async (send) => {
    const { data } = await send('POST', path`/v1/agents/${agent}/stop`, { body: { reason } });
    tell(data.effect?.text || `${agent} stopped.`);
  };
  return html`<${Form} id="stop" title="Stop this agent?" verb="Stop agent" danger act=${act} close=${close}>
    <p>All calls of <code>${agent}</code> are denied on all nodes until it is resumed. Open reservations can still be settled.</p>
    <${Text} label="Reason" help="The agent receives it in its denials." maxlength="512" value=${reason} set=${set} /><//>`;
}
