// @ts-check
// The limits in the form of a policy: one row of fields for each, which reads as a sentence.
import { html, useRef, useState } from './dom.js';
import { Icon, Select, Text } from './parts.js';
import { canonical } from './changes.js';
import { number } from './checks.js';
import { checkAmount, checkWarnings, fractions, scaled } from './budgets.js';
import {
  amountOf, canBeOwn, hasOwnBurst, isBucket, limitsOf, methodOf, methodsOf, nameFor, ownName, periodOf, refills, scopes, stored, units,
  withAmount, withLimits, withPeriod, withUnit,
} from './sentences.js';

/** @typedef {import('./sentences.js').Limit} Limit */

const periods = [
  ['second', 'per second'], ['minute', 'per minute'], ['hour', 'per hour'], ['day', 'per day'], ['week', 'per week'], ['month', 'per month'],
  ['other', 'in another interval'], ['run', 'per run of an agent'], ['prepaid', 'prepaid'],
];

const methods = {
  'token-bucket': ['refilled evenly', 'A token bucket: the amount comes back bit by bit. The burst is the most that an agent can save up.'],
  'sliding-window': ['sliding window', 'No span of this length has more than the amount.'],
  'fixed-window': ['fixed window', 'The whole amount comes back at once, at the end of each period.'],
  budget: ['calendar budget', 'The whole amount comes back when the calendar begins a new period. An edit keeps what was spent.'],
};

const percentages = (list) => list?.map?.((w) => `${Number((w * 100).toFixed(4))}%`).join(', ');

const withoutDeny = (action) => (action === 'deny' ? '' : action);

// terms are the rare fields of a limit, in the form of the editor's fields.
export const terms = [
  { name: 'warn_at', label: 'Warnings', view: percentages },
  { name: 'on_exhaustion', label: 'When exceeded', options: [['', 'deny'], ['throttle', 'allow some calls as debt'], ['allow_and_flag', 'allow and flag all calls']],
    view: withoutDeny },
  { name: 'throttle_rate', label: 'Throttle rate, per second' },
  { name: 'shadow', label: 'Denials', options: [['', 'enforce'], ['true', 'only record (shadow)']], view: (isShadow) => (isShadow ? 'true' : '') },
];

/**
 * @param {Limit} l
 * @param {Limit[]} all
 */
function faultsOf(l, all) {
  const isFraction = isBucket(l) && hasOwnBurst(l) && !number(l.refill_rate, { above: true }); // Only a capacity must be whole.
  const isValidName = /^[\w.-]{1,32}$/.test(l.name ?? '');
  const needsInterval = refills(l) && Number(l.capacity) !== 0;
  return {
    amount: isFraction ? '' : checkAmount(l.unit, amountOf(l)),
    burst: isBucket(l) && l.capacity !== amountOf(l) ? checkAmount(l.unit, l.capacity) : '',
    interval: needsInterval ? number(l.interval_seconds, { above: true, need: true }) : '',
    warn_at: checkWarnings(l.warn_at),
    throttle_rate: l.on_exhaustion === 'throttle' ? number(scaled(l.throttle_rate), { above: true, need: true }) : '',
    name: isValidName ? all.some((other) => other !== l && other.name === l.name) && 'Another limit has this name.' : 'Enter up to 32 letters, digits, dots and hyphens.',
  };
}

// checkLimits returns the first fault among the limits of a policy.
export function checkLimits(p) {
  const all = limitsOf(p);
  const needsLimit = !p.parent && !p.team && p.weight === undefined && p.guarantee === undefined;
  if (!all.length && needsLimit) return 'Add a limit, or name a parent policy.';
  return all.flatMap((l) => Object.values(faultsOf(l, all))).find(Boolean) || '';
}

// Typed keeps the text as it was typed until the field loses the focus.
function Typed({ value, set, may, ...field }) {
  const [text, setText] = useState(null);
  return html`<${Text} ...${field} readonly=${!may} value=${text ?? value ?? ''} set=${(typed) => { setText(typed); set(typed); }} onBlur=${() => setText(null)} />`;
}

const Choice = ({ may, ...field }) => html`<${Select} ...${field} disabled=${!may} />`;

