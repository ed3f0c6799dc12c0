import type { OpenClawClient } from "./client.js";
import { APIStatusError, ConfigurationError, RateLimitError } from "./errors.js";
import { newKey } from "./http.js";
import { LockLostError } from "./kvlock.js";
import { whole } from "./limit.js";
import { untilGranted } from "./waiting.js";
import { decisionOf, segment } from "./wire.js";

export { LockLostError };

export interface LockOptions {
  /** The lock of a dead holder ends after this time. Default: 30. */
  readonly ttlSeconds?: number;
  /** How long to wait for the lock. Default: without a limit. */
  readonly waitMs?: number;
}

/** The holder gives up after this part of the lifetime, so that it stops before the next holder starts. */
const SAFE_PART = 0.8;
const RENEWALS_PER_LIFETIME = 5;

/**
 * Run `work` while no other holder in the cluster has the lock. The signal aborts if the lock is lost.
 *
 * @throws RateLimitError if the lock stays taken, and LockLostError if it was lost before `work` ended.
 * @deprecated Use `kv.lock` of `openclaw-rating-sdk/kv`. While the node that has last granted this lock is down, nobody
 * can take or renew it. The two kinds of lock do not exclude each other, so stop all programs that use this function
 * before any program uses `kv.lock` for the same work.
 */
export async function lock<T>(
  client: OpenClawClient,
  name: string,
  work: (signal: AbortSignal) => Promise<T>,
  { ttlSeconds = 30, waitMs = Infinity }: LockOptions = {},
): Promise<T> {
  const path = await acquire(client, `lock:${name}`, whole("ttlSeconds", ttlSeconds), waitMs);
  const holder = new AbortController();
  const lose = (): void =>
    holder.abort(new LockLostError(`the lock ${name} is lost: stop its work, and take it again`));
  let safeUntil = 0;
  let isReleased = false;
  let expiry: ReturnType<typeof setTimeout> | undefined;
  let renewals: ReturnType<typeof setInterval> | undefined;
  const renew = async (): Promise<void> => {
    const sent = Date.now();
    const body = { tokens: 0, final: false, ttl_seconds: ttlSeconds };
    const answer = await client.http.execute({ method: "POST", path: `${path}/settle`, body, repeatable: true });
    if (isReleased) return;
    if (answer.body.state !== "open") return lose();
    safeUntil = Math.max(safeUntil, sent + ttlSeconds * 1000 * SAFE_PART);
    clearTimeout(expiry);
    expiry = setTimeout(lose, safeUntil - Date.now());
  };
  const noteFailure = (error: unknown): void => {
    if (!isReleased && error instanceof APIStatusError && [409, 410].includes(error.status)) lose();
  };
  try {
    await renew(); // The wait may have taken longer than the lifetime.
    holder.signal.throwIfAborted();
    renewals = setInterval(() => renew().catch(noteFailure), (ttlSeconds * 1000) / RENEWALS_PER_LIFETIME);
    const result = await work(holder.signal);
    if (Date.now() > safeUntil) lose(); // The work may have blocked the timers.
    holder.signal.throwIfAborted();
    return result;
  } finally {
    isReleased = true;
    clearInterval(renewals);
    clearTimeout(expiry);
    await client.request("DELETE", path).catch(() => {}); // Then the hold expires.
  }
}

/** Returns the path of the hold. */
function acquire(client: OpenClawClient, agent: string, ttlSeconds: number, patience: number): Promise<string> {
  return untilGranted(client.http, patience, async (waitMs) => {
    const call = { method: "POST", path: `/v1/agents/${segment(agent)}/reservations`, key: newKey(), waitMs };
    const { body } = await client.http.execute({ ...call, body: { tokens: 1, ttl_seconds: ttlSeconds } });
    const decision = decisionOf(agent, 1, body);
    if (!decision.allowed) throw new RateLimitError(decision);
    const path = `/v1/reservations/${body.id}`;
    if (
      decision.limits?.some(
        (l) => l.unit === "concurrency" && l.mode === "strict" && Number(l.limit) === 1 && !l.shadow,
      )
    )
      return path;
    await client.request("DELETE", path);
    throw new ConfigurationError(
      `no policy makes ${agent} a lock: use kv.lock, or run clawd policy set locks --match 'lock:*' --limit concurrency=1,mode=strict`,
    );
  });
}
