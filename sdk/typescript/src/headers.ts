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

/** The items of one limit in `RateLimit` and in `RateLimit-Policy`. */
function itemsOf(one: LimitState): [string, string] {
  const name = JSON.stringify(`${one.policy}/${one.name}`.replace(/[^ -~]+/g, encodeURIComponent));
  const wait = one.retryAfterMs || one.resetMs;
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
  const wait = decision.allowed ? decision.resetMs : decision.retryAfterMs;
  const reset = wait === undefined ? "" : `;t=${secondsAbove(wait)}`;
  return {
    RateLimit: `"default";r=${Math.max(0, decision.remaining)}${reset}`,
    "RateLimit-Policy": `"default";q=${decision.limit}`,
  };
}
