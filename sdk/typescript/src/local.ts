import type { Limit } from "./types.js";

const MILLION = 1_000_000n;
const micros = (value: number): bigint => BigInt(Math.round(value * 1e6));

/** What a node last said about a bucket. Instants are in milliseconds. */
export interface Seen {
  readonly remaining: number;
  readonly limit: number;
  readonly refillRate: number;
  readonly intervalSeconds: number;
  readonly at: number;
}

/** The answer of a local bucket. `waitMs` is undefined if waiting does not help. */
export interface Verdict {
  readonly allowed: boolean;
  readonly limit: number;
  readonly remaining: number;
  readonly waitMs?: number;
}

/**
 * A token bucket that holds `share` (in millionths) of a limit and starts full. Levels are whole numbers of units so
 * small that a microsecond refills a whole number of them: nothing is rounded.
 */
class LocalBucket {
  readonly #token: bigint;
  readonly #refill: bigint;
  readonly #capacity: bigint;
  readonly #share: bigint;
  #level: bigint;
  #at: bigint;
  seenAt = -1;

  constructor(limit: Limit, share: bigint, now: number) {
    this.#token = micros(limit.intervalSeconds) * MILLION * MILLION;
    this.#refill = micros(limit.refillRate) * share;
    this.#share = share;
    const capacity = (BigInt(limit.capacity) * share * this.#token) / MILLION;
    this.#capacity = capacity > this.#token ? capacity : this.#token;
    this.#level = this.#capacity;
    this.#at = micros(now / 1000);
  }

  #advance(now: number): void {
    const at = micros(now / 1000);
    if (at > this.#at) {
      this.#add((at - this.#at) * this.#refill);
      this.#at = at;
    }
  }

  #add(units: bigint): void {
    const level = this.#level + units;
    // biome-ignore lint/complexity/useMathMinMax: Math.min does not take a bigint
    this.#level = level < this.#capacity ? level : this.#capacity;
  }

  take(tokens: number, now: number): Verdict {
    this.#advance(now);
    const cost = BigInt(tokens) * this.#token;
    const missing = cost - this.#level;
    if (missing <= 0n) this.#level -= cost;
    const verdict = {
      allowed: missing <= 0n,
      limit: Number(this.#capacity / this.#token),
      remaining: Math.max(0, Number(this.#level / this.#token)),
    };
    if (verdict.allowed) return { ...verdict, waitMs: 0 };
    if (cost > this.#capacity) return verdict;
    return { ...verdict, waitMs: Number((missing + this.#refill - 1n) / this.#refill) / 1000 };
  }

  give(tokens: number, now: number): void {
    this.#advance(now);
    this.#add(BigInt(tokens) * this.#token);
  }

  /** Hold at most the share of what a node had left. */
  observe(seen: Seen, now: number): void {
    if (seen.at <= this.seenAt) return;
    this.seenAt = seen.at;
    this.#advance(now);
    const elapsed = micros(Math.max(0, now - seen.at) / 1000);
    const level = (BigInt(seen.remaining) * this.#share * this.#token) / MILLION + elapsed * this.#refill;
    if (level < this.#level) this.#level = level;
  }
}

/** The buckets that decide while no node can be reached. Each holds a share of the limit, because others may be cut off too. */
export class LocalBuckets {
  readonly #buckets = new Map<string, LocalBucket>();
  readonly #seen = new Map<string, Seen>();
  #share: bigint;

  constructor(
    share: number,
    readonly maxKeys: number,
  ) {
    this.#share = micros(share);
  }

  setShare(share: number): void {
    if (this.#share === micros(share)) return;
    this.#share = micros(share);
    this.#buckets.clear();
  }

  observe(key: string, seen: Seen): void {
    insert(this.#seen, key, seen, this.maxKeys);
  }

  /** Decide without a node. Without a limit from the caller or a node, the call is denied. */
  take(key: string, limit: Limit | undefined, tokens: number, now: number): Verdict {
    return this.#bucket(key, limit, now)?.take(tokens, now) ?? { allowed: false, limit: 0, remaining: 0 };
  }

  give(key: string, limit: Limit | undefined, tokens: number, now: number): void {
    this.#bucket(key, limit, now)?.give(tokens, now);
  }

  #bucket(key: string, limit: Limit | undefined, now: number): LocalBucket | undefined {
    const seen = this.#seen.get(key);
    if (seen && !(seen.limit && seen.refillRate)) return undefined; // a limit of 0 has no share
    let bucket = this.#buckets.get(key);
    if (!bucket) {
      const known = limit ?? (seen && { ...seen, capacity: seen.limit });
      if (!known) return undefined;
      // A stored policy may have replaced the limit of the caller.
      const capacity = Math.min(known.capacity, seen?.limit ?? known.capacity);
      bucket = new LocalBucket({ ...known, capacity }, this.#share, now);
    }
    if (seen) bucket.observe(seen, now);
    insert(this.#buckets, key, bucket, this.maxKeys);
    return bucket;
  }
}

/** Insert as the newest entry, and drop the oldest ones beyond `max`. */
export function insert<T>(map: Map<string, T>, key: string, value: T, max: number): void {
  map.delete(key);
  map.set(key, value);
  for (const oldest of map.keys()) {
    if (map.size <= max) break;
    map.delete(oldest);
  }
}
