// The lock in the store. docs/internals/locks.md explains the protocol: each step reads the key from a majority, and then
// changes exactly the version that it has read.
import { APIConnectionError, APIStatusError, OpenClawError } from "./errors.js";
import type { Answer, Call } from "./exchange.js";
import { mayHaveCounted, newKey, sleep } from "./http.js";
import { whole } from "./limit.js";
import { mayPass, type Nodes } from "./nodes.js";
import { segment } from "./wire.js";

/** Another holder has kept the lock for the whole wait. */
export class LockBusyError extends OpenClawError {
  override name = "LockBusyError";
}

/** Another holder may have the lock. */
export class LockLostError extends OpenClawError {
  override name = "LockLostError";
}

export interface KVLockOptions {
  /**
   * The lock of a dead holder ends after this time. Below 15, the failure of a node can cost a holder its lock.
   * Default: 30.
   */
  readonly ttlSeconds?: number | undefined;
  /** How long to wait for another holder; `Infinity` waits without an end. Default: 10,000. */
  readonly waitMs?: number | undefined;
  /** Ends the wait, with the signal's reason as the error. */
  readonly signal?: AbortSignal | undefined;
}

/** A lock that its holder has taken. */
export interface KVLock {
  /** The fencing token. Each holder gets a higher one than the holders before it. It is too large for a `number`. */
  readonly token: bigint;
  /** Aborts when the lock is lost. That happens after 80 % of the lifetime without a renewal. */
  readonly signal: AbortSignal;
  /** Throws `LockLostError` if the lock is lost. Unlike the signal, it also works while the event loop is blocked. */
  check(): void;
}

/** How often a holder renews within one lifetime. It gives up one such step before the end. */
const RENEWALS = 5;
/** How long a cluster may need to work without a failed node. */
const FAILOVER = 10_000;
const MIN_READ_TIMEOUT = 1000;
const MAX_READ_TIMEOUT = 8000;
/** A write may take so much longer than a read: its node waits so long for a silent deciding node. */
const DECIDING = 4000;

/** Doubles from 25 to 400 ms, less up to a half. */
const pause = (attempts: number): number => 25 * 2 ** Math.min(attempts, 4) * (1 - Math.random() / 2);

const statusOf = (error: unknown): number | undefined => (error instanceof APIStatusError ? error.status : undefined);

/** Take a lock, run `work`, and release the lock. */
export async function hold<T>(
  nodes: Nodes,
  name: string,
  work: (lock: KVLock) => T | Promise<T>,
  { ttlSeconds = 30, waitMs = 10_000, signal }: KVLockOptions,
): Promise<T> {
  const claim = new Claim(new Route(nodes, name), name, whole("ttlSeconds", ttlSeconds) * 1000);
  let result: T;
  try {
    const token = await claim.take(waitMs, signal);
    claim.keep();
    result = await work({ token, signal: claim.lost.signal, check: () => claim.check() });
    claim.check();
  } finally {
    await claim.release();
  }
  claim.lost.signal.throwIfAborted();
  return result;
}

/**
 * Chooses the node and the timeout for each request of one lock. A holder must leave a bad node within a part of its
 * lock's lifetime, so the client's timeout is too long. All locks of a client share one node, and move on when a
 * request to it fails.
 */
class Route {
  #timeout = 0;
  #failures = 0;

  constructor(
    readonly nodes: Nodes,
    readonly name: string,
  ) {}