// Sentence has the fields that say how much a limit allows. For Envoy, a policy can make its own limit a fixed window.
function Sentence({ l, fault, change, currency, isEnvoyWindow, may }) {
  // Both stay chosen while the user types a number that happens to equal the amount, or a usual interval.
  const [keepsBurst, keepBurst] = useState(hasOwnBurst(l));
  const [isOtherInterval, chooseOther] = useState(periodOf(l) === 'other');
  const period = isOtherInterval && refills(l) ? 'other' : periodOf(l);
  const burst = keepsBurst && Number(l.capacity) !== 0 ? l.capacity : undefined;
  const setBurst = (text) => {
    keepBurst(text.trim() !== '');
    change(withAmount(l, amountOf(l), scaled(text)));
  };
  // Each of several changes of the period in a row starts from the same limit, so that a period on the way drops no setting.
  const trip = useRef({ from: l, to: l });
  const setPeriod = (chosen) => {
    const from = canonical({ ...trip.current.to, name: l.name }) === canonical(l) ? trip.current.from : l;
    trip.current = { from, to: withPeriod(from, chosen) };
    chooseOther(chosen === 'other');
    change({ ...trip.current.to, name: l.name });
  };
  const hasPeriod = l.unit !== 'concurrency';
  const possible = hasPeriod && !isEnvoyWindow ? methodsOf(period) : [];
  return html`<div class="sentence">
    <${Typed} label="Amount" value=${amountOf(l)} set=${(text) => change(withAmount(l, scaled(text), burst))} fault=${fault.amount} may=${may} />
    <${Choice} label="Unit" value=${l.unit || 'tokens'} set=${(unit) => change(withUnit(l, unit))} may=${may}
      options=${Object.entries({ ...units, money: currency || 'money' })} />
    ${hasPeriod && html`<${Choice} label="Period" value=${period} set=${setPeriod} may=${may} options=${periods} />`}
    ${hasPeriod && period === 'other' && html`<${Typed} label="Interval, seconds" value=${l.interval_seconds} fault=${fault.interval} may=${may}
      set=${(text) => change({ ...l, interval_seconds: scaled(text) })} />`}
    ${possible.length > 1 && html`<${Choice} label="Counted as" value=${methodOf(l)} set=${(method) => change(withPeriod(l, period, method))} may=${may}
      options=${possible.map((id) => [id, methods[id][0]])} />`}
    ${isBucket(l) && !isEnvoyWindow && html`<${Typed} label="Burst" placeholder=${String(amountOf(l) ?? '')} value=${burst} set=${setBurst} fault=${fault.burst} may=${may} />`}
  </div>
  <p class="hint">${l.prepaid ? 'The amount is the balance before any top-up.' : methods[isEnvoyWindow ? 'fixed-window' : methodOf(l)]?.[1]}</p>`;
}

