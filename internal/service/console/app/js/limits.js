// Limits of policies in words, and their current state for an agent.
import { html } from './dom.js';
import { useLoad } from './load.js';
import { get } from './api.js';
import { Badge, Empty, Meter, Notice, Table } from './parts.js';
import { amount, units } from './budgets.js';
import { date, exact, money, percent, span } from './format.js';

const scopes = { agent: 'each agent', session: 'each session', group: 'all agents of the group' };

const modelsOf = (l) => (l.models ? `, only ${l.models.join(', ')}` : '');

// useCurrency returns the currency of the tenant's prices, which policies do not state. It is undefined until it is known.
export function useCurrency() {
  const { data } = useLoad((signal) => get('/v1/prices?limit=1', { signal }), []);
  return data ? data.prices[0]?.currency || 'USD' : undefined;
}

// every is the interval of a rate: "/min", "/5 min".
function every(seconds) {
  const unit = { 1: 's', 60: 'min', 3600: 'h', 86400: 'd' }[seconds];
  return unit ? `/${unit}` : ` in ${span(seconds * 1000)}`;
}

export const isWindow = (algorithm) => algorithm === 'fixed-window' || algorithm === 'sliding-window';

// bucketOf describes a limit: "60/min, burst 60", "60/min, sliding window", "$25.00 per day", "10 parallel calls". A limit that
// states no algorithm has that of its policy.
export function bucketOf(l, currency, policy = l) {
  if (l.capacity === undefined) return '';
  if (l.prepaid) return Number(l.capacity) ? `prepaid, from ${amount(l.unit, l.capacity, currency)}` : 'prepaid';
  if (Number(l.capacity) === 0) return '0: denies every call';
  const much = l.unit === 'money' ? money(String(l.capacity), currency) : exact(Number(l.capacity));
  if (l.per_run) return `${much} per run`;
  if (l.window) return `${much} per ${l.window.unit}${l.window.zone ? ` (${l.window.zone})` : ''}`;
  if (l.unit === 'concurrency') return `${much} parallel calls`;
  const algorithm = l.algorithm || policy.algorithm;
  if (isWindow(algorithm)) return `${much}${every(Number(l.interval_seconds))}, ${algorithm.replace('-', ' ')}`;
  if (!l.refill_rate) return much;
  return `${l.unit === 'money' ? money(l.refill_rate, currency) : exact(Number(l.refill_rate))}${every(Number(l.interval_seconds))}, burst ${much}`;
}

// summary describes all limits of a policy in one line.
export function summary(p, currency) {
  const isBudget = (l) => Boolean(l.window || l.prepaid);
  const shown = (p.limits || []).toSorted((a, b) => isBudget(b) - isBudget(a)).slice(0, 2);
  const named = [bucketOf(p), ...shown.map((l) => `${l.unit === 'money' ? '' : `${units[l.unit || 'tokens']}: `}${bucketOf(l, currency, p)}`)].filter(Boolean);
  const more = (p.limits?.length || 0) - shown.length;
  if (!named.length && !more) return p.parent ? 'limits of the parent' : '–';
  return [...named, more > 0 && `${more} more`].filter(Boolean).join(' + ');
}

// beyond lists the actions of a limit that is exceeded; empty if it denies.
export function beyond(l) {
  return [
    l.shadow && html`<${Badge} tone="accent">shadow<//> `,
    l.mode === 'strict' && html`<${Badge}>strict<//> `,
    l.on_exhaustion === 'throttle' && html`<${Badge}>then ${exact(Number(l.throttle_rate))} per second<//> `,
    l.on_exhaustion === 'allow_and_flag' && html`<${Badge}>then flagged<//> `,
    l.warn_at?.length > 0 && html`<${Badge}>warns at ${l.warn_at.map((w) => percent(w)).join(', ')}<//>`,
  ].filter(Boolean);
}

