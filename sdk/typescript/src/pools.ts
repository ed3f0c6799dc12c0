import type { OpenClawClient } from "./client.js";

/** How the calls of a service went since the last report. */
export interface PoolReport {
  /** The calls that have ended, including the failed ones. */
  readonly requests: number;
  /** The calls that the service has failed or rejected. */
  readonly errors?: number;
  /** The errors that a quota has caused, such as those with status 429. Default: 0. */
  readonly rateLimited?: number;
  /** The sum of the latencies of all calls. */
  readonly latencyMsSum?: number;
  /** How long you have observed. */
  readonly windowSeconds?: number;
}

/**
 * Tell a pool how the calls of its service went. One report a second is enough.
 *
 * @throws APIStatusError with status 404 if the pool does not exist.
 */
export async function report(client: OpenClawClient, pool: string, calls: PoolReport): Promise<void> {
  const reports = [{ ...calls, pool, rateLimited: calls.rateLimited ?? 0 }];
  await client.request("POST", "/v1/feedback", { body: { reports } });
}
