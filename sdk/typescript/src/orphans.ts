import { APIStatusError } from "./errors.js";
import type { Call } from "./exchange.js";
import { type Http, sleep } from "./http.js";

/** Further reservations expire. */
const MOST = 10_000;
const STEP_MS = 1000;
/** The nodes remember a retry key for so long. */
const KEY_LIFE_MS = 600_000;

interface Search {
  readonly call: Call;
  readonly end: number;
  due: number;
  pause: number;
}

/**
 * Cancels the reservations whose answer this client has given up on. A node may have opened one, or may open it when a
 * pause ends, and it would cost its whole amount when it expires. Repeating the request with its key returns the ID.
 * Unlike waiting for the first answer, that also works after the node has crashed.
 */
export class Orphans {
  readonly #searches = new Set<Search>();
  #isRunning = false;

  constructor(readonly http: Http) {}

  add(lost: Call): void {
    const now = this.http.now();
    // The header keeps the repetition from opening a reservation itself.
    const call = { ...lost, headers: { "clawd-replay-only": "true" }, waitMs: undefined, sharedFor: undefined };
    if (this.#searches.size < MOST) this.#searches.add({ call, end: now + KEY_LIFE_MS, due: now, pause: STEP_MS });
    if (!this.#isRunning) this.#run();
  }

  /** Make a last attempt of each search. */
  async finish(): Promise<void> {
    await this.#round(Infinity);
    this.#searches.clear();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#searches.size) {
      await sleep(STEP_MS, true);
      await this.#round(this.http.now());
    }
    this.#isRunning = false;
  }

  async #round(at: number): Promise<void> {
    const { http } = this;
    for (const search of this.#searches) {
      if (search.due > at) continue;
      try {
        const id = http.now() < search.end && (await http.execute(search.call, true, 0)).body.id;
        if (id) await http.execute({ method: "DELETE", path: `/v1/reservations/${id}`, repeatable: true }, true, 0);
      } catch (error) {
        if (!(error instanceof APIStatusError) || error.status >= 500 || error.status === 429) return;
        // Another node may still bring the key, or the first attempt is in progress.
        if (error.status === 404 || error.retryAfterMs !== undefined) {
          search.due = http.now() + search.pause;
          search.pause *= 2;
          continue;
        }
      }
      this.#searches.delete(search);
    }
  }
}