// Standing shows the current state of each limit of an agent, and the one with the longest wait.
export function Standing({ a }) {
  return html`
    ${a.chain?.length > 0 && html`<p class="chain">${a.chain.map((name, i) => html`${i > 0 && html`<span class="soft" aria-hidden="true"> → </span>`}<a class="name" href=${`#/policies/${encodeURIComponent(name)}`}>${name}</a>`)}</p>`}
    ${a.broken && html`<${Notice} tone="bad" title="The parent policies are invalid">${a.broken}<//>`}
    <${Table} caption="Limits of this agent" rows=${a.limits} rowKey=${(l) => `${l.policy}/${l.name}`} columns=${[
      { name: 'Limit', cell: (l) => html`<a class="name" href=${`#/policies/${encodeURIComponent(l.policy)}`}>${l.policy}</a>${l.name !== 'capacity' && html`<span class="name soft"> / ${l.name}</span>`}` },
      { name: 'Unit', hide: true, cell: (l) => html`<span class="soft">${units[l.unit] || l.unit} for ${scopes[l.scope] || l.scope}${modelsOf(l)}</span>` },
      { name: 'Remaining', cell: (l) => html`<${Meter} label=${`Remaining of ${l.policy}/${l.name}`} part=${Number(l.limit) ? Number(l.remaining) / Number(l.limit) : 0}
        said=${html`${amount(l.unit, l.remaining, l.currency)} <span class="soft">/ ${amount(l.unit, l.limit, l.currency)}</span>`} />` },
      { name: 'Full in', num: true, hide: true, cell: (l) => (l.period === 'none' ? 'prepaid' : l.period === 'run' ? 'per run' : l.reset_ms ? span(l.reset_ms) : 'now') },
      { name: 'Result', cell: (l) => html`<${Says} l=${l} a=${a} />` }]} />`;
}

function Says({ l, a }) {
  const binds = a.binding === (l.name === 'capacity' ? l.policy : `${l.policy}/${l.name}`);
  const wait = l.retry_after_ms && l.period !== 'none' ? `, ${span(l.retry_after_ms)}` : '';
  const word = l.would_allow && !l.shadow_denied ? html`<${Badge} tone="good">allows<//>${l.shadow && html`<${Badge} tone="accent">shadow<//>`}`
    : l.shadow || l.shadow_denied ? html`<${Badge} tone="accent">shadow: would deny${wait}<//>` : html`<${Badge} tone="bad">denies${wait}<//>`;
  return html`<span class="row tight">${word}
    ${binds && html`<${Badge} tone="bad">longest wait<//>`}
    ${l.reason === 'rights_elsewhere' && html`<${Badge} tone="warn">rights at ${l.elsewhere.length} other ${l.elsewhere.length === 1 ? 'node' : 'nodes'}<//>`}
    ${l.reason === 'no_rights' && html`<${Badge} tone="warn">no rights on this node<//>`}
    ${l.mode === 'strict' && html`<${Badge}>strict<//>`}
    ${l.rights?.map((h) => (h.remaining === undefined ? html`<${Badge} tone="warn">${h.name || h.node}: no answer<//>`
      : html`<${Badge}>${h.name || h.node} has ${amount(l.unit, h.remaining, l.currency)}<//>`))}
    ${l.flagged && html`<${Badge} tone="warn">flagged<//>`}
    ${l.throttled && html`<${Badge} tone="warn">throttled<//>`}
    ${l.exhausted_at && html`<${Badge} tone="warn">lasts until ${date(l.exhausted_at)}<//>`}
    ${l.warned > 0 && Number(l.remaining) > 0 && html`<${Badge} tone="warn">${percent(l.warned)} used<//>`}</span>`;
}

// LimitsOf shows the limits of a stored policy.
export function LimitsOf({ p }) {
  const currency = useCurrency();
  const rows = [
    ...(p.capacity === undefined ? [] : [{ ...p, name: 'capacity', unit: 'tokens' }]),
    ...(p.limits || []),
  ];
  if (!rows.length) return html`<${Empty} icon="policies" title="No limits">The limits of the parent policies apply.<//>`;
  return html`<${Table} caption="Limits of this policy" rows=${rows} rowKey=${(l) => l.name} columns=${[
    { name: 'Limit', cell: (l) => html`<span class="name">${l.name}</span>` },
    { name: 'Unit', cell: (l) => html`<span class="soft">${units[l.unit || 'tokens']}${l.scope ? ` for ${scopes[l.scope]}` : ''}${modelsOf(l)}</span>` },
    { name: 'Limit value', cell: (l) => [bucketOf(l, currency, p), ...Object.entries(l.weights || {}).map(([name, w]) => `${name} × ${w}`)].join(', ') },
    { name: 'When exceeded', hide: true, cell: (l) => (beyond(l).length ? beyond(l) : html`<span class="soft">denied</span>`) }]} />`;
}
