// The emergency stop of an agent.
import { html, useEffect, useRef, useState } from './dom.js';
import { call, path } from './api.js';
import { Confirm, Dialog, Field, Notice, tell } from './parts.js';
import { date } from './format.js';

// StopNotice shows that an agent is stopped, and offers to resume it.
export function StopNotice({ stop, resume }) {
  if (!stop) return null;
  return html`<${Notice} tone="bad" title=${stop.reason}
    action=${resume && html`<button class="button small" onClick=${resume}>Resume</button>`}>
    Stopped ${date(stop.stopped_at)}${stop.stopped_by && ` by ${stop.stopped_by}`}. All calls are denied on all nodes.<//>`;
}

// Halt asks for confirmation, and stops or resumes the agent.
export function Halt({ agent, stop, act, close, done }) {
  if (act === 'stop') return html`<${Stop} agent=${agent} close=${close} done=${done} />`;
  if (act !== 'resume' || !stop) return null;
  return html`<${Confirm} title="Resume this agent?" verb="Resume" close=${close} act=${async () => {
    const { effect } = (await call('POST', path`/v1/agents/${stop.agent}/resume`)).data;
    if (effect) tell(effect.text, 'warn');
    tell(`${stop.agent} resumed.`);
    done();
  }}><p><code>${stop.agent}</code> continues within its limits.</p><//>`;
}

function Stop({ agent, close, done }) {
  const [reason, set] = useState('');
  const [fault, setFault] = useState('');
  const first = useRef(null);
  useEffect(() => first.current?.focus(), []);
  const go = async () => {
    try {
      const { data } = await call('POST', path`/v1/agents/${agent}/stop`, { body: { reason } });
      tell(data.effect?.text || `${agent} stopped.`);
      done();
      close();
    } catch (err) {
      setFault(err.message);
    }
  };
  return html`<${Dialog} title="Stop this agent?" close=${close} form=${go} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button danger">Stop agent</button>`}>
    <p>All calls of <code>${agent}</code> are denied on all nodes until it is resumed. Open reservations can still be settled.</p>
    <${Field} label="Reason" fault=${fault} help="The agent receives it in its denials.">${(f) => html`<input ...${f} ref=${first} type="text" maxlength="512" value=${reason} onInput=${(e) => set(e.target.value)} />`}<//><//>`;
}