// Terms has the rare fields of a limit. They are folded away, unless one of them is wrong, or changes what the sentence means.
function Terms({ l, fault, change, may }) {
  const [isOpen, open] = useState(Boolean(withoutDeny(l.on_exhaustion) || l.shadow || l.allowance || l.models || (l.scope && !l.per_run)));
  const set = (fields) => change({ ...l, ...fields });
  const [warnings, exhaustion, throttle, shadow] = terms;
  const onlyInJSON = Object.keys({ ...l, ...l.window }).filter((name) => ['rollover', 'anchor', 'weights', 'unknown_cost', 'mode'].includes(name));
  const hasAmounts = l.unit !== 'concurrency';
  return html`<details open=${isOpen || Boolean(fault.name || fault.warn_at || fault.throttle_rate)} onToggle=${(e) => open(e.target.open)}>
    <summary>More about this limit</summary>
    <div class="fields">
      <${Choice} label="For" value=${l.scope || ''} set=${(scope) => set({ scope: scope || undefined })} may=${may}
        help="As usual: each agent. In a parent policy: the whole team."
        options=${[['', 'as usual'], ...Object.entries(scopes)]} />
      ${hasAmounts && html`
        <${Typed} label="Only for models" placeholder="all; or gpt-5*, o3" may=${may} value=${l.models?.join?.(', ')}
          set=${(text) => set({ models: text.trim() ? text.split(/[\s,]+/).filter(Boolean) : undefined })} />
        <${Typed} label=${warnings.label} placeholder="80%, 100%" help="100% also reports the first denial." fault=${fault.warn_at} may=${may}
          value=${percentages(l.warn_at)} set=${(text) => set({ warn_at: text.trim() ? fractions(text) : undefined })} />
        <${Choice} label=${exhaustion.label} value=${withoutDeny(l.on_exhaustion) || ''} options=${exhaustion.options} may=${may}
          set=${(action) => set({ on_exhaustion: action || undefined, throttle_rate: undefined })} />`}
      ${l.on_exhaustion === 'throttle' && html`<${Typed} label=${throttle.label} value=${l.throttle_rate} fault=${fault.throttle_rate} may=${may}
        set=${(text) => set({ throttle_rate: stored(l, scaled(text)) })} />`}
      ${(l.allowance || (l.unit === 'money' && l.window?.unit === 'month')) && html`<${Choice} label="Beside prepaid credit" may=${may}
        value=${l.allowance ? 'true' : ''} options=${[['', 'a call must fit both'], ['true', 'an allowance that pays first']]}
        set=${(chosen) => set({ allowance: chosen ? true : undefined })} />`}
      ${methodOf(l) === 'budget' && html`<${Typed} label="Time zone" placeholder="UTC" may=${may} value=${l.window.zone}
        set=${(zone) => set({ window: { ...l.window, zone: zone.trim() || undefined } })} />`}
      ${l.name !== ownName && html`
        <${Choice} label=${shadow.label} value=${l.shadow ? 'true' : ''} options=${shadow.options} may=${may} set=${(chosen) => set({ shadow: chosen ? true : undefined })} />
        <${Typed} label="Name of the limit" value=${l.name} fault=${fault.name} may=${may} set=${(name) => name !== ownName && set({ name })} />`}
    </div>
    ${onlyInJSON.length > 0 && html`<p class="hint">The JSON has further settings of this limit: ${onlyInJSON.join(', ')}.</p>`}</details>`;
}

// LimitRows edits all limits of a policy. saved is the policy as the node has it.
export function LimitRows({ draft, saved, replace, fault, currency, may }) {
  // A policy has its own limit first, but a row must stay in its place when it becomes the own one.
  const [order, setOrder] = useState([]);
  const all = limitsOf(draft).toSorted((a, b) => order.indexOf(a.name) - order.indexOf(b.name));
  const store = (limits) => {
    setOrder(limits.map((l) => l.name));
    replace(withLimits(draft, limits));
  };
  // A stored limit keeps its name, because its usage and the customers' own amounts belong to that name.
  const named = (next, old) => {
    const others = all.filter((l) => l !== old);
    const isSaved = limitsOf(saved).some((l) => l.name === old.name);
    const hasAutomaticName = next.name === old.name && old.name === nameFor(old, others);
    const needsName = old.name === ownName ? !canBeOwn(next) : hasAutomaticName && !isSaved;
    return needsName ? { ...next, name: nameFor(next, others) } : next;
  };
  const add = () => {
    const l = { name: '', unit: 'requests', capacity: 60, refill_rate: 60, interval_seconds: 60, algorithm: 'token-bucket' };
    store([...all, { ...l, name: nameFor(l, all) }]);
  };
  return html`${all.map((l, i) => {
    const row = { l, may, fault: faultsOf(l, all), change: (next) => store(all.with(i, named(next, l))) };
    return html`<div class="limit" role="group" aria-label=${`Limit ${l.name}`} key=${`${i} of ${all.length}`}>
      <${Sentence} ...${row} currency=${currency} isEnvoyWindow=${l.name === ownName && draft.envoy?.fixed_window} />
      <${Terms} ...${row} />
      ${may && html`<button type="button" class="button small ghost remove" onClick=${() => store(all.toSpliced(i, 1))}>Remove limit</button>`}</div>`;
  })}
    ${!all.length && html`<p class=${fault ? 'fault' : 'hint'}>${fault || 'This policy has no limit of its own.'}</p>`}
    ${may && html`<div class="row"><button type="button" class="button" onClick=${add}><${Icon} name="plus" />Add limit</button>
      <span class="hint">A call must pass all limits.</span></div>`}`;
}
