import type { TokenBucket } from "./bucket.js";
import { RateLimitError } from "./errors.js";
import type { Reservation } from "./reservation.js";

export interface LeaseOptions {
  /** Tokens of one lease: as many as a few seconds of load need. */
  readonly tokens: number;
  /** A lease ends after so long. Default: 60. */
  readonly seconds?: number;
  /** Part of a lease that is left when the next one is requested. Default: 0.3. */
  readonly renewAt?: number;
  /** Largest number of keys with a lease. Default: 1000. */
  readonly maxKeys?: number;
}

interface Lease {
  readonly reservation: Reservation;
  readonly endsAt: number;
  used: number;
}

interface Entry {
  lease?: Lease | undefined;
  next?: Promise<void> | undefined;
  deniedUntil: number;
}

/**
 * Decides from memory with tokens that it has on lease, so that most decisions need no request to a node. It never
 * grants more than its leases hold: if the process dies, the nodes count a whole lease as consumed.
 */
export class LeasedBucket {
  readonly #entries = new Map<string, Entry>();
  readonly #seconds: number;
  readonly #renewAt: number;
  readonly #maxKeys: number;

  constructor(
    readonly bucket: TokenBucket,
    readonly options: LeaseOptions,
  ) {
    this.#seconds = options.seconds ?? 60;
    this.#renewAt = (options.renewAt ?? 0.3) * options.tokens;
    this.#maxKeys = options.maxKeys ?? 1000;
  }

  /** Take tokens from the lease. A node is asked only if the lease does not suffice. */
  async consume(key: string, tokens = 1): Promise<boolean> {
    const entry = this.#entry(key);
    for (let attempt = 0; ; attempt++) {
      const left = this.#left(entry);
      if (entry.lease && tokens <= left) {
        entry.lease.used += tokens;
        const due = left - tokens < this.#renewAt && this.#now() >= entry.deniedUntil;
        if (due) this.bucket.client.background(this.#renew(key, entry, tokens));
        return true;
      }
      if (this.#now() < entry.deniedUntil || attempt === 3) return false;
      await this.#renew(key, entry, tokens);
    }
  }

  /** Settle all leases with what was used. */
  async settle(): Promise<void> {
    const entries = [...this.#entries.values()];
    this.#entries.clear();
    await Promise.all(entries.map((entry) => entry.lease?.reservation.settle(entry.lease.used)));
  }

  #now(): number {
    return this.bucket.client.http.now();
  }

  #left({ lease }: Entry): number {
    return lease && this.#now() < lease.endsAt ? lease.reservation.tokens - lease.used : 0;
  }

  #entry(key: string): Entry {
    const entry = this.#entries.get(key) ?? { deniedUntil: 0 };
    this.#entries.delete(key); // the newest entry is the last
    this.#entries.set(key, entry);
    for (const [oldest, { lease }] of this.#entries) {
      const expired = lease && lease.endsAt <= this.#now();
      if (!expired && this.#entries.size <= this.#maxKeys) break;
      if (oldest === key) break;
      this.#entries.delete(oldest);
      lease?.reservation.settleLater(lease.used);
    }
    return entry;
  }

  /** Replace the lease. Concurrent callers share one request. */
  #renew(key: string, entry: Entry, tokens: number): Promise<void> {
    entry.next ??= this.#request(key, entry, tokens).finally(() => {
      entry.next = undefined;
    });
    return entry.next;
  }

  async #request(key: string, entry: Entry, tokens: number): Promise<void> {
    const options = { ttlSeconds: this.#seconds, onExpiry: "estimate" } as const;
    for (let size = Math.max(tokens, this.options.tokens); ; ) {
      const sentAt = this.#now();
      try {
        const reservation = await this.bucket.reserve(key, size, options);
        const old = entry.lease;
        // The lease starts when it is requested, so that it never outlives the hold on the nodes.
        entry.lease = { reservation, endsAt: sentAt + this.#seconds * 1000, used: 0 };
        old?.reservation.settleLater(old.used);
        return;
      } catch (error) {
        if (!(error instanceof RateLimitError)) throw error;
        const { remaining, reason, retryAfterMs, source } = error.decision;
        entry.deniedUntil = this.#now() + Math.min(retryAfterMs ?? 1000, 1000);
        if (reason !== undefined) {
          entry.lease?.reservation.settleLater(entry.lease.used);
          entry.lease = undefined;
        }
        if (size > tokens && source === "node" && retryAfterMs === undefined) {
          size = Math.max(tokens, Math.floor(size / 2)); // the lease is larger than the whole limit
          continue;
        }
        if (remaining < tokens || remaining >= size) return;
        size = remaining; // the last tokens of a limit make a smaller lease
      }
    }
  }
}
