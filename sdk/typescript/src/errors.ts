import type { Decision } from "./types.js";

/** Every error of this package, except mistakes in arguments (`TypeError`, `RangeError`). */
export class OpenClawError extends Error {
  override name = "OpenClawError";
}

/** A setting is missing or invalid. */
export class ConfigurationError extends OpenClawError {
  override name = "ConfigurationError";
}

/** No node answered. */
export class APIConnectionError extends OpenClawError {
  override name = "APIConnectionError";
  constructor(
    message: string,
    /** The request may have reached a node, which may have carried it out. */
    readonly maybeDone = false,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** A node answered with an error. */
export class APIStatusError extends OpenClawError {
  override name = "APIStatusError";
  /** Set by the store: its write may have taken effect despite the error. */
  declare maybeDone?: boolean;
  constructor(
    message: string,
    readonly status: number,
    /** The RFC 9457 problem document, or `{}`. */
    readonly problem: Readonly<Record<string, unknown>> = {},
    /** Milliseconds after which the same request may succeed, if the node said so. */
    readonly retryAfterMs?: number,
  ) {
    super(message);
  }

  /** The part of the request that was invalid, if the node named it. */
  get field(): string | undefined {
    return this.problem.field as string | undefined;
  }
}

/** @internal The words for each cause of a denial in an outage. */
export const OUTAGE_CAUSES: Readonly<Record<string, string>> = {
  unavailable: "rate limiter is unavailable",
  fallback: "rate limiter is unavailable, so a stricter limit applies",
};

/** The units above a second, each with its seconds. */
const UNITS = [
  [86_400, "days"],
  [3600, "h"],
  [60, "min"],
] as const;

/** A duration in the largest unit of which it has more than two, rounded up to a tenth: 1.5 s, 20 min, 3.1 h, 30 days. */
function durationText(ms: number): string {
  const [length, unit] = UNITS.find(([length]) => ms > 2000 * length) ?? [1, "s"];
  return `${Math.ceil(ms / 100 / length) / 10} ${unit}`;
}

/** A limit denied the call, or the client did in an outage. */
export class RateLimitError extends APIStatusError {
  override name = "RateLimitError";
  /** Frameworks that retry errors by this property must not retry a denial. */
  readonly isRetryable = false;
  constructor(readonly decision: Decision) {
    const { agent, tokens, limits, retryAfterMs, binding, reason, rightsElsewhere, strict, source } = decision;
    const remedy = retryAfterMs === undefined ? "" : `; try again in ${durationText(retryAfterMs)}`;
    const outage = OUTAGE_CAUSES[decision.cause ?? ""];
    let cause = outage ? `: the ${outage}` : "";
    if (strict && source !== "node") cause = ": its limit is strict, and no node can be reached";
    if (rightsElsewhere) cause = `: the rest of its strict limit is on other nodes (${rightsElsewhere.join(", ")})`;
    const unit = limits?.find((one) => `${one.policy}/${one.name}` === binding)?.unit;
    let what = `may not take ${tokens} token${tokens === 1 ? "" : "s"} now`;
    // These limits count no tokens.
    if (/concurrency|requests|money/.test(`${unit}`)) what = `has reached its ${unit} limit ${binding}`;
    if (reason !== undefined) what = `is stopped: ${reason}`;
    else what += cause + remedy;
    super(`${agent} ${what}`, 429, {}, retryAfterMs);
  }
}
