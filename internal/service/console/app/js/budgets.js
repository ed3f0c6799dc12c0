// Budgets of agents and teams: their table, top-ups, and their rows in the form of a policy.
import { html, useState } from './dom.js';
import { can, scoped, session } from './session.js';
import { useLoad } from './load.js';
import { call, get, query } from './api.js';
import { Age, Badge, Card, Dialog, Field, Icon, Level, Meter, Notice, Table, tell } from './parts.js';
import { parsed } from './checks.js';
import { count, date, decimal, money, nanos } from './format.js';

export const units = { tokens: 'tokens', input_tokens: 'input tokens', cached_tokens: 'cached tokens', output_tokens: 'output tokens', requests: 'requests', money: 'money', concurrency: 'parallel calls' };

// amount formats a number of a limit: money with its currency, anything else without its unit.
export const amount = (unit, value, currency) => (unit === 'money' ? money(value, currency) : count(Number(value)));

// withUnit is amount with the unit in any case.
export const withUnit = (unit, value, currency) => (unit === 'money' ? money(value, currency) : `${count(Number(value))} ${units[unit || 'tokens']}`);

const isToppedUp = (b) => Boolean(b.topped_up) && b.period !== 'none';

// sizeOf writes the size of a budget without the top-ups that end with its period. ToppedUp names those.
export const sizeOf = (b) => withUnit(b.unit, isToppedUp(b) ? decimal(nanos(b.limit) - nanos(b.topped_up)) : b.limit, b.currency);

export const ToppedUp = ({ b }) => isToppedUp(b) && html`<small class="topped-up">+ ${amount(b.unit, b.topped_up, b.currency)} this ${b.period} only</small>`;

// levelOf returns the level and the limit of an agent as numbers, with the cents of money.
export const levelOf = (a) => [Number(a.exact_level ?? a.level), Number(a.exact_limit ?? a.limit)];

// A pool lends only a little at once, so a low level of its agent is no reason for a warning.
/** @param {{pool?: string, refill?: {pool?: string}, unit?: string}} a */
export const isPoolLevel = (a) => Boolean(a.pool || a.refill?.pool) && (a.unit || 'tokens') === 'tokens';

// AgentLevel shows what an agent has left of the limit that is nearest to its end.
export function AgentLevel({ a }) {
  if (isPoolLevel(a)) return html`${amount(a.unit, a.level)} <span class="soft">at once, in a pool</span>`;
  if (!a.unit || a.unit === 'tokens') return html`<${Level} level=${a.level} limit=${a.limit} />`;
  const [level, limit] = levelOf(a);
  return html`<${Meter} part=${limit ? level / limit : 0} label="Left of the nearest limit"
    said=${html`${amount(a.unit, level, a.currency)} <span class="soft">/ ${withUnit(a.unit, limit, a.currency)}${a.unit === 'concurrency' && ' free'}</span>`} />`;
}

// scaled reads a number that may end in k, M or B. It returns any other text as it is.
export function scaled(text) {
  const [, digits, suffix] = /^\s*(\d+(?:\.\d+)?)\s*([kKMB])\s*$/.exec(String(text ?? '')) || [];
  return suffix ? Number(`${digits}e${{ k: 3, K: 3, M: 6, B: 9 }[suffix]}`) : parsed(text);
}

// fractions reads a list such as 80%, 0.95.
export const fractions = (text) => text.replace(/\s+%/g, '%').split(/[\s,;]+/).filter(Boolean).map((t) => Number(t.replace(/%$/, 'e-2')));

export function checkWarnings(list) {
  if (list === undefined) return '';
  if (!Array.isArray(list) || list.some((w) => typeof w !== 'number' || !(w > 0 && w <= 1))) return 'Enter fractions above 0, at most 1, such as 80%, 95%.';
  if (list.length > 4) return 'Enter at most four values.';
  return list.some((w, i) => i > 0 && w <= list[i - 1]) ? 'Enter ascending values.' : '';
}

function checkAmount(unit, value) {
  const n = scaled(value);
  if (typeof n !== 'number' || n < 0) return unit === 'money' ? 'Enter an amount such as 25 or 0.50.' : 'Enter a number such as 5000 or 100k.';
  return unit !== 'money' && !Number.isInteger(n) ? 'Must be a whole number.' : '';
}

// Owner links to the page of a budget's owner, if the key may see that page.
function Owner({ b }) {
  if (b.scope === 'group' && scoped(session.get().who)) return html`<span class="name breaks">${b.owner}</span>`;
  return html`<a class="name breaks" href=${`#/${b.scope === 'group' ? 'policies' : 'agents'}/${encodeURIComponent(b.owner)}`}>${b.owner}</a>`;
}

export function Forecast({ b }) {
  if (b.exhausted) return html`<${Badge} tone="bad">exhausted<//>`;
  if (b.exhausted_at) return html`<${Badge} tone="warn">runs out ${date(b.exhausted_at)}<//>`;
  return html`<span class="soft">${b.forecast === undefined ? '–' : `will use ${amount(b.unit, b.forecast, b.currency)}`}</span>`;
}

