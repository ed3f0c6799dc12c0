// The forms that give one agent its own amounts, and take them away again. The other agents of its policy keep their amounts.
import { html, useState } from './dom.js';
import { get, path, read } from './api.js';
import { useLoad } from './load.js';
import { Text, tell } from './parts.js';
import { Form } from './submit.js';
import { Effects } from './effects.js';
import { stateOf, subjectOf } from './assignments.js';
import { checkAmount, scaled } from './budgets.js';
import { useCurrency } from './limits.js';
import { amountOf, limitsOf, periodText, resized, sentenceOf, units, withCapacity, withLimits } from './sentences.js';

// A shared limit would change for other agents, too, and a prepaid balance grows by top-ups.
const isResizable = (l) => l.scope !== 'group' && !l.prepaid;

const hasOwnPolicy = (a) => a.policy_source === 'exact' && !a.assigned;
const hasPlan = (a) => a.policy_source !== 'default' && !hasOwnPolicy(a);
const withAmounts = (p, amounts) => withLimits(p, limitsOf(p).map((l) => (amounts.has(l.name) ? resized(l, amounts.get(l.name)) : l)));

// save gives an agent amounts, in a way that depends on why it has its policy. An amount that equals the plan's ends the own one.
async function save(send, a, amounts) {
  if (a.policy_source === 'default') {
    const { name, ...terms } = a.policy;
    const policy = terms.inline ? terms : { allow_inline: true, ...terms }; // as the default policy does, unless it says otherwise
    return send('PUT', path`/v1/policies/${a.agent}`, { body: withAmounts(policy, amounts), headers: { 'If-None-Match': '*' } });
  }
  const address = path`/v1/policies/${a.policy.name}`;
  const { data: stored, etag } = await read(address);
  if (hasOwnPolicy(a)) return send('PUT', address, { body: withAmounts(stored, amounts), headers: { 'If-Match': etag } });
  const kept = a.assigned ? a.assignment : undefined;
  const own = limitsOf(stored).filter((l) => amounts.has(l.name)).map((l) => (
    [l.name, amounts.get(l.name) === Number(amountOf(l)) ? undefined : Number(resized(l, amounts.get(l.name)).capacity)]));
  const body = { policy: a.policy.name, limits: { ...kept?.limits, ...Object.fromEntries(own) }, month_start: kept?.month_start };
  return send('PUT', path`/v1/agents/${a.agent}/policy`, { body });
}

function wayOf(a) {
  if (a.policy_source === 'default') return 'It has the default policy now, so it gets a policy with its own name.';
  if (hasOwnPolicy(a)) return `The policy ${a.policy.name} is only for this agent, so that policy changes.`;
  return `The other agents of the policy ${a.policy.name} keep their amounts.${a.assigned ? '' : ' The agent is then assigned to that policy, and keeps it even if the pattern changes.'}`;
}

export function GiveMore({ state: a, close }) {
  const currency = useCurrency();
  const plan = useLoad(async (signal) => (hasPlan(a) ? get(path`/v1/policies/${a.policy.name}`, { signal }) : a.policy), []);
  const [typed, setTyped] = useState(new Map());
  const limits = limitsOf(a.policy).filter(isResizable);
  const changed = limits.filter((l) => typed.has(l.name) && scaled(typed.get(l.name)) !== Number(amountOf(l)));
  const faultOf = (l) => changed.includes(l) && checkAmount(l.unit, typed.get(l.name));
  const amounts = new Map(changed.filter((l) => !faultOf(l)).map((l) => [l.name, Number(scaled(typed.get(l.name)))]));
  // An assignment stores a whole burst, so the refill can differ a little from the typed amount.
  const resultOf = (l) => {
    if (!amounts.has(l.name)) return l;
    const basis = limitsOf(plan.data || a.policy).find((other) => other.name === l.name) || l;
    const wanted = resized(basis, amounts.get(l.name));
    return hasPlan(a) ? withCapacity(basis, Number(wanted.capacity)) : wanted;
  };
  const inWords = (list) => Object.fromEntries(list.filter(isResizable).map((l) => [`Limit ${l.name}`, sentenceOf(l, currency)]));
  const subject = {
    value: inWords(limits), mine: inWords(limits.map(resultOf)),
    read: () => stateOf(a.agent).then((state) => ({ state, value: inWords(limitsOf(state.policy)) })),
  };
  const act = async (send, { now }) => {
    const { data } = await save(send, now.state, amounts);
    tell(`${a.agent} has its new amounts.`);
    for (const e of data?.effects || []) tell(e.text, 'info');
  };
  const labelOf = (l) => {
    const unit = l.unit === 'money' ? currency || 'money' : units[l.unit || 'tokens'];
    return `${unit[0].toUpperCase()}${unit.slice(1)} ${periodText(l)}`.trim();
  };
  return html`<${Form} id="give-more" title=${`Give ${a.agent} more`} verb="Save amounts" ready=${changed.length > 0 && !changed.some(faultOf)} subject=${subject} act=${act} close=${close}>
    <p>${limits.length ? `The agent keeps what it has used. ${wayOf(a)}` : 'This agent has no limit of its own.'}</p>
    ${limits.map((l) => html`<${Text} key=${l.name} label=${labelOf(l)} fault=${faultOf(l)} help=${`${amounts.has(l.name) ? 'Then' : 'Now'}: ${sentenceOf(resultOf(l), currency)}.`}
      value=${typed.get(l.name) ?? amountOf(l)} set=${(text) => setTyped(new Map(typed).set(l.name, text))} />`)}
    <p class="soft">Remove own amounts, on the agent's page, takes this back. To add to a budget only once, or to a prepaid balance, use Top up.
      To raise a limit that a team shares, edit the team's policy.</p><//>`;
}

// hasOwnAmounts reports whether FollowPlan has anything to remove. The own policy of a member also makes it a member.
export const hasOwnAmounts = (a) => (hasOwnPolicy(a) ? !a.policy.parent : Boolean(a.assigned) && Object.keys(a.assignment.limits || {}).length > 0);

export const FollowPlan = ({ state, close }) => html`<${hasOwnPolicy(state) ? RemoveOwnPolicy : RemoveOwnAmounts} a=${state} close=${close} />`;

function RemoveOwnAmounts({ a, close }) {
  const body = { policy: a.assignment.policy, month_start: a.assignment.month_start };
  return html`<${Form} id="follow-plan" title="Remove the own amounts?" verb="Follow the plan" subject=${subjectOf(a, body)} close=${close}
      act=${(send) => send('PUT', path`/v1/agents/${a.agent}/policy`, { body })}>
    <p><code>${a.agent}</code> gets the amounts of the policy ${body.policy}, also when they change. It keeps what it has used.</p><//>`;
}

function RemoveOwnPolicy({ a, close }) {
  const { name } = a.policy;
  const subject = { value: a.policy, read: () => stateOf(a.agent).then((now) => ({ value: hasOwnPolicy(now) ? now.policy : undefined })) };
  return html`<${Form} id="remove-own-policy" title="Remove the own amounts?" verb="Delete its policy" danger subject=${subject} close=${close}
      act=${(send) => send('DELETE', path`/v1/policies/${name}`)}>
    <p>The policy ${name} is deleted. The agent then follows its assigned policy, a matching pattern, or the default policy.</p><${Effects} change=${{ delete: [name] }} /><//>`;
}
