// Reads what a node knows of an agent, with only the rights of a consumer.
import type { OpenClawClient } from "./client.js";
import { APIStatusError } from "./errors.js";
import { segment, unavailable } from "./wire.js";

interface Level {
  readonly level: number;
  readonly limit: number;
}

export interface BucketState extends Level {
  readonly source: string;
  readonly name?: string;
  readonly resetMs?: number;
  /** The limit of a request has this bucket beside a stored policy. */
  readonly beside?: boolean;
}

export interface AgentState extends Level {
  readonly policySource: string;
  readonly policy: { readonly allowInline?: boolean; readonly inline?: string };
  readonly resetMs: number;
  readonly buckets: readonly BucketState[];
}

export const stateOf = (client: OpenClawClient, agent: string): Promise<AgentState> =>
  client.request("GET", `/v1/agents/${segment(agent)}`);

export const hasStoredLimit = (state: AgentState): boolean =>
  ["exact", "match"].includes(state.policySource) && !state.policy.allowInline;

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
