// @ts-check
// The dialog that changes the amounts of one agent, and leaves the other agents of its policy alone.
import { html, useState } from './dom.js';
import { call, path } from './api.js';
import { Dialog, Field, Notice, tell } from './parts.js';
import { checkAmount, scaled } from './budgets.js';
import { useCurrency } from './limits.js';
import { amountOf, limitsOf, periodText, resized, sentenceOf, units, withLimits } from './sentences.js';

/** @typedef {{agent: string, policy: import('./sentences.js').Policy, policy_source: string, assigned?: boolean, assignment?: import('./assignments.js').Assignment}} AgentState */

// A shared limit would change for other agents, too, and a prepaid balance grows by top-ups.
const isResizable = (l) => l.scope !== 'group' && !l.prepaid;

/**
 * wayOf says how an agent gets its own amounts, which depends on why it has its policy.
 * @param {AgentState} a
 * @returns {{text: string, save: (amounts: Map<string, number>) => Promise<{data: any}>}}
 */
function wayOf(a) {
  const withAmounts = (p, amounts) => withLimits(p, limitsOf(p).map((l) => (amounts.has(l.name) ? resized(l, amounts.get(l.name)) : l)));
  if (a.policy_source === 'default') {
    const { name, ...terms } = a.policy;
    const policy = terms.inline ? terms : { allow_inline: true, ...terms }; // as the default policy does, unless it says otherwise
    return {
      text: 'It has the default policy now, so it gets a policy with its own name.',
      save: (amounts) => call('PUT', path`/v1/policies/${a.agent}`, { body: withAmounts(policy, amounts), headers: { 'If-None-Match': '*' } }),
    };
  }
  if (a.policy_source === 'exact' && !a.assigned) {
    const save = async (amounts) => {
      const address = path`/v1/policies/${a.policy.name}`;
      const { data, etag } = await call('GET', address);
      return call('PUT', address, { body: withAmounts(data, amounts), headers: { 'If-Match': etag } });
    };
    return { text: `The policy ${a.policy.name} is only for this agent, so that policy changes.`, save };
  }
  const save = (amounts) => {
    const changed = limitsOf(a.policy).filter((l) => amounts.has(l.name)).map((l) => [l.name, Number(resized(l, amounts.get(l.name)).capacity)]);
    const kept = a.assigned ? a.assignment : undefined;
    const body = { policy: a.policy.name, limits: { ...kept?.limits, ...Object.fromEntries(changed) }, month_start: kept?.month_start };
    return call('PUT', path`/v1/agents/${a.agent}/policy`, { body });
  };
  const assigned = a.assigned ? '' : ' The agent is then assigned to that policy, and keeps it even if the pattern changes.';
  return { text: `The other agents of the policy ${a.policy.name} keep their amounts.${assigned}`, save };
}

/** @param {{state: AgentState, close: () => void, done: () => void}} props */
export function GiveMore({ state, close, done }) {
  const [a] = useState(state); // The page refreshes the state while the user types.
  const currency = useCurrency();
  const [typed, setTyped] = useState(new Map());
  const [fault, setFault] = useState('');
  const limits = limitsOf(a.policy).filter(isResizable);
  const way = wayOf(a);
  const changed = limits.filter((l) => typed.has(l.name) && scaled(typed.get(l.name)) !== Number(amountOf(l)));
  const faultOf = (l) => changed.includes(l) && checkAmount(l.unit, typed.get(l.name));
  const isValid = changed.length > 0 && !changed.some(faultOf);
  const save = async () => {
    if (!isValid) return;
    try {
      const { data } = await way.save(new Map(changed.map((l) => [l.name, Number(scaled(typed.get(l.name)))])));
      tell(`${a.agent} has its new amounts.`);
      data?.effects?.forEach((e) => { tell(e.text, 'info'); });
      done();
      close();
    } catch (err) {
      setFault(/** @type {Error} */ (err).message);
    }
  };
  const labelOf = (l) => {
    const unit = l.unit === 'money' ? currency || 'money' : units[l.unit || 'tokens'];
    return `${unit[0].toUpperCase()}${unit.slice(1)} ${periodText(l)}`.trim();
  };
  return html`<${Dialog} title=${`Give ${a.agent} more`} close=${close} form=${save} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button primary" disabled=${!isValid}>Save amounts</button>`}>
    <p>${limits.length ? `The agent keeps what it has used. ${way.text}` : 'This agent has no limit of its own.'}</p>
    ${limits.map((l) => html`<${Field} key=${l.name} label=${labelOf(l)} fault=${faultOf(l)} help=${`Now: ${sentenceOf(l, currency)}.`}>${(f) => html`
      <input ...${f} type="text" value=${typed.get(l.name) ?? amountOf(l)} onInput=${(e) => setTyped(new Map(typed).set(l.name, e.target.value))} />`}<//>`)}
    <p class="soft">To add to a budget only once, or to a prepaid balance, use Top up on the agent's page. To raise a limit that a team shares, edit the team's policy.</p>
    ${fault && html`<${Notice} tone="bad">${fault}<//>`}<//>`;
}
