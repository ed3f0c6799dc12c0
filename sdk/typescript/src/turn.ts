import type { OpenClawClient } from "./client.js";
import { RateLimitError } from "./errors.js";
import type { TokenUsage } from "./types.js";
import type { Json } from "./usage.js";
import { denied, segment } from "./wire.js";

/** A node expects the state of a call again after this time. */
export const RENEWAL_MS = 2000;
/** A call whose answer nobody reads gives up its slot after this many renewals without a sign of life. */
const MOST_RENEWALS = 300;

/** The state of a model call in the queue of its pool, which goes to a node whenever it changes. */
export class Turn {
  readonly #client: OpenClawClient;
  readonly #agent: string;
  readonly #state: Json;
  #sending: Promise<unknown> = Promise.resolve();
  #timer: ReturnType<typeof setInterval> | undefined;
  #renewals = 0;

  constructor(client: OpenClawClient, agent: string, call: object) {
    this.#client = client;
    this.#agent = agent;
    this.#state = { id: crypto.randomUUID(), state: "waiting", ...call };
  }

  /** Send the state. Without a node, a call needs no turn: its hold decides about it. */
  send(waitMs?: number): Promise<Json> {
    const path = `/v1/agents/${segment(this.#agent)}/turns`;
    return this.#client.http.execute({ method: "PUT", path, body: this.#state, repeatable: true, waitMs }, true).then(
      ({ body }) => body,
      () => ({}),
    );
  }

  /**
   * Resolves when the call can start, to whether it is in a pool.
   * @throws RateLimitError if the server is busy, or the reason of `signal` at the next renewal.
   */
  async wait(signal?: AbortSignal | null): Promise<boolean> {
    let answer: Json;
    do {
      answer = await this.send(RENEWAL_MS);
      signal?.throwIfAborted();
    } while (answer.state === "waiting");
    if (answer.state !== "busy") return answer.state === "running";
    const retryAfterMs = answer.retry_after_ms;
    const error = new RateLimitError(
      denied(this.#agent, this.#state.input_tokens, "node", { retryAfterMs, cause: "pool" }),
    );
    error.message = answer.detail;
    throw error;
  }

  #change(members: object): void {
    if (this.#state.state === "ended") return;
    Object.assign(this.#state, members);
    this.#sending = this.#client.background(this.#sending.then(() => this.send()));
  }

  /** The call starts. */
  run(): void {
    this.#state.state = "running";
    this.#timer = setInterval(() => (this.#renewals++ < MOST_RENEWALS ? this.#change({}) : this.end()), RENEWAL_MS);
    (this.#timer as Json).unref?.();
  }

  /** Report the status of the server, and what it says about its quota. Used-up credit is no rate limit. */
  answered(status: number | undefined, all: HeadersInit | undefined, error?: string): void {
    const headers: Record<string, string> = {};
    new Headers(all).forEach((value, name) => {
      if (/^retry-after|ratelimit/.test(name)) headers[name] = value;
    });
    this.#change({ status: error?.includes("insufficient_quota") ? 402 : status, headers });
  }

  /** Text of the answer has arrived. */
  generating(): void {
    this.#renewals = 0;
    if (this.#state.stream && !this.#state.generating) this.#change({ generating: true });
  }

  /** Give the slot to the next call. */
  end({ inputTokens = 0, cachedInputTokens = 0, outputTokens }: Partial<TokenUsage> = {}): void {
    clearInterval(this.#timer);
    const uncached = Math.max(0, inputTokens - cachedInputTokens);
    this.#change({ state: "ended", input_tokens: uncached, output_tokens: outputTokens });
  }
}
