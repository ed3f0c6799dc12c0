// Validation in the browser. The node validates again.

const most = 9007199254;

// parsed returns the number that a user typed, undefined for an empty field, or the text if it is no number. Like the command line,
// it ignores leading zeros and white space, and rejects what could mean two numbers: 1,000 and 1.000.
export function parsed(text) {
  const typed = String(text ?? '').replace(/^\s+|\s+$/g, '');
  if (typed === '') return undefined;
  const plain = /^[+-]?(\d+(_\d+)*(\.\d*)?|\.\d+)(e[+-]?\d{1,2})?$/i.test(typed) && !/\.000$/.test(typed);
  return plain ? Number(typed.replaceAll('_', '')) : typed;
}

const notANumber = (v) => (/^[+-]?\d[\d\s.,'’]*$/.test(v) ? 'Write the number without separators, such as 1000 or 2.5.' : 'Enter a number.');

// number checks a decimal of at most six digits after the point.
export function number(v, { low = 0, above = false, high = most, need = false } = {}) {
  if (v === undefined || v === null) return need ? 'Required.' : '';
  if (typeof v !== 'number' || Number.isNaN(v)) return notANumber(v);
  if (above ? v <= low : v < low) return above ? `Must be above ${low}.` : `Must be at least ${low}.`;
  if (v > high) return `Must be at most ${high}.`;
  if (Math.abs(v * 1e6 - Math.round(v * 1e6)) > 1e-3) return 'At most six decimal places.';
  return '';
}

export function whole(v, range = {}) {
  return number(v, range) || (v !== undefined && v !== null && !Number.isInteger(v) ? 'Must be a whole number.' : '');
}

// A browser removes these two names from an address.
export const checkName = (name) => (/^\.\.?$/.test(name) ? 'An address cannot contain this name. Choose another one.' : '');

// faults keeps the fields that have one.
export const faults = (of) => Object.fromEntries(Object.entries(of).filter(([, v]) => v));