// BudgetTable shows budgets as GET /v1/budgets returns them. With changed, which reloads them, a manager can top them up.
export function BudgetTable({ budgets, changed }) {
  const [chosen, choose] = useState(null);
  return html`<${Table} caption="Budgets, used and left" rows=${budgets} rowKey=${(b) => `${b.scope}/${b.name}/${b.owner}`} columns=${[
    { name: 'Budget', cell: (b) => html`<${Owner} b=${b} /> ${b.scope === 'group' && html`<${Badge}>team<//> `}
      <span class="soft">${b.models ? b.models.join(', ') : b.name !== 'capacity' && b.name !== b.unit && b.name}</span>` },
    { name: 'Used', num: true, hide: true, cell: (b) => html`${amount(b.unit, b.used, b.currency)} <span class="soft">of ${sizeOf(b)}</span><${ToppedUp} b=${b} />` },
    { name: 'Left', cell: (b) => html`<${Meter} part=${1 - b.used_fraction} label=${`Left of ${b.owner} ${b.name}`} said=${amount(b.unit, b.left, b.currency)} />` },
    { name: 'Forecast', hide: true, cell: (b) => html`<${Forecast} b=${b} />` },
    { name: 'Period', hide: true, cell: (b) => html`<span class="soft">${b.period === 'none' ? 'prepaid' : `${b.period} until ${date(b.period_end)}`}</span>` },
    changed && can('manage') && { name: 'Action', cell: (b) => html`<button class="button small" aria-label=${`Top up ${b.owner} ${b.name}`} onClick=${() => choose(b)}>Top up</button>` },
  ].filter(Boolean)} />
  ${chosen && html`<${TopUp} b=${chosen} close=${() => choose(null)} done=${changed} />`}`;
}

function TopUp({ b, close, done }) {
  // One ID for the dialog: a second click after a lost answer adds nothing.
  const [id] = useState(() => `console-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`);
  const [text, set] = useState('');
  const [refused, setRefused] = useState('');
  const fault = checkAmount(b.unit, text);
  const go = async () => {
    if (fault) return;
    try {
      const { data } = await call('POST', '/v1/budgets/top-ups', { body: { id, owner: b.owner, scope: b.scope, name: b.name, amount: scaled(text) } });
      tell(`${withUnit(b.unit, data.amount, b.currency)} added for ${b.owner}. ${data.effect?.text || ''}`.trim());
      done();
      close();
    } catch (err) {
      setRefused(err.message);
    }
  };
  return html`<${Dialog} title=${`Top up ${b.owner}`} close=${close} form=${go} footer=${html`
      <button type="button" class="button" onClick=${close}>Cancel</button><button class="button primary" disabled=${Boolean(fault)}>Add amount</button>`}>
    <${Field} label=${`Amount, ${b.currency || units[b.unit]}`} fault=${refused || (text && fault)}
      help=${b.period === 'none' ? 'It stays in the balance until it is used.' : `It ends with this ${b.period}, on ${date(b.period_end)}.`}>${(f) => html`
      <input ...${f} type="text" inputmode="decimal" autofocus value=${text} onInput=${(e) => { set(e.target.value); setRefused(''); }} />`}<//><//>`;
}

// Budgets is the card with the budgets of an agent or of a policy, those nearest to their end first. It is absent without any.
export function Budgets({ agent, policy, version }) {
  const load = useLoad((signal) => get(`/v1/budgets${query({ agent, policy, sort: 'nearest', limit: 20 })}`, { signal }), [agent, policy, version], { every: agent ? 2000 : 10000, scans: !agent });
  if (load.error && !load.data) return html`<${Notice} tone="warn" title="The budgets cannot be loaded">${load.error.message}<//>`;
  if (!load.data?.budgets.length) return null;
  return html`<${Card} flush title="Budgets" hint=${load.data.next && 'the 20 that are nearest to their end'} actions=${html`<${Age} of=${load} />`}>
    <${BudgetTable} budgets=${load.data.budgets} changed=${load.reload} /><//>`;
}

const isBudget = (l) => Boolean(l?.window || l?.prepaid || l?.per_run);
const limitsOf = (p) => (Array.isArray(p.limits) ? p.limits : []);

function budgetFaults(l, all) {
  const named = /^[\w.-]{1,32}$/.test(l.name ?? '') ? '' : 'Enter up to 32 letters, digits, dots and hyphens.';
  return {
    capacity: checkAmount(l.unit, l.capacity),
    warn_at: checkWarnings(l.warn_at),
    name: named || (all.some((other) => other !== l && other?.name === l.name) ? 'Another limit has this name.' : ''),
  };
}

// checkBudgets returns the first fault among the budgets of a policy.
export const checkBudgets = (p) => limitsOf(p).filter(isBudget).flatMap((l) => Object.values(budgetFaults(l, p.limits))).find(Boolean) || '';

