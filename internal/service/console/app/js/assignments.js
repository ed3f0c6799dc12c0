// The policies that are assigned to agents.
import { html, useState } from './dom.js';
import { addressOf } from './address.js';
import { all, call, get, path, query } from './api.js';
import { useLoad } from './load.js';
import { Card, Dialog, Field, Loaded, Notice, tell } from './parts.js';
import { VirtualTable, usePages } from './virtual.js';
import { scaled } from './budgets.js';
import { useCurrency } from './limits.js';
import { limitsOf, sentenceOf } from './sentences.js';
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

/**
 * Assign is the dialog that changes the assignment of an agent.
 * @param {{agent: string, assignment?: Assignment, close: () => void, done: () => void}} props
 */
export function Assign({ agent, assignment, close, done }) {
  const policies = useLoad((signal) => all('/v1/policies', 'policies', signal), []);
  const currency = useCurrency();
  const [name, setName] = useState(assignment?.policy || '');
  const [amounts, setAmounts] = useState(new Map(Object.entries(assignment?.limits || {})));
  const [day, setDay] = useState(assignment?.month_start || '');
  const [fault, setFault] = useState('');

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
  const had = { policy: assignment?.policy || '', limits: assignment?.limits || {}, month_start: assignment?.month_start };
  const isValid = policies.data && !dayFault && !limits.some(faultOf) && canonical(body) !== canonical(had);

  const choose = (event) => {
    setName(event.target.value);
    setAmounts(new Map());
  };
  const save = async () => {
    if (!isValid) return;
    const address = path`/v1/agents/${agent}/policy`;
    try {
      const { data } = await (name ? call('PUT', address, { body }) : call('DELETE', address));
      tell(name ? `${agent} has the policy ${name}.` : `${agent} has no assignment.`);
      data.effects?.forEach((e) => { tell(e.text, 'bad'); });
      done();
      close();
    } catch (err) {
      setFault(err.message);
    }
  };
  return html`<${Dialog} title="Assign a policy" close=${close} form=${save} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button>
      <button class="button primary" disabled=${!isValid}>Save assignment</button>`}>
    <p><code>${agent}</code> keeps what it has used.</p>
    <${Loaded} of=${policies}>${(list) => html`
      <${Field} label="Assigned policy">${(f) => html`<select ...${f} value=${name} onChange=${choose}>
        <option value="">None: the name of the agent decides</option>
        ${list.filter((policy) => !policy.team).map((policy) => html`<option value=${policy.name}>${policy.name}</option>`)}
      </select>`}<//>`}<//>
    ${limits.map((limit) => html`
      <${Field} key=${limit.name} label=${`Own amount of ${limit.name}`} fault=${faultOf(limit)} help=${`Empty: ${sentenceOf(limit, currency)}.`}>
        ${(f) => html`<input ...${f} type="text" value=${amounts.get(limit.name) ?? ''}
          onInput=${(event) => setAmounts(new Map(amounts).set(limit.name, event.target.value))} />`}<//>`)}
    ${hasMonth && html`<${Field} label="First day of the month" fault=${dayFault} help="Empty: the day of the policy.">
      ${(f) => html`<input ...${f} type="text" inputmode="numeric" value=${day} onInput=${(event) => setDay(event.target.value)} />`}<//>`}
    ${fault && html`<${Notice} tone="bad">${fault}<//>`}<//>`;
}

/**
 * AssignedAgents lists the agents of a policy, if it has any.
 * @param {{policy: string}} props
 */
export function AssignedAgents({ policy }) {
  const pages = usePages(async (after, signal) => {
    const page = await get(`/v1/assignments${query({ policy, after, limit: 200 })}`, { signal });
    return { rows: page.assignments, next: page.next };
  }, [policy]);
  if (!pages.rows?.length && !pages.error) return null;
  return html`<${Card} flush title="Assigned agents">
    <${VirtualTable} caption="Agents with this policy" of=${pages} what="agents" rowKey=${(a) => a.agent} columns=${[
      { name: 'Agent', width: '38%', cell: (a) => html`<a class="name clip" href=${addressOf('agents', a.agent)}>${a.agent}</a>` },
      { name: 'Own terms', cell: (a) => html`<span class="two-lines">${a.problem || ownTerms(a) || '–'}</span>` },
    ]} /><//>`;
}