  /** Make one attempt, with a majority. */
  async send(call: Omit<Call, "path">): Promise<Answer> {
    const { nodes } = this;
    const node = nodes.forLocks;
    const isRead = call.method === "GET";
    const timeout = Math.min(Math.max(this.#timeout, MIN_READ_TIMEOUT), MAX_READ_TIMEOUT);
    const http = nodes.at(node, isRead ? timeout : timeout + DECIDING);
    const query = { ...call.query, replicas: "majority" };
    const sent = performance.now();
    let status: number | undefined = 200;
    try {
      return await http.execute({ ...call, path: `/v1/kv/${segment(this.name)}`, query });
    } catch (error) {
      status = statusOf(error);
      throw error;
    } finally {
      // A node that has waited in vain for the deciding node is the first to do without it.
      const hasWaited = status === 504 && !isRead;
      if (status !== undefined && status < 500) {
        if (isRead) this.#timeout = 3 * (performance.now() - sent);
      } else if (!hasWaited) {
        if (nodes.forLocks === node) nodes.forLocks = nodes.after(node);
        this.#failures++;
        if (this.#failures % nodes.count === 0) this.#timeout = 2 * timeout; // All nodes may be slow or far away.
      }
    }
  }
}

/** One holder's claim to a key. */
class Claim {
  readonly lost = new AbortController();
  readonly #holder = newKey();
  /** Both clocks before the last write that may have taken the lock, or has renewed it. */
  #written: readonly [wall: number, monotonic: number] | undefined;
  #isTaken = false;
  #hasEnded = false;
  /** Of the last renewal. */
  #failure: unknown;
  #renewal: ReturnType<typeof setTimeout> | undefined;
  #expiry: ReturnType<typeof setTimeout> | undefined;

  constructor(
    readonly route: Route,
    readonly name: string,
    readonly ttl: number,
  ) {}

  /** Only the wall clock counts the sleep of a machine, and only the other clock cannot be set back. */
  get #age(): number {
    const [wall, monotonic] = this.#written ?? [0, 0];
    return Math.max(Date.now() - wall, performance.now() - monotonic);
  }

  /** How much longer the holder may work without a renewal. */
  get #safeTime(): number {
    return this.ttl - this.ttl / RENEWALS - this.#age;
  }

  #lose(because: string): void {
    const message = `the lock "${this.name}" is lost, because ${because}: stop its work, and take it again`;
    this.lost.abort(new LockLostError(message, { cause: this.#failure }));
  }

  #noteTime(): void {
    if (!this.#hasEnded && this.#safeTime <= 0) this.#lose("it was not renewed in time");
  }

  /** A key that is gone after the safe time may simply have expired. */
  #noteGone(): void {
    if (this.#safeTime > 0) this.#lose("its key was deleted or overwritten");
  }

  check(): void {
    this.#noteTime();
    this.lost.signal.throwIfAborted();
    if (this.#hasEnded)
      throw new LockLostError(`the work under the lock "${this.name}" has ended: take the lock again`);
  }

  /** The answer to a read of the key; undefined if the lock is free. */
  #read(): Promise<Answer | undefined> {
    return this.route.send({ method: "GET" }).catch((error: unknown) => {
      if (statusOf(error) !== 404) throw error;
      return undefined;
    });
  }

  #isMine(found: Answer | undefined): found is Answer {
    return found?.body === this.#holder;
  }

  /** Store the holder's ID with a whole lifetime, and return the new entity tag. */
  async #write(found: Answer | undefined): Promise<string> {
    const sent = [Date.now(), performance.now()] as const;
    const condition = found ? { "if-match": etagOf(found) } : { "if-none-match": "*" };
    try {
      const query = { ttl_seconds: this.ttl / 1000 };
      const answer = await this.route.send({ method: "PUT", query, headers: condition, body: this.#holder });
      if (this.#isTaken) this.#noteTime(); // A late answer must not hide that the time was up.
      this.#written = sent;
      return etagOf(answer);
    } catch (error) {
      const isUnknown = mayHaveCounted(error) || (error as APIStatusError).problem?.code === "outcome_unknown";
      if (!this.#isTaken && isUnknown) this.#written = sent;
      throw error;
    }
  }

  /** Take the lock, and return the fencing token. */
  async take(waitMs: number, signal?: AbortSignal): Promise<bigint> {
    const began = performance.now();
    for (let attempts = 0; ; attempts++) {
      signal?.throwIfAborted();
      try {
        const token = tokenOf(await this.#tryToTake());
        signal?.throwIfAborted(); // The write never gets the signal: only its answer tells what to release.
        this.#isTaken = true;
        return token;
      } catch (error) {
        signal?.throwIfAborted();
        const isBusy = error instanceof LockBusyError;
        const isLate = performance.now() - began >= (isBusy ? waitMs : Math.max(waitMs, FAILOVER));
        if (isLate && statusOf(error) === 412) throw this.#busy(); // Other holders have won each race.
        if (isLate || !(isBusy || mayPass(error))) throw error;
      }
      await sleep(pause(attempts));
    }
  }

  #busy(): LockBusyError {
    return new LockBusyError(`the lock "${this.name}" has another holder: wait longer`);
  }

  async #tryToTake(): Promise<string> {
    const found = await this.#read();
    if (found && !found.headers.get("expires")) {
      const remedy = "choose another name, or delete the key";
      throw new APIStatusError(`the key "${this.name}" never expires, so it is no lock: ${remedy}`, 409);
    }
    if (found && !this.#isMine(found)) throw this.#busy();
    const etag = await this.#write(found);
    if (this.#age > this.ttl / 2) {
      throw new APIConnectionError(`the write took half of the lifetime of the lock "${this.name}": raise ttlSeconds`);
    }
    return etag;
  }

  /** Renew the lock until it is lost or released. */
  keep(failures = 0): void {
    if (this.#hasEnded || this.lost.signal.aborted) return;
    const renew = async (): Promise<void> => {
      try {
        const found = await this.#read();
        this.#noteTime();
        if (this.#hasEnded || this.lost.signal.aborted) return;
        if (!this.#isMine(found)) return this.#noteGone();
        await this.#write(found);
        this.#failure = undefined;
        this.keep();
      } catch (error) {
        this.#failure = error;
        this.keep(failures + 1);
      }
    };
    this.#renewal = setTimeout(renew, timerOf(Math.max(this.ttl / RENEWALS - this.#age, pause(failures))));
    this.#watchTime();
  }

  #watchTime(): void {
    clearTimeout(this.#expiry);
    this.#noteTime();
    if (!this.lost.signal.aborted) this.#expiry = setTimeout(() => this.#watchTime(), timerOf(this.#safeTime));
  }

  /** Delete the key if it is the holder's. A failure is no failure of the work, and the key then expires. */
  async release(): Promise<void> {
    this.#hasEnded = true;
    clearTimeout(this.#renewal);
    clearTimeout(this.#expiry);
    const deadline = performance.now() + Math.min(this.ttl - this.#age, FAILOVER);
    let mustExist = this.#isTaken;
    for (let attempts = 0; this.#written; attempts++) {
      try {
        const found = await this.#read();
        if (!this.#isMine(found)) return mustExist ? this.#noteGone() : undefined;
        mustExist = false;
        await this.route.send({ method: "DELETE", headers: { "if-match": etagOf(found) } });
        return;
      } catch (error) {
        if (performance.now() >= deadline || !mayPass(error)) {
          console.warn(`clawd: the lock "${this.name}" cannot be released, so it lasts until it expires: ${error}`);
          return;
        }
      }
      await sleep(pause(attempts));
    }
  }
}

/** A longer timer would ring at once. */
const timerOf = (ms: number): number => Math.min(ms, 2 ** 31 - 1);

const etagOf = ({ headers }: Answer): string => headers.get("etag") ?? "";

/** The version in an entity tag such as `"1767225600000.3-8f…"`, as one number. */
function tokenOf(etag: string): bigint {
  const [, millis, count] = /"(\d+)\.(\d+)/.exec(etag) ?? [];
  if (!millis || !count) throw new OpenClawError(`the entity tag ${etag} does not come from a clawd node`);
  return (BigInt(millis) << 16n) | BigInt(count);
}
