import { seconds } from "./duration.js";
import { ConfigurationError } from "./errors.js";
import type { Limit } from "./types.js";

/** A limit as a caller writes it. */
export interface LimitOptions extends Pick<Limit, "algorithm" | "name" | "independent"> {
  readonly capacity: number;
  /** Default: the capacity. A window takes no other value. */
  readonly refillRate?: number | undefined;
  /** Seconds, or a duration such as `"1h"`. Default: 1. */
  readonly intervalSeconds?: number | string | undefined;
}

/** Check a limit and fill in its defaults. */
export function limitOf(options: LimitOptions): Limit {
  const { capacity, refillRate = capacity, algorithm, name, independent } = options;
  const intervalSeconds = seconds("intervalSeconds", options.intervalSeconds ?? 1);
  whole("capacity", capacity);
  for (const [field, value] of Object.entries({ capacity, refillRate, intervalSeconds })) {
    if (!(value >= 1e-6 && value <= 9_007_199_254)) {
      throw new ConfigurationError(`${field} must be between 0.000001 and 9007199254, not ${value}`);
    }
  }
  const stated = { ...(algorithm && { algorithm }), ...(name && { name }), ...(independent && { independent }) };
  return { capacity, refillRate, intervalSeconds, ...stated };
}

/** Check a number of tokens. */
export function whole(name: string, value: number, least = 1): number {
  if (!Number.isSafeInteger(value) || value < least) {
    throw new RangeError(`${name} must be a whole number of at least ${least}, not ${value}`);
  }
  return value;
}
