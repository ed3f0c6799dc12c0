// @ts-check
// What an edit changes, in words. This module needs no browser.
import { limitsOf, ownName, sentenceOf, withLimits } from './sentences.js';

/**
 * @typedef {import('./sentences.js').Policy} Policy
 * @typedef {{name: string, label: string, options?: [string, string][], view?: (value: any) => any}} FormField
 */

/**
 * canonical writes a value so that the order of its fields does not matter.
 * @param {unknown} value
 */
export const canonical = (value) => JSON.stringify(value, (_, v) => (
  v && typeof v === 'object' && !Array.isArray(v) ? Object.fromEntries(Object.entries(v).sort(([a], [b]) => (a < b ? -1 : 1))) : v));

/**
 * @param {FormField | undefined} field
 * @param {unknown} value
 */
function inWords(field, value) {
  const shown = field?.view ? field.view(value) : value;
  const option = field?.options?.find(([id]) => id === String(shown ?? ''));
  if (option) return `“${option[1]}”`;
  if (value === undefined) return 'none';
  return typeof shown === 'object' ? JSON.stringify(shown) : String(shown);
}

/**
 * changedFields has a sentence for each field that differs. A field that the form lacks appears with its name in JSON.
 * @param {Record<string, any>} before
 * @param {Record<string, any>} after
 * @param {FormField[]} fields
 * @param {string} [of] names the owner of the fields, as in " of the limit monthly"
 */
export function changedFields(before, after, fields, of = '') {
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])].filter((name) => canonical(before[name]) !== canonical(after[name]));
  return names.map((name) => {
    const field = fields.find((f) => f.name === name);
    const label = `${field?.label || name}${of}`;
    return before[name] === undefined
      ? `${label}: ${inWords(field, after[name])}.`
      : `${label}: ${inWords(field, after[name])} instead of ${inWords(field, before[name])}.`;
  });
}

// The sentence of a limit says these fields.
const inSentence = ['name', 'unit', 'scope', 'capacity', 'refill_rate', 'interval_seconds', 'algorithm', 'window', 'prepaid', 'per_run', 'models'];

/** @param {import('./sentences.js').Limit} l */
const furtherTerms = (l) => ({ ...Object.fromEntries(Object.entries(l).filter(([name]) => !inSentence.includes(name))), anchor: /** @type {any} */ (l.window)?.anchor });

/**
 * changesOfPolicy has a sentence for each changed limit, and for each other changed field.
 * @param {Policy} before
 * @param {Policy} after
 * @param {{fields: FormField[], terms: FormField[], currency?: string}} form has the fields of a policy, and the terms of a limit
 */
export function changesOfPolicy(before, after, { fields, terms, currency }) {
  const [old, next] = [limitsOf(before), limitsOf(after)];
  const gone = old.filter((l) => !next.some((other) => other.name === l.name));
  const sentences = next.flatMap((l) => {
    const now = sentenceOf(l, currency);
    const renamedAt = gone.findIndex((other) => sentenceOf(other, currency) === now);
    const was = old.find((other) => other.name === l.name) || (renamedAt >= 0 && gone.splice(renamedAt, 1)[0]);
    const of = l.name === ownName ? ' of the limit of tokens' : ` of the limit ${l.name}`;
    if (!was) return [`New limit: ${now}.`, ...changedFields({}, furtherTerms(l), terms, of)];
    const isExactlySame = inSentence.every((name) => name === 'name' || canonical(was[name]) === canonical(l[name]));
    const then = sentenceOf(was, currency);
    return [
      was.name !== l.name && `The limit ${was.name} gets the name ${l.name}.`,
      then !== now && `Allows ${now}. Before, it allowed ${then}.`,
      then === now && !isExactlySame && `A detail${of} changes: see the JSON.`,
      ...changedFields(furtherTerms(was), furtherTerms(l), terms, of),
    ];
  });
  const rest = (/** @type {Policy} */ p) => ({ ...withLimits(p, []), algorithm: undefined });
  return [...sentences, ...gone.map((l) => `Removes the limit of ${sentenceOf(l, currency)}.`), ...changedFields(rest(before), rest(after), fields)].filter(Boolean);
}
