import type { Limit, LimitState, TokenClasses } from "./types.js";

const LIMITS_PER_KEY = 8;
/** The calls within one such part of a sliding window return together, which bounds the memory of a bucket. */
const WINDOW_PARTS = 32;
const MILLION = 1_000_000n;
const micros = (value: number): bigint => BigInt(Math.round(value * 1e6));

/** What a node last said about a bucket. Instants are in milliseconds. */
export interface Seen {
  readonly remaining: number;
  readonly limit: number;
  readonly refillRate: number;
  readonly intervalSeconds: number;
  readonly at: number;
  /** Set for one of several limits. */
  readonly state?: LimitState;
}

/** The limits of a decision. They are read only in an outage. */
interface Listed {
  readonly limits: readonly LimitState[];
  readonly at: number;
}

/** What a call takes beside its tokens. */
export interface Need {
  readonly requests?: number;
  /** Only nodes match models, so a call of any model counts. */
  readonly modelRequests?: number | undefined;
  readonly concurrency?: number;
  /** The call may cost money, as any reservation does that is not known to be free. */
  readonly isPaid?: boolean;
  readonly classes?: TokenClasses | undefined;
}

/** The amount of a call for a limit. Tokens of no known class count in each class. */
function amountOf({ state }: Seen, tokens: number, need: Need): number {
  const unit = state?.unit ?? "tokens";
  if (unit === "tokens") return tokens;
  if (unit === "requests" && state?.models) return need.modelRequests ?? 0;
  if (unit === "requests" || unit === "concurrency") return need[unit] ?? 0;
  const other = unit === "output_tokens" ? need.classes?.inputTokens : need.classes?.outputTokens;
  return Math.max(0, tokens - (other ?? 0));
}

const isEnforced = ({ shadow, flagged }: LimitState): boolean => !shadow && !flagged;

export const isWindow = (limit: Limit | undefined): boolean => Boolean(limit?.algorithm?.endsWith("window"));

/**
 * Describes an agent's only limit as a sliding window. That also serves for a fixed window, whose beginning this process
 * may not know: calls that fit into every window fit into the fixed ones, too.
 */
export const windowState = (limit: number, seconds: number, remaining = limit, resetMs = 0): LimitState =>
  ({ unit: "tokens", limit, remaining, resetMs, windowMs: seconds * 1000, nextTokenMs: 1 }) as LimitState;

function seenOf(state: LimitState, at: number): Seen {
  const limit = Number(state.limit);
  const remaining = Number(state.remaining);
  const { windowMs = 0 } = state;
  const isSteady = windowMs > 0 && !state.fixed && !state.nextTokenMs && state.unit !== "concurrency";
  return { limit, remaining, refillRate: isSteady ? limit : 0, intervalSeconds: windowMs / 1000 || 1, at, state };
}

/** When a fixed limit first refills after an instant; never for any other limit. */
function nextReset({ state, at }: Seen, after: number): number {
  if (!state?.fixed || !state.windowMs) return Infinity;
  const first = at + state.resetMs;
  return after < first ? first : first + (Math.floor((after - first) / state.windowMs) + 1) * state.windowMs;
}

/** The answer of a local bucket. `waitMs` is undefined if waiting does not help. */
export interface Verdict {
  readonly allowed: boolean;
  readonly limit: number;
  readonly remaining: number;
  readonly waitMs?: number;
  readonly needsNode?: true;
}

/**
 * A token bucket that holds `share` (in millionths) of a limit and starts full. Levels are whole numbers of units so
 * small that a microsecond refills a whole number of them: nothing is rounded.
 *
 * With a `windowMs`, it is a sliding window: tokens return one window after they were taken, and never earlier. A
 * settlement does not say when its tokens were taken, so returning them could free the tokens of a later call.
 */
class LocalBucket {
  readonly #token: bigint;
  readonly #refill: bigint;
  readonly #capacity: bigint;
  readonly #share: bigint;
  readonly #windowMs: number | undefined;
  /** When the missing units of a sliding window return, the earliest first. */
  readonly #returns: { at: number; units: bigint }[] = [];
  #level: bigint;
  #at: bigint;
  seenAt = -1;
  usedAt = 0;

