import type { OpenClawClient } from "./client.js";
import { APIStatusError } from "./errors.js";

/** How often a lease is renewed within its lifetime. */
const RENEWALS = 5;
const RETRY_MS = 2000;
/** A hold stays open for so long even if the program has kept only its ID. */
const USUAL_MS = 300_000;
/** After so long, the program has probably forgotten its reservation. */
const LONGEST_MS = 3_600_000;

/**
 * Renews a hold that a node has shortened because it takes a slot of concurrency, or whose expiry would return its
 * amount while its call runs. A failed renewal ends no call.
 */
export class Lease {
  /** The tokens that the nodes know to be used. */
  reported = 0;
  readonly #owner: { deref(): unknown } | undefined;
  readonly #opened: number;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    readonly client: OpenClawClient,
    readonly id: string,
    readonly seconds: number,
    owner: object,
  ) {
    this.#owner = globalThis.WeakRef && new WeakRef(owner);
    this.#opened = client.http.now();
    client.leases.add(this);
    this.#schedule();
  }

  /** Whether the hold has had its usual lifetime from the start. */
  get #isWhole(): boolean {
    return this.seconds * 1000 >= USUAL_MS;
  }

  end(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.client.leases.delete(this);
  }

  #schedule(ms = (this.seconds * 1000) / RENEWALS): void {
    this.#timer = setTimeout(() => this.#renew(), ms);
    (this.#timer as { unref?: () => void }).unref?.();
  }

  /** Give the hold its usual lifetime, because another program may settle it. */
  async handOver(): Promise<void> {
    if (this.#isWhole) return this.end();
    const left = Math.ceil((this.#opened + USUAL_MS - this.client.http.now()) / 1000);
    if (await this.#extend(Math.max(this.seconds, left))) this.end();
  }

  async #renew(): Promise<void> {
    const { client } = this;
    const isDropped = this.#owner && !this.#owner.deref();
    const isOver = client.http.now() - this.#opened > (isDropped ? USUAL_MS : LONGEST_MS);
    if (client.closed || isOver || (isDropped && this.#isWhole)) return this.end();
    const isExtended = await this.#extend(this.seconds);
    if (this.#timer !== undefined) this.#schedule(isExtended ? undefined : RETRY_MS);
  }

  async #extend(seconds: number): Promise<boolean> {
    const body = { tokens: this.reported, final: false, ttl_seconds: seconds };
    const call = { method: "POST", path: `/v1/reservations/${this.id}/settle`, body, repeatable: true };
    try {
      await this.client.http.execute(call, true);
      return true;
    } catch (error) {
      if (error instanceof APIStatusError && [404, 409, 410].includes(error.status)) this.end();
      return false;
    }
  }
}
