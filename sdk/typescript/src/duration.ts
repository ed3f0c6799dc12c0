import { ConfigurationError } from "./errors.js";

const UNITS: [RegExp, number][] = [
  [/^ns$/i, 1e-9],
  [/^[uµμ]s$/i, 1e-6],
  [/^ms$/i, 1e-3],
  [/^s(ec(ond)?s?)?$/i, 1],
  [/^m(in(ute)?s?)?$/i, 60],
  [/^h((ou)?rs?)?$/i, 3600],
  [/^d(ays?)?$/i, 86_400],
  [/^w(eeks?)?$/i, 604_800],
];

/** A number of seconds, or a duration as the command line accepts it: 500ms, 1h30m, 2 weeks. */
export function seconds(name: string, value: number | string): number {
  if (typeof value !== "string" || Number(value)) return Number(value);
  let sum = 0;
  const rest = value.trim().replace(/([\d.]+) *([a-zµμ]+) */gi, (_, amount: string, unit: string) => {
    // M may be a month or a minute.
    sum += Number(amount) * (UNITS.find(([names]) => unit !== "M" && names.test(unit))?.[1] ?? NaN);
    return "";
  });
  if (rest || !sum) throw new ConfigurationError(`${name} must be a duration such as 30s, 12h or 7d, not "${value}"`);
  return Math.round(sum * 1e6) / 1e6;
}
