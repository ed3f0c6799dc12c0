// The policies that are assigned to agents.
import { html, useState } from './dom.js';
import { addressOf } from './address.js';
import { all, get, path } from './api.js';
import { useLoad } from './load.js';
import { Card, Loaded, Select, Text, tell } from './parts.js';
import { Form } from './submit.js';
import { List, useList } from './table.js';
import { scaled } from './budgets.js';
import { useCurrency } from './limits.js';
import { hasOwnBurst, limitsOf, sentenceOf, withCapacity } from './sentences.js';
import { canonical } from './changes.js';
import { number, parsed, whole } from './checks.js';
import { exact } from './format.js';

/** @typedef {{policy: string, limits?: Record<string, number>, month_start?: number, problem?: string}} Assignment */

/**
 * ownTerms says how an assignment differs from its policy.
 * @param {Assignment} assignment
 */
export function ownTerms(assignment) {
  const terms = Object.entries(assignment.limits || {}).map(([name, amount]) => `${name}: ${exact(amount)}`);
  if (assignment.month_start) terms.push(`months begin on day ${assignment.month_start}`);
  return terms.join('; ');
}

// ownLimits returns the limits of a policy that count each agent by itself.
const ownLimits = (policy) => limitsOf(policy || {}).filter((limit) => limit.scope !== 'group');

// termsOf writes an assignment as flat fields, for a comparison.
const termsOf = (a) => ({
  Policy: a?.policy || undefined, 'First day of the month': a?.month_start,
  ...Object.fromEntries(Object.entries(a?.limits || {}).map(([name, amount]) => [`Own amount of ${name}`, amount && Number(amount)])),
});

export const stateOf = (agent) => get(path`/v1/agents/${agent}`);

// subjectOf is the subject of a form that replaces the assignment of an agent.
export const subjectOf = (state, mine) => ({
  value: termsOf(state.assignment), mine: termsOf(mine), read: async () => ({ value: termsOf((await stateOf(state.agent)).assignment) }),
});

// Assign is the form that changes the assignment of an agent.
export function Assign({ agent, state, close }) {
  const { assignment } = state;
  const policies = useLoad((signal) => all('/v1/policies', 'policies', signal), []);
  const currency = useCurrency();
  const [name, setName] = useState(assignment?.policy || '');
  const [amounts, setAmounts] = useState(new Map(Object.entries(assignment?.limits || {})));
  const [day, setDay] = useState(assignment?.month_start || '');

  const limits = ownLimits(policies.data?.find((policy) => policy.name === name));
  const hasMonth = limits.some((limit) => limit.window?.unit === 'month');
  const amountOf = (limit) => scaled(amounts.get(limit.name));
  const faultOf = (limit) => (limit.unit === 'money' ? number : whole)(amountOf(limit), { high: 1e12 });
  const dayFault = hasMonth && whole(parsed(day), { low: 1, high: 31 });
  const body = {
    policy: name,
    limits: Object.fromEntries(limits.map((limit) => [limit.name, amountOf(limit)])),
    month_start: hasMonth ? parsed(day) : undefined,
  };
  const subject = subjectOf(state, body);
  const isValid = Boolean(policies.data) && !dayFault && !limits.some(faultOf) && canonical(subject.mine) !== canonical(subject.value);

  const choose = (chosen) => {
    setName(chosen);
    setAmounts(new Map());
  };
  const act = async (send) => {
    const { data } = await send(name ? 'PUT' : 'DELETE', path`/v1/agents/${agent}/policy`, name ? { body } : {});
    tell(name ? `${agent} has the policy ${name}.` : `${agent} has no assignment.`);
    for (const e of data.effects || []) tell(e.text, 'bad');
  };
  const helpOf = (limit) => (amountOf(limit) === undefined || faultOf(limit) ? `Empty: ${sentenceOf(limit, currency)}.`
    : `Allows ${sentenceOf(withCapacity(limit, amountOf(limit)), currency)}.`);
  return html`<${Form} id="assign" title="Assign a policy" verb="Save assignment" ready=${isValid} subject=${subject} act=${act} close=${close}>
    <p><code>${agent}</code> keeps what it has used.</p>
    <${Loaded} of=${policies}>${(list) => html`<${Select} label="Assigned policy" value=${name} set=${choose}
      options=${[['', 'None: the name of the agent decides'], ...list.filter((policy) => !policy.team).map((policy) => policy.name)]} />`}<//>
    ${limits.map((limit) => html`<${Text} key=${limit.name} label=${`Own ${hasOwnBurst(limit) ? 'burst' : 'amount'} of ${limit.name}`} fault=${faultOf(limit)}
      help=${helpOf(limit)} value=${amounts.get(limit.name) ?? ''} set=${(text) => setAmounts(new Map(amounts).set(limit.name, text))} />`)}
    ${hasMonth && html`<${Text} label="First day of the month" fault=${dayFault} help="Empty: the day of the policy." inputmode="numeric" value=${day} set=${setDay} />`}<//>`;
}

/**
 * AssignedAgents lists the agents of a policy, if it has any.
 * @param {{policy: string}} props
 */
export function AssignedAgents({ policy }) {
  const list = useList('/v1/assignments', 'assignments', { policy });
  if (list.isEmpty && !list.error) return null;
  return html`<${Card} flush title="Assigned agents">
    <${List} caption="Agents with this policy" of=${list} rowKey=${(a) => a.agent} columns=${[
      { name: 'Agent', width: '38%', cell: (a) => html`<a class="name clip" href=${addressOf('agents', a.agent)}>${a.agent}</a>` },
      { name: 'Own terms', cell: (a) => html`<span class="two-lines">${a.problem || ownTerms(a) || '–'}</span>` },
    ]} /><//>`;
}
