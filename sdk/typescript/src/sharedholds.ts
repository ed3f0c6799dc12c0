/**
 * Lets the reservations of one turn of the event loop share a request, and likewise the final settlements. Both can be
 * repeated without harm, so a shared request is just one way to make an attempt: whatever happens to it, its calls can be
 * sent again alone.
 */

import type { Answer, Call } from "./exchange.js";
import { gather, MAX_DEFERRED, REFUSAL_PAUSE, type Waiting } from "./gather.js";

const MAX_CALLS = 64;
/** Keeps a full batch below the node's 256 KiB, even if each character takes three bytes. */
const MAX_CHARACTERS = 1200;

interface Entry {
  readonly call: Call;
  /** The call as an element of the batch, in JSON. */
  readonly element: string;
}

type Batch = Waiting<Entry, Answer>[];

/** The shared requests to one node. */
export class SharedHolds {
  /** Reservations and settlements wait apart, because only settlements wait for the disk. */
  readonly #waiting: Record<"reservations" | "settlements", Batch> = { reservations: [], settlements: [] };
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
    if (this.#refusedUntil > this.now() || this.#deferred.has(call.sharedFor)) return undefined;
    const element = JSON.stringify({ path: call.path, key: call.key, body: call.body });
    if (element.length > MAX_CHARACTERS) return undefined;
    const lane = this.#waiting[call.key ? "reservations" : "settlements"];
    return gather(lane, { call, element }, MAX_CALLS, (batch) => this.#sendBatch(batch));
  }

  async #sendBatch(batch: Batch): Promise<void> {
    let answer: Answer;
    try {
      answer = await this.post(`{"calls":[${batch.map(({ item }) => item.element)}]}`);
    } catch (error) {
      for (const { reject } of batch) reject(error);
      return;
    }
    const isAnswered = answer.status === 200 && answer.body?.results?.length === batch.length;
    if (!isAnswered && answer.status < 500) this.#refusedUntil = this.now() + REFUSAL_PAUSE;
    if (this.#deferred.size > MAX_DEFERRED) this.#deferred.clear();
    for (const [index, { item, resolve }] of batch.entries()) {
      const result = isAnswered ? answer.body.results[index] : undefined;
      if (result?.deferred && item.call.key) this.#deferred.add(item.call.sharedFor);
      const headers = { get: (name: string): string | null => result[name.replace("-", "_")] ?? null };
      resolve(result?.status ? { status: result.status, headers, body: result.body } : undefined);
    }
  }
}
