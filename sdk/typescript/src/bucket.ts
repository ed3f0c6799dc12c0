import type { OpenClawClient } from "./client.js";
import { RateLimitError } from "./errors.js";
import { newKey } from "./http.js";
import type { Bucket } from "./ledger.js";
import { type LimitOptions, limitOf, whole } from "./limit.js";
import { type BillOptions, bill, type Reservation, type ReserveOptions, reserve } from "./reservation.js";
import type { Amounts, Decision, Limit, RefundOptions, TokenUsage } from "./types.js";
import { StreamMeter, totalOf } from "./usage.js";
import { untilGranted } from "./waiting.js";
import { bodyOf, segment } from "./wire.js";

const covering = (tokens: number, amounts?: Amounts): number =>
  whole("tokens", Math.max(tokens, totalOf(amounts?.classes)));

/**
 * The limits of agents: each key has a bucket of its own. With a capacity, the caller brings the limit along, and a
 * stored policy of the agent wins over it; without one, the stored policies decide.
 */
export class TokenBucket {
  readonly limit: Limit | undefined;

  constructor(
    readonly client: OpenClawClient,
    limit?: LimitOptions,
  ) {
    this.limit = limit && limitOf(limit);
  }

  /** Take tokens if they are available now. */
  async consume(key: string, tokens = 1): Promise<boolean> {
    return (await this.tryConsume(key, tokens)).allowed;
  }

  /** Take tokens if they are available now, and return the whole decision. */
  tryConsume(key: string, tokens = 1, amounts?: Amounts): Promise<Decision> {
    return this.client.decide(this.#bucket(key), covering(tokens, amounts), amounts);
  }

  /**
   * Take tokens, and wait for them in the queue of a node if necessary: at most `waitMs`, or without a limit.
   *
   * @throws RateLimitError if they do not become available in time.
   */
  async acquire(key: string, tokens = 1, options: Amounts & { readonly waitMs?: number } = {}): Promise<Decision> {
    const { waitMs = Infinity, ...amounts } = options;
    return untilGranted(this.client.http, waitMs, async (wait) => {
      const decision = await this.client.decide(this.#bucket(key), covering(tokens, amounts), amounts, wait);
      if (!decision.allowed) throw new RateLimitError(decision);
      return decision;
    });
  }

  /**
   * Return tokens that were taken but not needed. The result is how many were returned. The agent's limits of requests
   * get back as many calls as `requests` says, and by default none.
   */
  async refund(key: string, tokens: number, options?: RefundOptions): Promise<number> {
    const requests = options?.requests || undefined;
    const body = { ...bodyOf(whole("tokens", tokens), this.limit, { classes: options }), requests };
    const call = { method: "POST", path: `/v1/agents/${segment(key)}/refund`, body, key: newKey() };
    return (await this.client.http.execute(call)).body.refunded;
  }

  /**
   * Reserve tokens for a call whose cost is not known yet.
   *
   * @throws RateLimitError if they are not available in time.
   */
  async reserve(key: string, tokens: number, options: ReserveOptions = {}): Promise<Reservation> {
    const { waitMs = 0, ...rest } = options;
    return untilGranted(this.client.http, waitMs, (wait) =>
      reserve(this.client, this.#bucket(key), tokens, rest, wait),
    );
  }

  /**
   * Bill finished work once, and take it from the agent's limits, without waiting for a node. Inside a request for
   * which `limitRequests` has reserved the agent's tokens, the usage replaces them, and travels with their settlement.
   * Any other usage counts as a request of its own.
   */
  bill(key: string, usage: Partial<TokenUsage>, options: BillOptions): void {
    const none = { inputTokens: 0, outputTokens: 0, cachedInputTokens: 0, reasoningTokens: 0 };
    bill(this.client, this.#bucket(key), { ...none, ...usage }, options);
  }

  /** Reserve tokens for `work`. It is charged what `use` reports, else the estimate; if it throws, what `use` reported. */
  async withReservation<T>(
    key: string,
    tokens: number,
    work: (reservation: Reservation) => Promise<T>,
    options?: ReserveOptions,
  ): Promise<T> {
    const reservation = await this.reserve(key, tokens, options);
    try {
      const result = await work(reservation);
      await reservation.settle();
      return result;
    } catch (error) {
      await reservation.settleLater(reservation.used ?? 0);
      throw error;
    }
  }

  /**
   * Pass on the chunks of a model's stream, metered. A stream that the caller leaves early is charged the prompt and
   * what was generated until then.
   */
  async *stream<C>(
    key: string,
    chunks: AsyncIterable<C>,
    options: { readonly estimate: number; readonly inputTokens?: number },
  ): AsyncGenerator<C, void, undefined> {
    const reservation = await this.reserve(key, options.estimate);
    const meter = new StreamMeter(options.inputTokens ?? options.estimate);
    let complete = false;
    try {
      for await (const chunk of chunks) {
        meter.add(chunk);
        yield chunk;
      }
      complete = true;
    } finally {
      const unmetered = complete ? options.estimate : 0;
      reservation.settleLater(meter.began ? meter.tokens : unmetered, meter.classes);
    }
  }

  #bucket(agent: string): Bucket {
    return { agent, limit: this.limit };
  }
}
