// @ts-check
// A policy as a list of limits, each of which is one sentence, such as "120 requests per minute, sliding window".
//
// A policy stores its limit of tokens in its own fields, and further limits in a list. This module gives both one shape, and calls
// the first the limit with the name "capacity", as the node does. It needs no browser.
import { exact, money, span } from './format.js';

/**
 * @typedef {{name: string, unit?: string, scope?: string, capacity?: number | string, refill_rate?: number | string,
 *   interval_seconds?: number | string, algorithm?: string, window?: {unit: string, zone?: string}, prepaid?: boolean,
 *   per_run?: boolean, models?: string[], [term: string]: any}} Limit
 * @typedef {{limits?: Limit[], algorithm?: string, [field: string]: any}} Policy
 */

export const ownName = 'capacity';

/** @type {Record<string, string>} */
export const units = {
  requests: 'requests', tokens: 'tokens', input_tokens: 'input tokens', cached_tokens: 'cached tokens', output_tokens: 'output tokens',
  money: 'money', concurrency: 'parallel calls',
};

/** @type {Record<string, string>} */
export const scopes = { agent: 'each agent', session: 'each session', group: 'all agents together' };

/** @type {Record<string, number>} */
export const secondsOf = { second: 1, minute: 60, hour: 3600, day: 86400, week: 604800 };

// The fields of a policy that belong to its own limit. Its algorithm, its mode and shadow also apply to the other limits.
const ownFields = ['capacity', 'refill_rate', 'interval_seconds', 'window', 'rollover', 'since', 'warn_at', 'on_exhaustion', 'throttle_rate'];

const tokenBucket = 'token-bucket';

/** @param {string | undefined} algorithm */
export const isWindow = (algorithm) => algorithm === 'fixed-window' || algorithm === 'sliding-window';

/** @param {Limit} l */
export const refills = (l) => !l.window && !l.prepaid && !l.per_run && l.unit !== 'concurrency';

/** @param {Limit} l */
export const isBucket = (l) => refills(l) && !isWindow(l.algorithm);

/**
 * @template {object} T
 * @param {T} object
 * @returns {T}
 */
const defined = (object) => /** @type {T} */ (Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined)));

/**
 * limitsOf lists the limits of a policy, its own one first. Each limit that refills states its algorithm.
 * @param {Policy} p
 * @returns {Limit[]}
 */
export function limitsOf(p) {
  const listed = Array.isArray(p.limits) ? p.limits.filter((l) => l && typeof l === 'object') : [];
  const isZero = listed.some((l) => l.name === ownName); // A node puts an own capacity of 0 into the list.
  const own = defined({ name: ownName, unit: 'tokens', ...Object.fromEntries(ownFields.map((field) => [field, p[field]])), ...(isZero && { capacity: 0 }) });
  /** @type {Limit[]} */
  const all = [...(isZero || p.capacity !== undefined ? [own] : []), ...listed.filter((l) => l.name !== ownName)];
  return all.map((l) => (refills(l) ? { ...l, algorithm: l.algorithm || p.algorithm || tokenBucket } : l));
}

/**
 * withLimits is the reverse of limitsOf. It states an algorithm only where that is necessary, or where the policy has stated it.
 * @param {Policy} p
 * @param {Limit[]} limits
 * @returns {Policy}
 */
export function withLimits(p, limits) {
  const own = limits.find((l) => l.name === ownName);
  const isStillUsed = limits.some((l) => l.algorithm === p.algorithm) || !isWindow(p.algorithm);
  const shared = (own && refills(own) ? own.algorithm : isStillUsed && p.algorithm) || tokenBucket;
  const listed = limits.filter((l) => l !== own).map((l) => {
    const wasStated = Array.isArray(p.limits) && p.limits.some((old) => old?.name === l.name && old.algorithm === l.algorithm);
    return defined({ ...l, algorithm: l.algorithm !== shared || wasStated ? l.algorithm : undefined });
  });
  const isZero = own?.capacity === 0;
  const zero = (Array.isArray(p.limits) && p.limits.find((l) => l?.name === ownName)) || { name: ownName, unit: 'tokens', capacity: 0 };
  const list = isZero ? [...listed, zero] : listed;
  return defined({
    ...p,
    ...Object.fromEntries(ownFields.map((field) => [field, own?.[field]])),
    capacity: isZero ? undefined : own?.capacity,
    algorithm: shared !== tokenBucket || p.algorithm === tokenBucket ? shared : undefined,
    limits: list.length ? list : undefined,
  });
}

