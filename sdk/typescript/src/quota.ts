// The operations that limiters of web frameworks need, with only the rights of a consumer.
import { hasStoredLimit, stateOf } from "./agentstate.js";
import { TokenBucket } from "./bucket.js";
import type { OpenClawClient } from "./client.js";
import { type LimitOptions, limitOf } from "./limit.js";
import { type LimiterTerms, limitName } from "./names.js";
import type { Algorithm, Decision, Limit } from "./types.js";

/** A node returns at most so many requests in one refund. */
const MAX_REQUESTS = 1_000_000;

/**
 * The libraries begin a window with a caller's first call. A fixed window of the nodes begins by the clock, and could
 * admit the limit twice within that first window. A sliding one admits it once in every span.
 */
export const STORE_ALGORITHM: Algorithm = "sliding-window";

export interface StoreOptions {
  /** How the calls return. Default: `sliding-window`. */
  readonly algorithm?: Algorithm | undefined;
  /** The agent's policy neither counts the calls nor replaces the limit. */
  readonly independent?: boolean | undefined;
}

/** What an agent has used of a limit. */
export interface Use {
  readonly used: number;
  readonly limit: number;
  readonly resetMs: number;
}

/** The limit of one limiter. It has a name, so it counts apart from the other limits of the same agents. */
export class Quota {
  readonly #limit: Limit | undefined;
  readonly #terms: Partial<LimiterTerms> & { readonly prefix: string };
  #named: TokenBucket | undefined;

  /** Without a limit, the stored policies decide. The `terms` replace or add to the limit's numbers in its name. */
  constructor(
    readonly client: OpenClawClient,
    limit: LimitOptions | undefined,
    terms: Partial<LimiterTerms> & { readonly prefix: string },
  ) {
    this.#limit = limit && limitOf(limit);
    this.#terms = terms;
  }

  async take(agent: string, tokens = 1): Promise<Decision> {
    const bucket = await this.#bucket();
    return bucket.tryConsume(agent, tokens);
  }

  /** Undo calls. They also return to a stored limit of requests. */
  async refund(agent: string, tokens: number, calls = 1): Promise<void> {
    const bucket = await this.#bucket();
    await bucket.refund(agent, tokens, { requests: Math.min(calls, MAX_REQUESTS) });
  }

  /** Fill the bucket by a refund, because only an administrator may reset it. False if it was full. */
  async fill(agent: string): Promise<boolean> {
    const { used } = await this.peek(agent);
    if (used > 0) await this.refund(agent, used, used);
    return used > 0;
  }

  async peek(agent: string): Promise<Use> {
    const { limit } = await this.#bucket();
    const state = await stateOf(this.client, agent);
    const ofPolicy = { used: Math.max(0, state.limit - state.level), limit: state.limit, resetMs: state.resetMs };
    if (!limit) return ofPolicy;
    const { capacity, refillRate, intervalSeconds } = limit;
    const meetsPolicy = hasStoredLimit(state) && !limit.independent;
    const buckets = state.buckets.filter(
      (one) => one.source === "inline" && one.limit === capacity && isShownName(one.name, limit.name),
    );
    const own = buckets.find((one) => Boolean(one.beside) === meetsPolicy);
    if (meetsPolicy && (!own || state.policy.inline === "policy")) return ofPolicy;
    const used = Math.max(0, capacity - (own?.level ?? capacity));
    return {
      used,
      limit: capacity,
      resetMs: own?.resetMs ?? Math.ceil((used * intervalSeconds * 1000) / refillRate),
    };
  }

  async #bucket(): Promise<TokenBucket> {
    const limit = this.#limit;
    this.#named ??= new TokenBucket(this.client, limit && { ...limit, name: await this.#nameOf(limit) });
    return this.#named;
  }

  async #nameOf(limit: Limit): Promise<string> {
    return limit.name ?? limitName({ ...limit, ...this.#terms });
  }
}

/** A node shows a long name, which only a program can have chosen, as its beginning and a hash. */
function isShownName(shown: string | undefined, name: string | undefined): boolean {
  if (shown === name) return true;
  const beginning = /^(.*)~[0-9a-f]{12}$/s.exec(shown ?? "")?.[1];
  const isLong = new TextEncoder().encode(name).length > 39;
  return isLong && beginning !== undefined && Boolean(name?.startsWith(beginning));
}
