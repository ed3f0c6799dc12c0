import type { OpenClawClient } from "./client.js";
import { RENEWAL_MS, Turn } from "./turn.js";
import type { Json } from "./usage.js";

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
    const { client, name } = this;
    if (!this.#hasRoom(agent)) return { retryAfterMs: RETRY_AFTER_MS };
    const turn = new Turn(client, agent, { upstream: name });
    const answer = await this.#wait(agent, turn, isWanted);
    if (answer.state === "busy") return { retryAfterMs: answer.retry_after_ms ?? RETRY_AFTER_MS };
    if (answer.state === "no_pool") {
      return { skipped: `no pool has this upstream: run clawd pool set ${name} --upstream ${name} --capacity SLOTS` };
    }
    if (answer.state === "waiting" || !isWanted()) {
      turn.end({ inputTokens: 1 });
      return { retryAfterMs: RETRY_AFTER_MS };
    }
    const began = client.http.now();
    turn.run(Infinity);
    // Milliseconds count as tokens, so that the queue divides the time of the service. A status or
    // an output would make the queue learn slots and quotas, as it does for a model.
    const end = (): void => turn.end({ inputTokens: Math.max(1, Math.round(client.http.now() - began)) });
    return { end, skipped: answer.state ? undefined : "no node has accepted the call for a turn" };
  }

  /** Log that requests pass without a turn, at most once a minute. */
  warn(cause: string): void {
    const now = this.client.http.now();
    if (now - this.#warnedAt < WARNING_PAUSE_MS) return;
    this.#warnedAt = now;
    console.warn(`clawd: requests to ${this.name} pass without a turn: ${cause}`);
  }

  /** No call to the node is cancelled, because one that arrived after the end would take a slot again. */
  async #wait(agent: string, turn: Turn, isWanted: () => boolean): Promise<Json> {
    let answer = await turn.send();
    if (answer.state !== "waiting" || !this.#hasRoom(agent)) return answer;
    this.#count(agent, 1);
    while (answer.state === "waiting" && isWanted()) answer = await turn.send(RENEWAL_MS);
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