// Typed keeps the text as it was typed until the field loses the focus.
function Typed({ label, value, set, may, ...field }) {
  const [text, setText] = useState(null);
  return html`<${Field} label=${label} fault=${field.fault} help=${field.help}>${(a) => html`<input ...${a} type="text" spellcheck="false" readonly=${!may}
    placeholder=${field.placeholder} value=${text ?? value ?? ''} onInput=${(e) => { setText(e.target.value); set(e.target.value); }} onBlur=${() => setText(null)} />`}<//>`;
}

const Choice = ({ label, value, set, may, options, help }) => html`<${Field} label=${label} help=${help}>${(a) => html`
  <select ...${a} disabled=${!may} value=${value} onChange=${(e) => set(e.target.value)}>
    ${options.map(([v, name]) => html`<option value=${v} selected=${value === v}>${name}</option>`)}</select>`}<//>`;

// periodOf returns the members of a budget with another period. An anchor belongs to one unit.
function periodOf(unit, l) {
  const withoutRun = { per_run: undefined, scope: l.per_run ? undefined : l.scope };
  const withoutWindow = { window: undefined, rollover: undefined, since: undefined };
  if (unit === 'run') return { ...withoutWindow, prepaid: undefined, per_run: true, scope: 'session' };
  if (unit === 'none') return { ...withoutWindow, ...withoutRun, prepaid: true };
  return { ...withoutRun, prepaid: undefined, window: { unit, zone: l.window?.zone } };
}

function BudgetRow({ l, all, change, remove, may }) {
  const fault = budgetFaults(l, all);
  const unit = l.unit || 'tokens';
  const setAmount = (text) => {
    const n = scaled(text);
    change({ capacity: unit === 'money' && typeof n === 'number' ? String(n) : n ?? '' });
  };
  const list = (text) => text.split(/[\s,]+/).filter(Boolean);
  return html`<div class="fields budget" role="group" aria-label=${`Budget ${l.name}`}>
    <${Typed} label="Amount" value=${l.capacity} set=${setAmount} fault=${fault.capacity} may=${may} help=${l.prepaid && 'The balance before any top-up.'} />
    <${Choice} label="Unit" value=${unit} set=${(u) => change({ unit: u, weights: undefined, unknown_cost: undefined })} may=${may}
      options=${['money', 'tokens', 'input_tokens', 'cached_tokens', 'output_tokens', 'requests'].map((u) => [u, units[u]])} />
    <${Choice} label="Period" value=${l.per_run ? 'run' : l.window?.unit || 'none'} set=${(u) => change(periodOf(u, l))} may=${may}
      options=${[['month', 'month'], ['week', 'week'], ['day', 'day'], ['hour', 'hour'], ['run', 'run of an agent'], ['none', 'none: a prepaid balance']]} />
    <${Choice} label="For" value=${l.scope || ''} set=${(s) => change({ scope: s || undefined })} may=${may}
      options=${[['', 'each agent; as a parent, the team'], ['agent', 'each agent'], ['group', 'all agents together'], ['session', 'each session']]} />
    <${Typed} label="Warnings" placeholder="80%, 100%" help="100% also reports the first denial." fault=${fault.warn_at} may=${may} value=${l.warn_at?.map?.((w) => `${Number((w * 100).toFixed(4))}%`).join(', ')}
      set=${(text) => change({ warn_at: text.trim() ? fractions(text) : undefined })} />
    <${Typed} label="Only for models" placeholder="all; or gpt-5*, o3" may=${may} value=${l.models?.join?.(', ')}
      set=${(text) => change({ models: text.trim() ? list(text) : undefined })} />
    ${l.window && html`<${Typed} label="Time zone" placeholder="UTC" may=${may} value=${l.window.zone}
      set=${(zone) => change({ window: { ...l.window, zone: zone.trim() || undefined } })} />`}
    <${Typed} label="Budget name" value=${l.name} set=${(name) => change({ name })} fault=${fault.name} may=${may} />
    ${may && html`<div class="row"><button type="button" class="button small" onClick=${remove}>Remove budget</button></div>`}
  </div>`;
}

// BudgetFields edits the budgets among the limits of a policy, and leaves its other limits as they are.
export function BudgetFields({ draft, set, may }) {
  const all = limitsOf(draft);
  const store = (limits) => set('limits', limits.length ? limits : undefined);
  const add = () => {
    let name = 'money';
    for (let n = 2; all.some((l) => l?.name === name); n++) name = `money-${n}`;
    store([...all, { name, unit: 'money', capacity: '100', window: { unit: 'month' } }]);
  };
  return html`${all.map((l, i) => isBudget(l) && html`<${BudgetRow} key=${i} l=${l} all=${all} may=${may}
      change=${(members) => store(all.with(i, { ...l, ...members }))} remove=${() => store(all.toSpliced(i, 1))} />`)}
    ${may && html`<div class="row"><button type="button" class="button" onClick=${add}><${Icon} name="plus" />Add budget</button>
      <span class="hint">Money or tokens per month, week, day, hour or run, or a prepaid balance. An edit keeps what was spent.</span></div>`}`;
}
