import { BucketHits } from "./buckethits.js";
import type { OpenClawClient } from "./client.js";
import { ConfigurationError } from "./errors.js";
import { type Hits, WindowHits } from "./hits.js";
import { noteLimiter } from "./legacy.js";
import { fitName } from "./names.js";
import { Quota, STORE_ALGORITHM, type StoreOptions } from "./quota.js";
import { segment } from "./wire.js";

export { fastifyStore } from "./fastify.js";
export { flexibleLimiter, type LimiterResult } from "./flexible.js";
export type { StoreOptions };

/**
 * A store for express-rate-limit and hono-rate-limiter. It admits at most `limit` calls in any span of `windowMs`. The
 * option `algorithm` chooses a fixed window or a token bucket instead.
 *
 * These limiters do not tell a store the result of a function as `limit`. The store then counts the hits of each key in
 * fixed windows, and the limiter compares the count with its limit.
 */
export class ClawdStore {
  /** Keys are shared with other processes. */
  readonly localKeys = false;
  #hits: Hits | undefined;

  constructor(
    readonly client: OpenClawClient,
    readonly prefix = "http:",
    readonly storeOptions: StoreOptions = {},
  ) {}

  /** Called by the limiter with its options. */
  init(options: { readonly windowMs: number; readonly limit: unknown; readonly skipFailedRequests?: boolean }): void {
    const { windowMs, limit } = options;
    const { client, prefix } = this;
    const { algorithm, independent } = this.storeOptions;
    if (typeof limit === "number" && limit !== 0) {
      const own = {
        capacity: limit,
        intervalSeconds: windowMs / 1000,
        algorithm: algorithm ?? STORE_ALGORITHM,
        independent,
      };
      noteLimiter(prefix, `${limit}/${windowMs}`);
      const quota = new Quota(client, own, { prefix });
      this.#hits = new BucketHits(quota, limit, windowMs, options.skipFailedRequests);
      return;
    }
    if (limit !== 0 && algorithm && algorithm !== "fixed-window") {
      throw new ConfigurationError(`a ${algorithm} needs a number as limit: state one, or remove the option algorithm`);
    }
    this.#hits = new WindowHits(client, windowMs);
  }

  async increment(key: string): Promise<{ totalHits: number; resetTime: Date }> {
    return this.#ready().increment(await this.#name(key));
  }

  async get(key: string): Promise<{ totalHits: number; resetTime: Date } | undefined> {
    return this.#ready().get(await this.#name(key));
  }

  async decrement(key: string): Promise<void> {
    await this.#ready().decrement(await this.#name(key));
  }

  async resetKey(key: string): Promise<void> {
    const name = await this.#name(key);
    await (this.#hits?.reset(name) ?? this.client.request("POST", `/v1/agents/${segment(name)}/reset`));
  }

  #name(key: string): Promise<string> {
    return fitName(this.prefix + key);
  }

  #ready(): Hits {
    if (!this.#hits) throw new ConfigurationError("the limiter has not called init()");
    return this.#hits;
  }
}
