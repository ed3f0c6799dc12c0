import { isUnobserved } from "./dispatch.js";
import { APIStatusError } from "./errors.js";
import { type Answer, type Http, mayHaveCounted } from "./http.js";
import { afterThisTurn, REFUSAL_PAUSE } from "./sharedholds.js";

const MAX_CHECKS = 256;
const MAX_DEFERRED = 10_000;

interface Waiting {
  readonly check: { readonly agent: string };
  readonly resolve: (result?: Answer["body"]) => void;
  readonly reject: (error: unknown) => void;
}

/** Lets the calls of `consume` in one turn of the event loop share a request. No call waits for another to arrive. */
export class Sharing {
  #waiting: Waiting[] = [];
  /** Agents whose calls could delay others, as under a strict limit. */
  readonly #deferred = new Set<string>();
  #refusedUntil = 0;

  constructor(readonly http: Http) {}

  /** Resolves with a decision, or with nothing if the call had no effect and must be sent alone. */
  decide(check: Waiting["check"]): Promise<Answer["body"]> | undefined {
    const isRefused = this.#refusedUntil > 0 && this.#refusedUntil > this.http.now();
    if (isRefused || !afterThisTurn || this.#deferred.has(check.agent)) return undefined;
    if (!isUnobserved(this.http.dispatcher)) return undefined;
    return new Promise((resolve, reject) => {
      if (this.#waiting.push({ check, resolve, reject }) === 1) afterThisTurn(() => this.#sendAll());
    });
  }

  #sendAll(): void {
    const all = this.#waiting;
    this.#waiting = [];
    if (all.length === 1) all[0]?.resolve();
    else for (let at = 0; at < all.length; at += MAX_CHECKS) this.#send(all.slice(at, at + MAX_CHECKS));
  }

  async #send(batch: Waiting[]): Promise<void> {
    const body = { shared: true, checks: batch.map(({ check }) => check) };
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
    batch.forEach(({ check, resolve }, index) => {
      const result = results?.[index];
      if (result?.deferred) this.#deferred.add(check.agent);
      resolve(result?.deferred ? undefined : result);
    });
  }
}
