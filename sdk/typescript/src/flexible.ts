import { ifPossible } from "./agentstate.js";
import { type Block, Blocks } from "./blocks.js";
import type { TokenBucket } from "./bucket.js";
import { waitOf } from "./buckethits.js";
import { LegacyNames } from "./legacy.js";
import { fitName } from "./names.js";
import { Quota } from "./quota.js";
import type { Decision } from "./types.js";

/** The result of a limiter of rate-limiter-flexible. */
export interface LimiterResult {
  readonly remainingPoints: number;
  readonly msBeforeNext: number;
  readonly consumedPoints: number;
  readonly isFirstInDuration: boolean;
}

/**
 * A limiter for rate-limiter-flexible, also within its `RateLimiterUnion`. `Base` is its class
 * `RateLimiterCompatibleAbstract`.
 */
// biome-ignore lint/suspicious/noExplicitAny: TypeScript requires it of a base class
export function flexibleLimiter<T extends abstract new (...args: any[]) => object>(
  Base: T,
  bucket: TokenBucket,
  prefix = "http:",
) {
  const result = (decision: Decision): LimiterResult => ({
    remainingPoints: decision.remaining,
    msBeforeNext: waitOf(decision),
    consumedPoints: Math.max(0, decision.limit - decision.remaining),
    isFirstInDuration: decision.remaining + decision.tokens === decision.limit,
  });
  const { client, limit } = bucket;
  const identity = limit ? `${limit.capacity}/${limit.intervalSeconds * 1000}` : "stored";
  const quota = new Quota(client, limit, { prefix });
  const blocks = new Blocks(client, new LegacyNames(prefix, identity));
  const blocked = ({ hits, ms }: Block): LimiterResult => ({
    remainingPoints: 0,
    msBeforeNext: ms,
    consumedPoints: hits,
    isFirstInDuration: false,
  });
  const read = async (name: string): Promise<LimiterResult> => {
    const [block, state] = await Promise.all([blocks.get(name), quota.peek(name)]);
    if (block) return blocked(block);
    return {
      ...blocked({ hits: state.used, ms: state.resetMs }),
      remainingPoints: Math.max(0, state.limit - state.used),
    };
  };
  /** Logins compare `get` with the limit before they check a password, so `get` must show the excess. */
  const exceed = async (name: string, block: Block): Promise<LimiterResult> => {
    await ifPossible(client, () => blocks.set(name, block));
    return blocked(block);
  };

  abstract class Limiter extends Base {
    get keyPrefix(): string {
      return prefix;
    }
    get blockDuration(): number {
      return 0;
    }
    get execEvenly(): boolean {
      return false;
    }
    /** Rejects with the result if the points are not available. */
    async consume(key: string | number, points = 1): Promise<LimiterResult> {
      const name = await fitName(prefix + key);
      const block = await blocks.get(name);
      if (block) throw blocked(block);
      const decision = await quota.take(name, points);
      if (decision.allowed) return result(decision);
      if (decision.remaining > 0 || points > 1) throw result(decision);
      throw await exceed(name, { hits: decision.limit + points, ms: waitOf(decision) });
    }
    /** A penalty above the remainder blocks the key until its bucket is full again. */
    async penalty(key: string | number, points = 1): Promise<LimiterResult> {
      const name = await fitName(prefix + key);
      const block = await blocks.get(name);
      if (block) return exceed(name, { ...block, hits: block.hits + points });
      const decision = await quota.take(name, points);
      if (decision.allowed || decision.source !== "node") return result(decision);
      const { remainingPoints, consumedPoints } = await read(name);
      if (remainingPoints > 0) await quota.take(name, remainingPoints);
      return exceed(name, { hits: consumedPoints + points, ms: (await quota.peek(name)).resetMs });
    }
    async reward(key: string | number, points = 1): Promise<LimiterResult> {
      const name = await fitName(prefix + key);
      await Promise.all([blocks.delete(name), quota.refund(name, points)]);
      return read(name);
    }
    async delete(key: string | number): Promise<boolean> {
      const name = await fitName(prefix + key);
      return (await Promise.all([blocks.delete(name), quota.fill(name)])).includes(true);
    }
    async get(key: string | number): Promise<LimiterResult | null> {
      const state = await read(await fitName(prefix + key));
      return state.consumedPoints > 0 ? state : null;
    }
    /** Points within the limit refill as usual. More points block the key for the seconds, or with 0 for ever. */
    async set(key: string | number, points: number, seconds: number): Promise<LimiterResult> {
      const name = await fitName(prefix + key);
      if (points > (await quota.peek(name)).limit) {
        await blocks.set(name, { hits: points, ms: seconds * 1000 || Infinity });
        await quota.fill(name);
      } else {
        await this.delete(key);
        if (points > 0) await quota.take(name, points);
      }
      return read(name);
    }
    async block(key: string | number, seconds: number): Promise<LimiterResult> {
      return this.set(key, (await quota.peek(await fitName(prefix + key))).limit + 1, seconds);
    }
  }
  return new (Limiter as unknown as new () => InstanceType<T> & Limiter)();
}
