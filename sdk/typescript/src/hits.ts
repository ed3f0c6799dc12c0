// Counts hits for limiters that compare the count with a limit which the store does not know.
import type { OpenClawClient } from "./client.js";
import { APIConnectionError, APIStatusError } from "./errors.js";
import type { Call } from "./exchange.js";
import { newKey, positive } from "./http.js";
import { insert } from "./local.js";
import { segment, unavailable } from "./wire.js";

export interface Count {
  readonly totalHits: number;
  readonly resetTime: Date;
}

/** What a store of express-rate-limit does with a key. */
export interface Hits {
  increment(key: string): Promise<Count>;
  get(key: string): Promise<Count | undefined>;
  decrement(key: string): Promise<void>;
  reset(key: string): Promise<void>;
}

/** A counter outlives its window by so long, for processes whose clocks are late. */
const GRACE_SECONDS = 60;
/** Without a node, a hit counts this often, so that a process grants half of what was left. */
const LOCAL_WEIGHT = 2;

/** Counts in fixed windows, which begin at multiples of their length since 1970. Each is a counter in the key-value store. */
export class WindowHits implements Hits {
  /** The last known count of each counter, with the weighted hits since then. */
  readonly #known = new Map<string, number>();
  readonly #windowMs: number;

  constructor(
    readonly client: OpenClawClient,
    windowMs: number,
    /** Follows each key, and tells limiters with the same prefix and window apart. */
    readonly suffix = "",
  ) {
    this.#windowMs = positive("windowMs", windowMs);
  }

  async increment(key: string): Promise<Count> {
    const window = this.#window();
    const totalHits = await this.#add(this.#path(key, window), 1);
    return { totalHits, resetTime: new Date((window + 1) * this.#windowMs) };
  }

  async get(key: string): Promise<Count | undefined> {
    const window = this.#window();
    try {
      const { value } = await this.client.request<{ value: number }>("GET", this.#path(key, window));
      return { totalHits: value, resetTime: new Date((window + 1) * this.#windowMs) };
    } catch (error) {
      if (error instanceof APIStatusError && error.status === 404) return undefined;
      throw error;
    }
  }

  async decrement(key: string): Promise<void> {
    const path = this.#path(key, this.#window());
    // A hit of the previous window must not make room in this one.
    if (this.#known.get(path)) await this.#add(path, -1);
  }

  async reset(key: string): Promise<void> {
    const path = this.#path(key, this.#window());
    this.#known.delete(path);
    try {
      await this.client.request("DELETE", path);
    } catch (error) {
      const absent = error instanceof APIStatusError && error.status === 404;
      if (!absent) throw error;
    }
  }

  #window(): number {
    return Math.floor(Date.now() / this.#windowMs);
  }

  #path(key: string, window: number): string {
    return `/v1/kv/${segment(`hits/${this.#windowMs}/${window}/${key}${this.suffix}`)}`;
  }

  /** Add to a counter, and return its count. During an outage, `onUnavailable` decides, and the node learns it later. */
  async #add(path: string, by: number): Promise<number> {
    const { http, ledger, mode } = this.client;
    const body = { by, ttl_seconds: Math.ceil(this.#windowMs / 1000) + GRACE_SECONDS };
    const call: Call = { method: "POST", path: `${path}/increment`, body };
    let count: number;
    try {
      count = (await http.execute(call, mode !== "raise")).body.value;
    } catch (error) {
      if (mode === "raise" || !unavailable(error)) throw error;
      if (mode === "deny") return Number.MAX_SAFE_INTEGER;
      const maybeCounted = error instanceof APIConnectionError && error.maybeDone;
      if (!maybeCounted) ledger.report({ ...call, key: newKey() });
      if (mode === "allow") return 1;
      count = (this.#known.get(path) ?? 0) + LOCAL_WEIGHT * by;
    }
    insert(this.#known, path, Math.max(0, count), ledger.maxKeys);
    return Math.max(1, count);
  }
}