/**
 * amountOf returns the number with which the sentence of a limit begins. For a token bucket, that is its refill.
 * @param {Limit} l
 */
export const amountOf = (l) => (isBucket(l) && l.capacity !== 0 && l.capacity !== '0' ? l.refill_rate ?? l.capacity : l.capacity);

/**
 * hasOwnBurst reports whether a token bucket holds more or less than it gets in one period.
 * @param {Limit} l
 */
export const hasOwnBurst = (l) => isBucket(l) && Number(amountOf(l)) !== Number(l.capacity);

/**
 * stored returns a number as a policy has it: money is a text. What is no number stays as it was typed.
 * @param {Limit} l
 * @param {number | string | undefined} n
 */
export const stored = (l, n) => (l.unit === 'money' && typeof n === 'number' ? n.toFixed(9).replace(/\.?0+$/, '') : n ?? '');

/**
 * withAmount changes the amount of a limit. burst is the capacity of a token bucket; without it, the capacity is the amount.
 * @param {Limit} l
 * @param {number | string | undefined} amount
 * @param {number | string} [burst]
 * @returns {Limit}
 */
export function withAmount(l, amount, burst) {
  const size = stored(l, amount);
  if (size === 0 || size === '0') return defined({ ...l, capacity: size, refill_rate: undefined });
  if (isBucket(l)) return { ...l, capacity: burst === undefined ? size : stored(l, burst), refill_rate: size };
  return defined({ ...l, capacity: size, refill_rate: undefined });
}

/**
 * resized changes the amount of a limit, and its burst in proportion, as an assignment does.
 * @param {Limit} l
 * @param {number} amount
 */
export function resized(l, amount) {
  if (!hasOwnBurst(l)) return withAmount(l, amount);
  const burst = (Number(l.capacity) * amount) / Number(amountOf(l));
  return withAmount(l, amount, l.unit === 'money' ? burst : Math.max(Math.round(burst), 1));
}

/**
 * withCapacity returns a limit as an agent with an own amount has it: that amount is the capacity, and the refill follows in proportion.
 * @param {Limit} l
 * @param {number} capacity
 */
export const withCapacity = (l, capacity) => (hasOwnBurst(l) ? withAmount(l, (Number(amountOf(l)) * capacity) / Number(l.capacity), capacity) : withAmount(l, capacity));

/**
 * periodOf names the period of a limit: a key of secondsOf, month, run, prepaid, or other for any other interval.
 * @param {Limit} l
 */
export function periodOf(l) {
  if (l.per_run) return 'run';
  if (l.prepaid) return 'prepaid';
  return l.window?.unit || Object.keys(secondsOf).find((name) => secondsOf[name] === l.interval_seconds) || 'other';
}

/**
 * methodsOf lists how a limit can count in a period. A budget is counted by the calendar.
 * @param {string} period
 */
export function methodsOf(period) {
  if (period === 'run' || period === 'prepaid') return [];
  if (period === 'month') return ['budget'];
  return [tokenBucket, 'sliding-window', 'fixed-window', ...(['hour', 'day', 'week'].includes(period) ? ['budget'] : [])];
}

/** @param {Limit} l */
export const methodOf = (l) => (l.window && !l.per_run ? 'budget' : l.algorithm);

/**
 * withPeriod changes the period of a limit, and how it counts. It keeps the amount, and drops what the new period cannot have.
 * @param {Limit} l
 * @param {string} period
 * @param {string} [method]
 * @returns {Limit}
 */
