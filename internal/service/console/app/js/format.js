// Formatting of numbers, durations and dates.

const whole = new Intl.NumberFormat('en-GB', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en-US', { notation: 'compact', maximumFractionDigits: 1 });

// minus has the width of a digit, which keeps columns aligned.
const minus = (text) => text.replace('-', '−');

// count is a whole number with separators; from a million on, it is abbreviated.
export function count(n) {
  if (n === null || n === undefined || Number.isNaN(n)) return '–';
  return minus(Math.abs(n) < 1e6 ? whole.format(n) : short.format(n));
}

export const exact = (n) => (n === null || n === undefined ? '–' : new Intl.NumberFormat('en-GB', { maximumFractionDigits: 6 }).format(n));

// rate formats a number per second with a useful number of digits.
export function rate(n) {
  if (n === null || n === undefined || Number.isNaN(n)) return '–';
  if (n === 0) return '0';
  if (n < 10) return n.toFixed(n < 1 ? 2 : 1).replace(/\.?0+$/, '') || '0';
  return count(n);
}

export function percent(part, digits = 0) {
  if (part === null || part === undefined || Number.isNaN(part)) return '–';
  return minus(`${(part * 100).toFixed(part > 0 && part < 0.1 ? Math.max(digits, 1) : digits).replace(/^-(0(\.0+)?)$/, '$1')} %`);
}

// millis is a duration that was measured in ms.
export function millis(ms) {
  if (ms === null || ms === undefined) return '–';
  if (ms === 0) return '0';
  if (ms < 1) return `${Math.max(1, Math.round(ms * 1000))} µs`;
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  return span(ms);
}

// span is a duration in its two largest units.
export function span(ms) {
  if (ms === null || ms === undefined) return '–';
  const sign = ms < 0 ? '−' : '';
  const s = Math.abs(ms) / 1000;
  if (ms === 0) return '0 s';
  if (s < 1) return `${sign}${Math.round(Math.abs(ms))} ms`;
  if (s < 10) return `${sign}${s.toFixed(1).replace('.0', '')} s`;
  if (s < 60) return `${sign}${Math.round(s)} s`;
  const units = [[86400, 'd'], [3600, 'h'], [60, 'min'], [1, 's']];
  const i = units.findIndex(([size]) => s >= size);
  const [size, name] = units[i];
  const next = units[i + 1]; // always defined: durations below a minute are handled above
  const small = Math.round(s / next[0]);
  const first = Math.floor((small * next[0]) / size);
  const second = small - (first * size) / next[0];
  return `${sign}${first} ${name}${second ? ` ${second} ${next[1]}` : ''}`;
}

export function bytes(n) {
  if (n === null || n === undefined) return '–';
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let i = 0;
  while (n >= 1000 && i < units.length - 1) { n /= 1000; i++; }
  return `${i && n < 10 ? n.toFixed(1) : Math.round(n)} ${units[i]}`;
}

const moment = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'short' });
const clockTime = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });

const second = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });

// lately formats a date and omits the current year.
const near = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit', second: '2-digit' });
export const lately = (text) => (new Date(text).getFullYear() === new Date().getFullYear() ? near : second).format(new Date(text));

const dayAndMinute = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit' });
const dayOnly = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });

// minute, day and stretch format times of the last weeks, which are texts or ms.
export const minute = (time) => dayAndMinute.format(new Date(time));
export const day = (time) => dayOnly.format(new Date(time));
export const stretch = (from, to) => dayAndMinute.formatRange(new Date(from), new Date(to));

export const date = (text) => (text ? moment.format(new Date(text)) : '–');
export const clock = (ms) => clockTime.format(new Date(ms));

// Money is a decimal string of up to nine digits after the point. Sums and rounding use whole numbers of 10⁻⁹.
export function nanos(text) {
  const [left, right = ''] = (typeof text === 'number' ? text.toFixed(9) : text || '0').split('.');
  return BigInt(left + right.padEnd(9, '0'));
}

export function decimal(n) {
  const digits = String(n < 0n ? -n : n).padStart(10, '0');
  return `${n < 0n ? '-' : ''}${digits.slice(0, -9)}.${digits.slice(-9)}`.replace(/\.?0+$/, '');
}

const symbols = { USD: '$', EUR: '€', GBP: '£' };

function written(n, currency, places) {
  const [left, right = ''] = decimal(n < 0n ? -n : n).split('.');
  const digits = `${left.replace(/\B(?=(\d{3})+(?!\d))/g, ',')}.${right.padEnd(places, '0')}`.replace(/\.$/, '');
  return `${n < 0n ? '−' : ''}${symbols[currency] || ''}${digits}${currency && !symbols[currency] ? ` ${currency}` : ''}`;
}

const absent = (text) => text === null || text === undefined || text === '';

// price has all digits of an amount.
export const price = (text, currency) => (absent(text) ? '–' : written(nanos(text), currency, 2));

// money rounds an amount to cents, or to four places if it is below 1. A column passes its places, so that it aligns at the point.
// An amount that is not zero never appears as zero.
export function money(text, currency, places) {
  if (absent(text)) return '–';
  const n = nanos(text);
  const size = n < 0n ? -n : n;
  const step = 10n ** BigInt(9 - (places ?? (size < 1_000_000_000n ? 4 : 2)));
  const rounded = ((size + step / 2n) / step) * step;
  if (size && !rounded) return n < 0n ? `> ${written(-step, currency, 2)}` : `< ${written(step, currency, 2)}`;
  return written(n < 0n ? -rounded : rounded, currency, places ?? 2);
}

// placesOf returns the places for a column of amounts.
export const placesOf = (amounts) => (amounts.some((a) => Math.abs(Number(a)) >= 1) ? 2 : 4);

export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;
