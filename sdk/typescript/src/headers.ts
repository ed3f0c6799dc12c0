import type { Decision, LimitState } from "./types.js";

export const secondsAbove = (ms: number): number => Math.ceil(ms / 1000);

/** The names that nodes use. A limit without one counts requests. */
const UNITS: Record<string, string> = {
  tokens: "llm-tokens",
  input_tokens: "llm-input-tokens",
  cached_tokens: "llm-cached-tokens",
  output_tokens: "llm-output-tokens",
  money: "money-millionths",
  concurrency: "holds",
};

/** The fields have only whole numbers. */
function count({ unit }: LimitState, amount: number | string): number {
  return Math.max(0, Math.floor(Number(unit === "money" ? `${amount}e6` : amount)));
}

type Times = Partial<Pick<LimitState, "fixed">> & {
  readonly [Name in "retryAfterMs" | "resetMs" | "windowMs" | "nextTokenMs"]?: number | undefined;
};

/**
 * The parameter `t` in milliseconds, by the rule of the nodes. For a bucket, it is the time in which the remaining amount
 * refills, so that a caller who spreads that amount over `t` keeps to the rate.
 */
function effectiveWindow(times: Times, limit: number, remaining: number): number | undefined {
  const { retryAfterMs, resetMs, windowMs, nextTokenMs } = times;
  if (nextTokenMs) return nextTokenMs;
  if (!windowMs || !limit) return retryAfterMs || resetMs;
  if (times.fixed) return resetMs || 1;
  if (remaining > 0) return (windowMs * Math.min(remaining, limit)) / limit;
  return retryAfterMs || Math.max(1, (resetMs ?? 0) - (windowMs * (limit - 1)) / limit);
}

/** The items of one limit in `RateLimit` and in `RateLimit-Policy`. */
function itemsOf(one: LimitState): [string, string] {
  const name = JSON.stringify(`${one.policy}/${one.name}`.replace(/[^ -~]+/g, encodeURIComponent));
  const wait = effectiveWindow(one, count(one, one.limit), count(one, one.remaining));
  const reset = wait && one.unit !== "concurrency" ? `;t=${secondsAbove(wait)}` : "";
  const window = one.windowMs ? `;w=${secondsAbove(one.windowMs)}` : "";
  const unit = UNITS[one.unit] ? `;clawd-unit="${UNITS[one.unit]}"` : "";
  return [`${name};r=${count(one, one.remaining)}${reset}`, `${name};q=${count(one, one.limit)}${window}${unit}`];
}

/** The headers `RateLimit` and `RateLimit-Policy` of a decision, with one item for each enforced limit. */
export function rateLimitHeaders(decision: Decision): Record<string, string> {
  const items = (decision.limits ?? []).filter((one) => !one.shadow).map(itemsOf);
  if (items.length > 1) {
    return {
      RateLimit: items.map(([state]) => state).join(", "),
      "RateLimit-Policy": items.map(([, quota]) => quota).join(", "),
    };
  }
  if (!decision.limit) return {};
  const { window = 0, headers, algorithm } = decision.timing ?? {};
  const stated = Number(/;t=(\d+)/.exec(headers?.get("ratelimit") ?? "")?.[1]);
  const only = decision.limits?.find((one) => !one.shadow);
  const times = only ?? { ...decision, windowMs: window * 1000, fixed: algorithm === "fixed-window" };
  const wait = stated * 1000 || effectiveWindow(times, decision.limit, decision.remaining);
  const reset = wait ? `;t=${secondsAbove(wait)}` : "";
  return {
    RateLimit: `"default";r=${Math.max(0, decision.remaining)}${reset}`,
    "RateLimit-Policy": `"default";q=${decision.limit}`,
  };
}