export function withPeriod(l, period, method = methodOf(l)) {
  const possible = methodsOf(period);
  const chosen = method && possible.includes(method) ? method : possible[0];
  const { algorithm, interval_seconds: interval, window, rollover, since, prepaid, per_run: wasPerRun, ...rest } = l;
  const plain = defined({ ...rest, scope: wasPerRun ? undefined : l.scope });
  /** @type {Limit} */
  let next = { ...plain, algorithm: chosen, interval_seconds: secondsOf[period] ?? interval ?? 60 };
  if (period === 'run') next = { ...plain, per_run: true, scope: 'session' };
  if (period === 'prepaid') next = { ...plain, prepaid: true };
  if (chosen === 'budget') next = defined({ ...plain, rollover, since, window: defined({ unit: period, zone: window?.zone }) }); // An anchor belongs to one unit.
  return withAmount(next, amountOf(l), hasOwnBurst(l) ? l.capacity : undefined);
}

/**
 * withUnit changes what a limit counts.
 * @param {Limit} l
 * @param {string} unit
 * @returns {Limit}
 */
export function withUnit(l, unit) {
  /** @param {number | string | undefined} n */
  const asNumber = (n) => (n === '' || Number.isNaN(Number(n)) ? n : Number(n));
  const amount = asNumber(amountOf(l));
  if (unit === 'concurrency') {
    return defined({ name: l.name, unit, capacity: amount, scope: l.scope === 'session' ? undefined : l.scope, mode: l.mode, shadow: l.shadow });
  }
  const { weights, unknown_cost: unknownCost, rollover, ...rest } = l;
  const next = withAmount({ ...rest, unit }, amount, hasOwnBurst(l) ? asNumber(l.capacity) : undefined);
  return l.unit === 'concurrency' ? withPeriod(next, 'minute') : next;
}

/**
 * canBeOwn reports whether a limit fits into the policy's own fields.
 * @param {Limit} l
 */
export const canBeOwn = (l) => (l.unit || 'tokens') === 'tokens' && !['scope', 'models', 'prepaid', 'per_run', 'weights', 'mode', 'shadow'].some((term) => l[term]);

/**
 * nameFor returns a name for a limit that none of the others has.
 * @param {Limit} l
 * @param {Limit[]} others
 */
export function nameFor(l, others) {
  const isFree = (/** @type {string} */ name) => !others.some((other) => other.name === name);
  if (canBeOwn(l) && isFree(ownName)) return ownName;
  const unit = l.unit || 'tokens';
  let name = unit;
  for (let n = 2; !isFree(name); n++) name = `${unit}-${n}`;
  return name;
}

/**
 * @param {Limit} l
 * @param {number | string | undefined} n
 * @param {string} [currency]
 */
function counted(l, n, currency) {
  if (l.unit === 'money') return money(n, currency);
  const unit = units[l.unit || 'tokens'] || String(l.unit);
  return `${exact(Number(n))} ${Number(n) === 1 ? unit.replace(/s$/, '') : unit}`;
}

/**
 * periodText is the part of a sentence after the unit.
 * @param {Limit} l
 */
export function periodText(l) {
  const period = periodOf(l);
  if (l.unit === 'concurrency' || (period === 'other' && l.interval_seconds === undefined)) return '';
  if (period === 'prepaid') return 'as the start of a prepaid balance';
  if (period === 'other') return `in ${span(Number(l.interval_seconds) * 1000)}`;
  const isCalendar = methodOf(l) === 'budget' && period !== 'month';
  return `per ${isCalendar ? 'calendar ' : ''}${period}${l.window?.zone ? ` (${l.window.zone})` : ''}`;
}

/**
 * sentenceOf says what a limit of limitsOf allows.
 * @param {Limit} l
 * @param {string} [currency]
 */
export function sentenceOf(l, currency) {
  const deniesAll = Number(l.capacity) === 0 && !l.prepaid;
  return [
    `${counted(l, amountOf(l), currency)} ${periodText(l)}`.trim(),
    deniesAll && 'which denies every call',
    !deniesAll && isWindow(l.algorithm) && l.algorithm?.replace('-', ' '),
    hasOwnBurst(l) && `in bursts of up to ${l.unit === 'money' ? money(l.capacity, currency) : exact(Number(l.capacity))}`,
    l.scope && !l.per_run && `for ${scopes[l.scope] || l.scope}`,
    Array.isArray(l.models) && `only for ${l.models.join(', ')}`,
  ].filter(Boolean).join(', ');
}
