import type { Decision, LimitState } from "./types.js";

/** A denial as the nodes and the sidecar state it. */
export type DenialFields = { readonly cause: string } & {
  readonly [Name in "agent" | "limit" | "unit" | "left" | "renews_at"]?: string | undefined;
};

const HOUR_MS = 3_600_000;

function causeOf(limit: LimitState | undefined): string {
  if (!limit || limit.unit === "concurrency") return "rate";
  if (limit.windowMs) return limit.fixed && limit.windowMs >= HOUR_MS ? "budget" : "rate";
  return limit.scope === "session" ? "run" : "credit";
}

/** The fields of a denial, also if no node has stated them, as in an outage, or for a call of no model. */
export function fieldsOf(decision: Decision): DenialFields {
  if (decision.modelDenial) return decision.modelDenial;
  const { agent, binding, retryAfterMs } = decision;
  const limit = decision.limits?.find(({ policy, name }) => `${policy}/${name}` === binding);
  let { cause = "budget" } = decision;
  if (decision.reason !== undefined) cause = "stopped";
  else if (cause === "fallback") cause = "unavailable";
  else if (cause === "budget") cause = causeOf(limit);
  const renews = /budget|rate/.test(cause) && retryAfterMs;
  const renews_at = renews ? new Date(Date.now() + retryAfterMs).toJSON() : undefined;
  return { cause, agent, limit: binding, unit: limit?.unit, left: limit?.remaining.toString(), renews_at };
}
