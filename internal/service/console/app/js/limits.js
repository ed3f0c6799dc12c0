// Limits of policies in words, and their current state for an agent.
import { html } from './dom.js';
import { addressOf } from './address.js';
import { useLoad } from './load.js';
import { get } from './api.js';
import { Badge, Meter, Notice } from './parts.js';
import { Table } from './table.js';
import { amount } from './budgets.js';
import { limitsOf, refills, scopes, sentenceOf, units } from './sentences.js';
import { date, percent, span } from './format.js';

const modelsOf = (l) => (l.models ? `, only ${l.models.join(', ')}` : '');

// useCurrency returns the currency of the tenant's prices, which policies do not state. It is undefined until it is known.
export function useCurrency() {
  const { data } = useLoad((signal) => get('/v1/prices?limit=1', { signal }), []);
  return data ? data.prices[0]?.currency || 'USD' : undefined;
}

// summary describes the limits of a policy in one line, its budgets first.
export function summary(p, currency) {
  const all = limitsOf(p).toSorted((a, b) => refills(a) - refills(b));
  if (!all.length) return p.parent ? 'limits of the parent' : '–';
  return [...all.slice(0, 2).map((l) => sentenceOf(l, currency)), all.length > 2 && `${all.length - 2} more`].filter(Boolean).join(' + ');
}

// Standing shows the current state of each limit of an agent, and the one with the longest wait.
export function Standing({ a }) {
  return html`
    ${a.chain?.length > 0 && html`<p class="chain">${a.chain.map((name, i) => html`${i > 0 && html`<span class="soft" aria-hidden="true"> → </span>`}<a class="name" href=${addressOf('policies', name)}>${name}</a>`)}</p>`}
    ${a.broken && html`<${Notice} tone="bad" title="The parent policies are invalid">${a.broken}<//>`}
    <${Table} caption="Limits of this agent" rows=${a.limits} rowKey=${(l) => `${l.policy}/${l.name}`} columns=${[
      { name: 'Limit', cell: (l) => html`<a class="name" href=${addressOf('policies', l.policy)}>${l.policy}</a>${l.name !== 'capacity' && html`<span class="name soft"> / ${l.name}</span>`}` },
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
