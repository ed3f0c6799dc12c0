import type { OpenClawClient } from "./client.js";
import { ifPossible } from "./quota.js";
import { segment } from "./wire.js";

const MAX_TTL_SECONDS = 315_360_000;

/** A key that is denied for `ms`, whatever its bucket has. The limiter reports `hits` for it. */
export interface Block {
  readonly hits: number;
  readonly ms: number;
}

const pathOf = (agent: string): string => `/v1/kv/${segment(`hits/blocked/${agent}`)}`;

/** Keeps blocks in the key-value store. While no node answers, only the buckets decide. */
export class Blocks {
  constructor(readonly client: OpenClawClient) {}

  async get(agent: string): Promise<Block | undefined> {
    const { client } = this;
    const stored = await ifPossible(client, () =>
      client.request<{ hits: number; until: number }>("GET", pathOf(agent)),
    );
    return stored && stored.until > Date.now() ? { hits: stored.hits, ms: stored.until - Date.now() } : undefined;
  }

  async set(agent: string, { hits, ms }: Block): Promise<void> {
    const bounded = Math.min(Math.max(ms, 1), MAX_TTL_SECONDS * 1000);
    const query = { ttl_seconds: Math.ceil(bounded / 1000) };
    await this.client.request("PUT", pathOf(agent), { body: { hits, until: Date.now() + bounded }, query });
  }

  /** False if the key had no block. */
  async delete(agent: string): Promise<boolean> {
    if (!(await this.get(agent))) return false;
    await ifPossible(this.client, () => this.client.request("DELETE", pathOf(agent)));
    return true;
  }
}
