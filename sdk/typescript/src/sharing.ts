import { isUnobserved } from "./dispatch.js";
import { APIStatusError } from "./errors.js";
import type { Answer } from "./exchange.js";
import { gather, MAX_DEFERRED, REFUSAL_PAUSE, type Waiting } from "./gather.js";
import { type Http, mayHaveCounted } from "./http.js";

const MAX_CHECKS = 256;
/** After so many calls in a row without company, the program is taken to call one at a time. */
const MAX_ALONE = 8;

interface Check {
  readonly agent: string;
}

/**
 * Lets the calls of `consume` in one turn of the event loop share a request. No call waits for another to arrive.
 * Waiting for the end of the turn costs CPU time, so a program that calls one at a time skips it, until two calls overlap.
 */
export class Sharing {
  readonly #waiting: Waiting<Check, Answer["body"]>[] = [];
  /** Agents whose calls could delay others, as under a strict limit. */
  readonly #deferred = new Set<string>();
  #refusedUntil = 0;
  /** How many calls in a row have begun while no other call was waiting or on its way. */
  #alone = 0;

  constructor(readonly http: Http) {}

  /** Resolves with a decision, or with nothing if the call had no effect and must be sent alone. */
  decide(check: Check): Promise<Answer["body"]> | undefined {
    if (this.http.inProgress || this.#waiting.length) this.#alone = 0;
    else if (this.#alone++ >= MAX_ALONE) return undefined;
    if (this.#refusedUntil > this.http.now() || this.#deferred.has(check.agent)) return undefined;
    if (!isUnobserved(this.http.dispatcher)) return undefined;
    return gather(this.#waiting, check, MAX_CHECKS, (batch) => this.#send(batch));
  }

  async #send(batch: Waiting<Check, Answer["body"]>[]): Promise<void> {
    const body = { shared: true, checks: batch.map(({ item }) => item) };
    let results: Answer["body"][] = [];
    try {
      results = (await this.http.attempt({ method: "POST", path: "/v1/consume", body, frequent: true })).body.results;
    } catch (error) {
      if (mayHaveCounted(error)) for (const { reject } of batch) reject(error);
      // Proxies and quotas refuse all batches. An invalid check concerns only this one.
      const isRefusal = error instanceof APIStatusError && error.status < 500 && !error.field?.startsWith("checks");
      if (isRefusal) this.#refusedUntil = this.http.now() + REFUSAL_PAUSE;
    }
    if (this.#deferred.size > MAX_DEFERRED) this.#deferred.clear();
    batch.forEach(({ item, resolve }, index) => {
      const result = results?.[index];
      if (result?.deferred) this.#deferred.add(item.agent);
      resolve(result?.deferred ? undefined : result);
    });
  }
}
