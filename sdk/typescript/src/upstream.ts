import type { OpenClawClient } from "./client.js";
import { RENEWAL_MS } from "./turn.js";
import type { Json } from "./usage.js";
import { segment } from "./wire.js";

/** So many requests of one agent wait in a middleware. Further ones are refused without a call to a node. */
const MOST_WAITING = 32;
const RETRY_AFTER_MS = 1000;
const WARNING_PAUSE_MS = 60_000;

/** What a request has got from the queue. */
export interface RequestTurn {
  /** Is set if the request must not run. */
  readonly retryAfterMs?: number;
  /** Why the request passes without a turn. */
  readonly skipped?: string | undefined;
  readonly end?: () => void;
}

/** Sends a state of one turn, and returns the answer or its `failure`. */
type Send = (members: object, waitMs?: number) => Promise<Json>;

/** The turns of a middleware's requests in the queue of an upstream. */
export class Upstream {
  /**
   * The requests of each agent that a node has told to wait. One whose first answer is on its way
   * does not count, so neither a burst before free slots nor a silent node causes refusals.
   */
  readonly #waiting = new Map<string, number>();
  #warnedAt = -Infinity;

  constructor(
    readonly client: OpenClawClient,
    readonly name: string,
  ) {}

  /** Wait for a turn. Without a node, the request runs, and a node that returns learns of it from a renewal. */
  async take(agent: string, isWanted: () => boolean): Promise<RequestTurn> {
    const { name } = this;
    if (!this.#hasRoom(agent)) return { retryAfterMs: RETRY_AFTER_MS };
    const send = this.#sender(agent);
    const answer = await this.#wait(agent, send, isWanted);
    if (answer.state === "busy") return { retryAfterMs: answer.retry_after_ms ?? RETRY_AFTER_MS };
    if (answer.state === "no_pool") {
      return { skipped: `no pool has this upstream: run clawd pool set ${name} --upstream ${name} --capacity SLOTS` };
    }
    const end = this.#keep(send);
    if (answer.state !== "waiting" && isWanted()) return { end, skipped: answer.failure };
    end();
    return { retryAfterMs: RETRY_AFTER_MS };
  }

  /** Log that requests pass without a turn, at most once a minute. */
  warn(cause: string): void {
    const now = this.client.http.now();
    if (now - this.#warnedAt < WARNING_PAUSE_MS) return;
    this.#warnedAt = now;
    console.warn(`clawd: requests to ${this.name} pass without a turn: ${cause}`);
  }

  /** It sends one state at a time and cancels none, because one that arrived after the end would take a slot again. */
  #sender(agent: string): Send {
    const id = crypto.randomUUID();
    const path = `/v1/agents/${segment(agent)}/turns`;
    let last: Promise<Json> = Promise.resolve();
    return (members, waitMs) => {
      const body = { id, upstream: this.name, ...members };
      const call = { method: "PUT", path, body, repeatable: true, frequent: true, waitMs };
      last = last
        .then(() => this.client.http.execute(call, true))
        .then(
          (answer) => answer.body ?? {},
          (error) => ({ failure: String(error) }),
        );
      return last;
    };
  }

  /** Renew a turn until the returned function ends it. */
  #keep(send: Send): () => void {
    const { client } = this;
    const began = client.http.now();
    const timer = setInterval(() => send({ state: "running" }), RENEWAL_MS);
    (timer as Json).unref?.();
    let hasEnded = false;
    return () => {
      if (hasEnded) return;
      hasEnded = true;
      clearInterval(timer);
      // Milliseconds count as tokens, so that the queue divides the time of the service. A status or
      // an output would make the queue learn slots and quotas, as it does for a model.
      const members = { state: "ended", input_tokens: Math.max(1, Math.round(client.http.now() - began)) };
      // Closing the client waits for the end, but no agent's response does.
      client.background(client.ending("", send(members)));
    };
  }

  async #wait(agent: string, send: Send, isWanted: () => boolean): Promise<Json> {
    let answer = await send({ state: "waiting" });
    if (answer.state !== "waiting" || !this.#hasRoom(agent)) return answer;
    this.#count(agent, 1);
    while (answer.state === "waiting" && isWanted()) answer = await send({ state: "waiting" }, RENEWAL_MS);
    this.#count(agent, -1);
    return answer;
  }

  #hasRoom(agent: string): boolean {
    return (this.#waiting.get(agent) ?? 0) < MOST_WAITING;
  }

  #count(agent: string, change: number): void {
    const waiting = (this.#waiting.get(agent) ?? 0) + change;
    if (waiting) this.#waiting.set(agent, waiting);
    else this.#waiting.delete(agent);
  }
}
