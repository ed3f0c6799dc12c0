import { BucketHits } from "./buckethits.js";
import type { OpenClawClient } from "./client.js";
import { ConfigurationError } from "./errors.js";
import { type Hits, WindowHits } from "./hits.js";
import { fitName } from "./names.js";
import { AgentNames } from "./quota.js";
import { segment } from "./wire.js";

export { fastifyStore } from "./fastify.js";
export { flexibleLimiter, type LimiterResult } from "./flexible.js";

/**
 * A store for express-rate-limit and hono-rate-limiter. A window of `limit` calls becomes a bucket that refills
 * steadily: after 5 of 5 calls in a minute, the next one passes after 12 s.
 *
 * These limiters do not tell a store the result of a function as `limit`. The store then counts the hits of each key in
 * fixed windows, and the limiter compares the count with its limit.
 */
export class ClawdStore {
  /** Keys are shared with other processes. */
  readonly localKeys = false;
  #hits: Hits | undefined;
  #names: AgentNames | undefined;

  constructor(
    readonly client: OpenClawClient,
    readonly prefix = "http:",
  ) {}

  /** Called by the limiter with its options. */
  init(options: { readonly windowMs: number; readonly limit: unknown; readonly skipFailedRequests?: boolean }): void {
    const { windowMs, limit } = options;
    const isCapacity = typeof limit === "number" && limit !== 0;
    this.#hits = isCapacity
      ? new BucketHits(this.client, limit, windowMs, options.skipFailedRequests)
      : new WindowHits(this.client, windowMs);
    this.#names = isCapacity ? new AgentNames(this.client, this.prefix, `${limit}/${windowMs}`) : undefined;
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
    return this.#names?.of(key) ?? fitName(this.prefix + key);
  }

  #ready(): Hits {
    if (!this.#hits) throw new ConfigurationError("the limiter has not called init()");
    return this.#hits;
  }
}
