// Finds the blocks that the adapters of releases up to 0.9.0 have stored.
import { insert } from "./local.js";

/** The first limiter of each prefix in this process. */
const firstLimiters = new Map<string, string>();
const MAX_PREFIXES = 10_000;

/** Records a limiter, and returns whether it is the first of its prefix. A limiter without blocks counts, too. */
export function noteLimiter(prefix: string, identity: string): boolean {
  if (!firstLimiters.has(prefix)) insert(firstLimiters, prefix, identity, MAX_PREFIXES);
  return firstLimiters.get(prefix) === identity;
}

/** Names a limiter in the keys of its blocks. Those releases gave the first limiter of a prefix the plain keys. */
export class LegacyNames {
  readonly isFirst: boolean;

  constructor(
    prefix: string,
    readonly identity: string,
  ) {
    this.isFirst = noteLimiter(prefix, identity);
  }
}
