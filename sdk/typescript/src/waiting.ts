import { RateLimitError } from "./errors.js";
import { type Http, sleep } from "./http.js";

/** How long a call waits on a node before any node has answered it: a node that hangs looks like one that waits. */
export const FIRST_WAIT = 1000;
/** How long one request waits on a node. Load balancers close connections that are silent for a minute. */
const LONGEST_WAIT = 30_000;
/** A waiting caller asks again after so long at most, because others may return tokens. */
const LONGEST_PAUSE = 5000;

/** Repeat an attempt that throws its denial. It receives the milliseconds that it may wait in the queue of a node. */
export async function untilGranted<T>(
  http: Http,
  waitMs: number,
  attempt: (waitMs?: number) => Promise<T>,
): Promise<T> {
  const { now } = http;
  const deadline = now() + waitMs;
  let longest = FIRST_WAIT;
  for (;;) {
    const wait = Math.ceil(Math.min(deadline - now(), longest));
    const queued = wait > 0;
    try {
      return await attempt(queued ? wait : undefined);
    } catch (error) {
      if (!(error instanceof RateLimitError)) throw error;
      const { retryAfterMs, reason, source } = error.decision;
      const left = deadline - now();
      // Nobody knows when a stopped agent is resumed.
      const never = reason !== undefined || (retryAfterMs === undefined && source === "node");
      if (never || !(left > 0) || (retryAfterMs ?? 0) > left) throw error;
      const before = longest;
      longest = source === "node" ? LONGEST_WAIT : FIRST_WAIT;
      if (queued && before < longest) continue;
      const pause = Math.min(retryAfterMs ?? 1000, LONGEST_PAUSE);
      await sleep(Math.min(Math.max(pause, 1) * (1 + 0.1 * Math.random()), left));
    }
  }
}