  constructor(limit: Limit, share: bigint, now: number, windowMs?: number) {
    this.#windowMs = windowMs;
    this.#token = micros(limit.intervalSeconds) * MILLION * MILLION;
    this.#refill = micros(limit.refillRate) * share;
    this.#share = share;
    const capacity = (BigInt(limit.capacity) * share * this.#token) / MILLION;
    this.#capacity = capacity > this.#token || !capacity ? capacity : this.#token;
    this.#level = this.#capacity;
    this.#at = micros(now / 1000);
  }

  #advance(now: number): void {
    const at = micros(now / 1000);
    if (at > this.#at) {
      this.#add((at - this.#at) * this.#refill);
      this.#at = at;
    }
    while (this.#returns[0] && this.#returns[0].at <= now) this.#add(this.#returns.shift()?.units ?? 0n);
  }

  /** Take units from a sliding window until an instant. */
  #lend(units: bigint, at: number): void {
    if (units <= 0n) return;
    this.#level -= units;
    const partOf = (instant: number): number => Math.floor((instant * WINDOW_PARTS) / (this.#windowMs ?? 1));
    const last = this.#returns.at(-1);
    if (last && partOf(last.at) >= partOf(at)) {
      last.at = Math.max(last.at, at);
      last.units += units;
    } else this.#returns.push({ at, units });
  }

  #add(units: bigint): void {
    const level = this.#level + units;
    // biome-ignore lint/complexity/useMathMinMax: Math.min does not take a bigint
    this.#level = level < this.#capacity ? level : this.#capacity;
  }

  /** The milliseconds until the bucket has an amount: Infinity if it does not refill, NaN if the amount never fits. */
  waitFor(amount: number, now: number): number {
    this.#advance(now);
    if (!(amount <= this.capacity)) return Number.NaN;
    let missing = BigInt(amount) * this.#token - this.#level;
    if (missing <= 0n) return 0;
    for (const { at, units } of this.#returns) {
      missing -= units;
      if (missing <= 0n) return at - now;
    }
    return this.#refill ? Number((missing + this.#refill - 1n) / this.#refill) / 1000 : Infinity;
  }

  get capacity(): number {
    return Number(this.#capacity / this.#token);
  }

  get remaining(): number {
    return Math.max(0, Number(this.#level / this.#token));
  }

  give(tokens: number, now: number): void {
    this.#advance(now);
    const units = BigInt(tokens) * this.#token;
    if (this.#windowMs) this.#lend(-units, now + this.#windowMs);
    else this.#add(units);
  }

  /** Hold at most the share of what a node had left. */
  observe(seen: Seen, now: number): void {
    if (seen.at <= this.seenAt) return;
    this.seenAt = seen.at;
    this.#advance(now);
    const elapsed = micros(Math.max(0, now - seen.at) / 1000);
    const level = (BigInt(seen.remaining) * this.#share * this.#token) / MILLION + elapsed * this.#refill;
    // A node does not say when each missing token of a sliding window returns, only when the last one does.
    if (this.#windowMs) this.#lend(this.#level - level, seen.at + (seen.state?.resetMs ?? 0));
    else if (level < this.#level) this.#level = level;
    this.#advance(now);
  }
}

/**
 * The buckets that decide while no node can be reached. Each holds a share of the limit, because others may be cut off too.
 * A limit of money has no share, because each process would spend its own share of the same budget.
 */
export class LocalBuckets {
  readonly #buckets = new Map<string, LocalBucket>();
  readonly #seen = new Map<string, Seen | Listed>();
  /** An agent stays here after later decisions, which omit the limits of other models and of sessions. */
  readonly #underMoney = new Map<string, true>();
  readonly #unknownCalls: number;
  #share: bigint;

  constructor(
    share: number,
    readonly maxKeys: number,
    /** The limit of an agent without a known one. The program has stated it for this process, so all of it applies. */
    unknownCallsPerMinute = 0,
  ) {
    this.#unknownCalls = unknownCallsPerMinute;
    this.#share = micros(share);
  }

  setShare(share: number): void {
    if (this.#share === micros(share)) return;
    this.#share = micros(share);
    this.#buckets.clear();
  }

  /** `agent` is the key of the same agent without a limit of the caller. */
  observe(key: string, seen: Seen | Listed, agent = key): void {
    insert(this.#seen, key, seen, this.maxKeys);
    const listsMoney = (seen as Partial<Listed>).limits?.some((one) => one.unit === "money" && isEnforced(one));
    if (listsMoney || this.#underMoney.has(agent)) insert(this.#underMoney, agent, true, this.maxKeys);
  }

  /** Whether a call is paid under a limit of money, or has no known limit. */
  needsNode(key: string, limit: Limit | undefined, need: Need, agent = key): boolean {
    if (need.isPaid && this.#underMoney.has(agent)) return true;
    return !limit && !this.#unknownCalls && !this.#seen.has(key);
  }

  /** Decide without a node: all limits allow the call, or none is charged. */
  take(key: string, limit: Limit | undefined, tokens: number, now: number, need: Need = {}, agent = key): Verdict {
    if (this.needsNode(key, limit, need, agent)) return { allowed: false, limit: 0, remaining: 0, needsNode: true };
    const shares = this.#shares(key, limit, now);
    let shown = shares.find(([{ state }]) => state?.unit === "tokens") ?? shares[0];
    let waitMs = 0;
    for (const share of shares) {
      const [seen, bucket] = share;
      const refill = bucket.waitFor(amountOf(seen, tokens, need), now);
      const wait = Number.isNaN(refill) ? Infinity : Math.min(refill, nextReset(seen, now) - now);
      if (wait > waitMs) {
        waitMs = wait;
        shown = share;
      }
    }
    if (!waitMs) this.give(key, limit, tokens, now, need, -1);
    const verdict = { allowed: !waitMs, limit: shown?.[1].capacity ?? 0, remaining: shown?.[1].remaining ?? 0 };
    return waitMs === Infinity ? verdict : { ...verdict, waitMs };
  }

  /** Return the amounts of a call. With the sign -1, take them, into debt if necessary. */
  give(key: string, limit: Limit | undefined, tokens: number, now: number, need: Need = {}, sign = 1): void {
    for (const [seen, bucket] of this.#shares(key, limit, now)) {
      bucket.give(sign * amountOf(seen, tokens, need), now);
    }
  }

  /** The bucket of each limit that can deny a call. */
  #shares(key: string, limit: Limit | undefined, now: number): [Seen, LocalBucket][] {
    const last = this.#seen.get(key);
    let all: Seen[] | undefined;
    if (last && "limits" in last) {
      all = last.limits.filter((one) => one.unit !== "money" && isEnforced(one)).map((state) => seenOf(state, last.at));
    } else if (limit && isWindow(limit)) {
      all = [seenOf(windowState(limit.capacity, limit.intervalSeconds), -1)];
    } else if (limit) {
      // A stored policy may have replaced the limit of the caller.
      all = [{ remaining: 0, at: -1, ...last, ...limit, limit: Math.min(limit.capacity, last?.limit ?? Infinity) }];
    } else all = last && [last];
    if (all) return all.map((seen) => [seen, this.#bucket(key, seen, now, this.#share)]);
    const calls = this.#unknownCalls;
    if (!calls) return [];
    const stated = seenOf({ unit: "requests", limit: calls, remaining: calls, windowMs: 60_000 } as LimitState, -1);
    return [[stated, this.#bucket(key, stated, now, MILLION)]];
  }

  #bucket(key: string, seen: Seen, now: number, share: bigint): LocalBucket {
    const { state, at } = seen;
    const name = state ? `${state.scope === "group" ? "" : key}\n${state.policy}/${state.name}` : key;
    let bucket = this.#buckets.get(name);
    // A fixed limit has refilled, or a node has listed the limit since the last outage.
    const isOutdated = bucket && state && (at > bucket.usedAt || now >= nextReset(seen, bucket.usedAt));
    if (!bucket || isOutdated || !seen.limit) {
      bucket = new LocalBucket({ ...seen, capacity: seen.limit }, share, now, state?.nextTokenMs && state.windowMs);
    }
    // The calls that had slots at the last decision have probably ended.
    if (state?.unit !== "concurrency" && now < nextReset(seen, at)) bucket.observe(seen, now);
    bucket.usedAt = now;
    insert(this.#buckets, name, bucket, this.maxKeys * LIMITS_PER_KEY);
    return bucket;
  }
}

/** Insert as the newest entry, and drop the oldest ones beyond `max`. */
export function insert<T>(map: Map<string, T>, key: string, value: T, max: number): void {
  map.delete(key);
  map.set(key, value);
  while (map.size > max) map.delete(map.keys().next().value as string);
}
