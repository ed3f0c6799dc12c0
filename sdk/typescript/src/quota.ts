// The operations that limiters of web frameworks need, with only the rights of a consumer.
import type { TokenBucket } from "./bucket.js";
import type { OpenClawClient } from "./client.js";
import { APIStatusError } from "./errors.js";
import { insert } from "./local.js";
import { fitName } from "./names.js";
import type { Limit } from "./types.js";
import { segment, unavailable } from "./wire.js";

interface Level {
  readonly level: number;
  readonly limit: number;
}

interface AgentState extends Level {
  readonly policySource: string;
  readonly policy: { readonly allowInline?: boolean };
  readonly resetMs: number;
  readonly stopped?: unknown;
  readonly buckets: readonly (Level & { readonly source: string; readonly policy: Limit })[];
}

const stateOf = (client: OpenClawClient, agent: string): Promise<AgentState> =>
  client.request("GET", `/v1/agents/${segment(agent)}`);

const hasStoredLimit = (state: AgentState): boolean =>
  ["exact", "match"].includes(state.policySource) && !state.policy.allowInline;

/** What a key has used of its bucket. */
export async function peek(
  bucket: TokenBucket,
  agent: string,
): Promise<{ used: number; limit: number; resetMs: number }> {
  const state = await stateOf(bucket.client, agent);
  if (!bucket.limit || hasStoredLimit(state)) {
    return { used: Math.max(0, state.limit - state.level), limit: state.limit, resetMs: state.resetMs };
  }
  const { capacity, refillRate, intervalSeconds } = bucket.limit;
  // The node may state the same rate with another interval.
  const own = state.buckets.find(({ source, policy }) => source === "inline" && policy.capacity === capacity);
  const used = Math.max(0, capacity - (own?.level ?? capacity));
  return { used, limit: capacity, resetMs: Math.ceil((used * intervalSeconds * 1000) / refillRate) };
}

/** Fill the bucket of a key by a refund, because only an administrator may reset it. False if it was full. */
export async function fill(bucket: TokenBucket, agent: string): Promise<boolean> {
  const { used } = await peek(bucket, agent);
  if (used > 0) await bucket.refund(agent, used);
  return used > 0;
}

/** The first limiter of each prefix in this process. */
const firstLimiters = new Map<string, string>();
const MAX_PREFIXES = 10_000;
const POLICY_CACHE_MS = 10_000;

/**
 * Names the agents of one limiter. The limits that callers send for one agent share its consumption, so only the first
 * limiter of a prefix has the plain names. The others add their identity, unless a stored policy has the plain name.
 */
export class AgentNames {
  readonly #suffix: string;
  readonly #known = new Map<string, { name: string; until: number }>();

  constructor(
    readonly client: OpenClawClient,
    readonly prefix: string,
    identity: string,
  ) {
    if (!firstLimiters.has(prefix)) insert(firstLimiters, prefix, identity, MAX_PREFIXES);
    this.#suffix = firstLimiters.get(prefix) === identity ? "" : `#${identity}`;
  }

  async of(key: string | number): Promise<string> {
    const plain = await fitName(this.prefix + key);
    if (!this.#suffix) return plain;
    const known = this.#known.get(plain);
    if (known && known.until > Date.now()) return known.name;
    const state = await ifPossible(this.client, () => stateOf(this.client, plain));
    if (known && !state) return known.name;
    const name = state && (hasStoredLimit(state) || state.stopped) ? plain : await fitName(plain + this.#suffix);
    insert(this.#known, plain, { name, until: Date.now() + POLICY_CACHE_MS }, this.client.ledger.maxKeys);
    return name;
  }
}

/** The result of a call that must not fail a request: undefined without a node, a value or the permission. */
export async function ifPossible<T>(client: OpenClawClient, call: () => Promise<T>): Promise<T | undefined> {
  if (client.degraded) return undefined;
  try {
    return await call();
  } catch (error) {
    if (unavailable(error) || (error instanceof APIStatusError && [403, 404].includes(error.status))) return undefined;
    throw error;
  }
}
