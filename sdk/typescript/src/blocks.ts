import { ifPossible } from "./agentstate.js";
import type { OpenClawClient } from "./client.js";
import type { LegacyNames } from "./legacy.js";
import { fitName } from "./names.js";
import { segment } from "./wire.js";

const MAX_TTL_SECONDS = 315_360_000;

/** A key that is denied for `ms`, whatever its bucket has. The limiter reports `hits` for it. */
export interface Block {
  readonly hits: number;
  readonly ms: number;
}

const pathOf = (name: string): string => `/v1/kv/${segment(`hits/blocked/${name}`)}`;

/** Keeps the blocks of one limiter in the key-value store. While no node answers, only the buckets decide. */
export class Blocks {
  constructor(
    readonly client: OpenClawClient,
    readonly limiter: LegacyNames,
  ) {}

  async get(agent: string): Promise<Block | undefined> {
    return (await this.#find(agent))[0]?.block;
  }

  async set(agent: string, { hits, ms }: Block): Promise<void> {
    const bounded = Math.min(Math.max(ms, 1), MAX_TTL_SECONDS * 1000);
    const query = { ttl_seconds: Math.ceil(bounded / 1000) };
    await this.client.request("PUT", await this.#path(agent), { body: { hits, until: Date.now() + bounded }, query });
  }

  /** False if the key had no block. */
  async delete(agent: string): Promise<boolean> {
    const found = await this.#find(agent);
    for (const { path } of found) await ifPossible(this.client, () => this.client.request("DELETE", path));
    return found.length > 0;
  }

  async #path(agent: string): Promise<string> {
    return pathOf(await fitName(`${agent}#${this.limiter.identity}`));
  }

  /** Earlier releases kept the blocks of a process's first limiter under the plain name, and a block can last for ever. */
  async #find(agent: string): Promise<{ path: string; block: Block }[]> {
    const { client } = this;
    const paths = [await this.#path(agent), ...(this.limiter.isFirst ? [pathOf(agent)] : [])];
    const reads = paths.map(async (path) => {
      const stored = await ifPossible(client, () => client.request<{ hits: number; until: number }>("GET", path));
      const ms = (stored?.until ?? 0) - Date.now();
      return stored && ms > 0 ? [{ path, block: { hits: stored.hits, ms } }] : [];
    });
    return (await Promise.all(reads)).flat();
  }
}
