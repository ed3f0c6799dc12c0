// What the adapters do beside a node of release 0.9.0, which knows neither names of limits nor windows.
import { type BucketState, hasStoredLimit, ifPossible, stateOf } from "./agentstate.js";
import type { OpenClawClient } from "./client.js";
import { APIStatusError } from "./errors.js";
import { insert } from "./local.js";
import { fitName } from "./names.js";

/** A client stays here once it has met such a node, because each change would begin its counts again. */
const oldClients = new WeakSet<OpenClawClient>();

export const hasOldNodes = (client: OpenClawClient): boolean => oldClients.has(client);

export function noteOldNode(client: OpenClawClient): void {
  if (oldClients.has(client)) return;
  oldClients.add(client);
  console.warn(
    "clawd: a node runs release 0.9.0 or older, so windows act as token buckets, and the limiters of different services " +
      "may share their counts. Upgrade all nodes, and then restart this process.",
  );
}

/** Whether a node has refused a field that later releases know. */
export const lacksField = (error: unknown): boolean =>
  error instanceof APIStatusError &&
  /^(policy\.name|policy\.algorithm|requests) is not a known field/.test(String(error.problem.detail));

/** Later releases state when a bucket is full again. */
export const isOldBucket = ({ source, level, limit, resetMs }: BucketState): boolean =>
  source === "inline" && level < limit && resetMs === undefined;

/** The first limiter of each prefix in this process. */
const firstLimiters = new Map<string, string>();
const MAX_PREFIXES = 10_000;
const POLICY_CACHE_MS = 10_000;

/**
 * Keeps limiters apart by the names of their agents. Only the first limiter of a prefix has the plain names. The others
 * add their identity, unless a stored policy has the plain name.
 */
export class LegacyNames {
  readonly isFirst: boolean;
  readonly #known = new Map<string, { name: string; until: number }>();

  constructor(
    readonly client: OpenClawClient,
    prefix: string,
    readonly identity: string,
  ) {
    if (!firstLimiters.has(prefix)) insert(firstLimiters, prefix, identity, MAX_PREFIXES);
    this.isFirst = firstLimiters.get(prefix) === identity;
  }

  async of(plain: string): Promise<string> {
    if (this.isFirst) return plain;
    const known = this.#known.get(plain);
    if (known && known.until > Date.now()) return known.name;
    const state = await ifPossible(this.client, () => stateOf(this.client, plain));
    if (known && !state) return known.name;
    const name = state && (hasStoredLimit(state) || state.stopped) ? plain : await fitName(`${plain}#${this.identity}`);
    insert(this.#known, plain, { name, until: Date.now() + POLICY_CACHE_MS }, this.client.ledger.maxKeys);
    return name;
  }
}
