import { ifPossible } from "./agentstate.js";
import { Blocks } from "./blocks.js";
import { BucketHits } from "./buckethits.js";
import type { OpenClawClient } from "./client.js";
import { type Count, type Hits, WindowHits } from "./hits.js";
import { LegacyNames } from "./legacy.js";
import { insert } from "./local.js";
import { fitName } from "./names.js";
import { Quota, STORE_ALGORITHM, type StoreOptions } from "./quota.js";

interface Result {
  current: number;
  ttl: number;
}
type Callback = (error: Error | null, result?: Result) => void;
type Method = (key: string, callback: Callback, timeWindow: number, max: number) => void;

/** What @fastify/rate-limit calls. */
export interface FastifyStore {
  incr: Method;
  read: Method;
  decr: Method;
  child(options?: object): FastifyStore;
}

interface Options {
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
  readonly routeInfo?: { readonly method?: unknown; readonly url?: string };
}

/** Functions can give each request another limit. */
const MAX_LIMITS = 1000;

function identityOf({ routeInfo, max, timeWindow }: Options): string {
  if (routeInfo?.url) return `${routeInfo.method}${routeInfo.url}`;
  return [max, timeWindow].map((value) => (typeof value === "function" ? "any" : value)).join("/");
}

/** The result of a function stays out of the limit's name, so that a caller keeps its count when its limit changes. */
const termsOf = ({ routeInfo, max, timeWindow }: Options, prefix: string) => ({
  prefix,
  route: routeInfo?.url && `${routeInfo.method} ${routeInfo.url}`,
  ...(typeof max === "function" && { capacity: "any" as const, refillRate: undefined }),
  ...(typeof timeWindow === "function" && { intervalSeconds: "any" as const }),
});

const resultOf = (count: Count | undefined): Result => ({
  current: count?.totalHits ?? 0,
  ttl: Math.max(0, (count?.resetTime.getTime() ?? 0) - Date.now()),
});

/** The `store` option of @fastify/rate-limit. */
export function fastifyStore(
  client: OpenClawClient,
  prefix = "http:",
  { algorithm = STORE_ALGORITHM, independent }: StoreOptions = {},
): new (
  options?: object,
) => FastifyStore {
  return class Store implements FastifyStore {
    readonly #hits = new Map<string, Hits>();
    readonly #options: Options;
    readonly #legacyNames: LegacyNames;
    /** Only the options that prolong a denial need blocks. */
    readonly #blocks: Blocks | undefined;

    constructor(options: Options = {}) {
      this.#options = options;
      this.#legacyNames = new LegacyNames(prefix, identityOf(options));
      if (options.continueExceeding || options.exponentialBackoff) this.#blocks = new Blocks(client, this.#legacyNames);
    }

    incr = this.#method(async (hits, name, timeWindow, max) => {
      const blocks = this.#blocks;
      const block = await blocks?.get(name);
      const result = block ? { current: block.hits + 1, ttl: block.ms } : resultOf(await hits.increment(name));
      const { current } = result;
      if (!blocks || current <= max) return result;
      const factor = this.#options.continueExceeding ? 1 : 2 ** (current - max - 1);
      const ttl = Math.min(timeWindow * factor, Number.MAX_SAFE_INTEGER);
      await ifPossible(client, () => blocks.set(name, { hits: current, ms: ttl }));
      return { current, ttl };
    });

    read = this.#method((hits, name) => this.#read(hits, name));

    decr = this.#method(async (hits, name, _, max) => {
      const block = await this.#blocks?.get(name);
      if (block && block.hits > max + 1) {
        await this.#blocks?.set(name, { ...block, hits: block.hits - 1 });
      } else {
        await this.#blocks?.delete(name);
        await hits.decrement(name);
      }
      return this.#read(hits, name);
    });

    child(options?: Options): Store {
      return new Store(options);
    }

    async #read(hits: Hits, name: string): Promise<Result> {
      const block = await this.#blocks?.get(name);
      return block ? { current: block.hits, ttl: block.ms } : resultOf(await hits.get(name));
    }

    #hitsFor(timeWindow: number, max: number): Hits {
      const id = `${max}/${timeWindow}`;
      const hits = this.#hits.get(id) ?? this.#newHits(timeWindow, max);
      insert(this.#hits, id, hits, MAX_LIMITS);
      return hits;
    }

    #newHits(timeWindow: number, max: number): Hits {
      if (!max) return new WindowHits(client, timeWindow, `#${this.#legacyNames.identity}`);
      const limit = { capacity: max, intervalSeconds: timeWindow / 1000, algorithm, independent };
      const quota = new Quota(client, limit, termsOf(this.#options, prefix));
      return new BucketHits(quota, max, timeWindow);
    }

    #method(work: (hits: Hits, name: string, timeWindow: number, max: number) => Promise<Result>): Method {
      return (key, callback, timeWindow, max) => {
        const result = fitName(prefix + key).then((name) =>
          work(this.#hitsFor(timeWindow, max), name, timeWindow, max),
        );
        result.then((value) => callback(null, value), callback);
      };
    }
  };
}
