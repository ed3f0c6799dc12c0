import type { Count, Hits } from "./hits.js";
import { insert } from "./local.js";
import type { Quota } from "./quota.js";
import type { Decision, LimitState } from "./types.js";

/** When the limiter may say that the next call passes. */
export const waitOf = ({ allowed, resetMs = 0, retryAfterMs }: Decision): number =>
  Math.ceil((allowed ? resetMs : retryAfterMs) ?? resetMs);

/** The enforced limit of tokens or requests with the least left. A decision may describe a budget of money instead. */
function tightestOf({ limits = [] }: Decision): LimitState | undefined {
  const countsCalls = (one: LimitState): boolean => ["tokens", "requests"].includes(one.unit) && !one.shadow;
  return limits.filter(countsCalls).sort((a, b) => Number(a.remaining) - Number(b.remaining))[0];
}

/** Counts hits in a limit on the nodes. */
export class BucketHits implements Hits {
  /** The hits of each key that this process has denied. Limiters count them, but they have taken no token. */
  readonly #denied = new Map<string, { hits: number; until: number }>();

  constructor(
    readonly quota: Quota,
    readonly limit: number,
    readonly windowMs: number,
    /** The limiter calls `decrement` for each denial, possibly after a later hit has passed. */
    readonly takesDenialsBack = false,
  ) {}

  async increment(key: string): Promise<Count> {
    const decision = await this.quota.take(key);
    if (!decision.allowed) {
      return { totalHits: this.limit + this.#addDenied(key, 1), resetTime: new Date(Date.now() + waitOf(decision)) };
    }
    if (!this.takesDenialsBack) this.#denied.delete(key);
    const { remaining, resetMs = 0 } = tightestOf(decision) ?? decision;
    return { totalHits: Math.max(1, this.limit - Number(remaining)), resetTime: new Date(Date.now() + resetMs) };
  }

  async get(key: string): Promise<Count | undefined> {
    const { used, limit, resetMs } = await this.quota.peek(key);
    const totalHits = used < limit ? this.limit - (limit - used) : this.limit + this.#deniedHits(key);
    return totalHits > 0 ? { totalHits, resetTime: new Date(Date.now() + resetMs) } : undefined;
  }

  async decrement(key: string): Promise<void> {
    if (this.#deniedHits(key) > 0) this.#addDenied(key, -1);
    else await this.quota.refund(key, 1);
  }

  async reset(key: string): Promise<void> {
    this.#denied.delete(key);
    await this.quota.fill(key);
  }

  #deniedHits(key: string): number {
    const denied = this.#denied.get(key);
    return denied && denied.until > Date.now() ? denied.hits : 0;
  }

  #addDenied(key: string, change: number): number {
    const hits = this.#deniedHits(key) + change;
    insert(this.#denied, key, { hits, until: Date.now() + this.windowMs }, this.quota.client.ledger.maxKeys);
    return hits;
  }
}
