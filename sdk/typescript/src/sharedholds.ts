/**
 * Lets the reservations of one turn of the event loop share a request, and likewise the final settlements. Both can be
 * repeated without harm, so a shared request is just one way to make an attempt: whatever happens to it, its calls can be
 * sent again alone.
 */
import type { Answer, Call } from "./http.js";

const MAX_CALLS = 64;
/** Keeps a full batch below the node's 256 KiB, even if each character takes three bytes. */
const MAX_CHARACTERS = 1200;
const MAX_DEFERRED = 10_000;
/** How long calls travel alone after a proxy or a quota has refused a batch. */
export const REFUSAL_PAUSE = 60_000;

/** Fake timers of a test replace the global function, and must not stop the calls. */
export const afterThisTurn = (globalThis as unknown as { setImmediate(work: () => void): void }).setImmediate;

interface Waiting {
  readonly call: Call;
  /** The call as an element of the batch, in JSON. */
  readonly element: string;
  readonly resolve: (answer?: Answer) => void;
  readonly reject: (error: unknown) => void;
}

/** The shared requests to one node. */
export class SharedHolds {
  /** Reservations and settlements wait apart, because only settlements wait for the disk. */
  readonly #waiting: Record<"reservations" | "settlements", Waiting[]> = { reservations: [], settlements: [] };
  /** Agents whose calls could delay others, as under a strict limit. */
  readonly #deferred = new Set<string | undefined>();
  #refusedUntil = 0;

  constructor(
    /** Makes one attempt to post a batch. */
    readonly post: (json: string) => Promise<Answer>,
    readonly now: () => number,
  ) {}

  /** Resolves with the answer to a call, or with nothing if the call must be sent alone. Rejects if no answer arrives. */
  send(call: Call): Promise<Answer | undefined> | undefined {
    const isRefused = this.#refusedUntil > 0 && this.#refusedUntil > this.now();
    if (isRefused || !afterThisTurn || this.#deferred.has(call.sharedFor)) return undefined;
    const element = JSON.stringify({ path: call.path, key: call.key, body: call.body });
    if (element.length > MAX_CHARACTERS) return undefined;
    const lane = this.#waiting[call.key ? "reservations" : "settlements"];
    return new Promise((resolve, reject) => {
      if (lane.push({ call, element, resolve, reject }) === 1) afterThisTurn(() => this.#sendAll(lane.splice(0)));
    });
  }

  #sendAll(all: Waiting[]): void {
    if (all.length === 1) all[0]?.resolve();
    else for (let at = 0; at < all.length; at += MAX_CALLS) this.#sendBatch(all.slice(at, at + MAX_CALLS));
  }

  async #sendBatch(batch: Waiting[]): Promise<void> {
    let answer: Answer;
    try {
      answer = await this.post(`{"calls":[${batch.map(({ element }) => element)}]}`);
    } catch (error) {
      for (const { reject } of batch) reject(error);
      return;
    }
    const isAnswered = answer.status === 200 && answer.body?.results?.length === batch.length;
    if (!isAnswered && answer.status < 500) this.#refusedUntil = this.now() + REFUSAL_PAUSE;
    if (this.#deferred.size > MAX_DEFERRED) this.#deferred.clear();
    for (const [index, { call, resolve }] of batch.entries()) {
      const result = isAnswered ? answer.body.results[index] : undefined;
      if (result?.deferred && call.key) this.#deferred.add(call.sharedFor);
      const headers = { get: (name: string): string | null => result[name.replace("-", "_")] ?? null };
      resolve(result?.status ? { status: result.status, headers, body: result.body } : undefined);
    }
  }
}
