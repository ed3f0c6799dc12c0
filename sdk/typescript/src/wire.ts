/** Converts between the values of this package and the JSON of the nodes. */
import { APIStatusError, OpenClawError } from "./errors.js";
import type { Answer } from "./exchange.js";
import { insert, type Need } from "./local.js";
import type { Amounts, Decision, Limit, LimitState, Timing } from "./types.js";

/** Reads the headers of an answer. The window is 0 if the answer is about the number of open holds. */
export function timingOf({ headers }: Answer): Timing {
  const found = /;w=(\d+)(.*"holds")?/.exec(headers.get("ratelimit-policy") ?? "");
  return found ? { window: found[2] ? 0 : Number(found[1]) || 1, headers } : {};
}

/** What a call takes from the limits beside its tokens, while no node answers. */
export const needOf = ({ requests = 1, money, classes }: Amounts): Need => ({
  requests,
  isPaid: Number(money) > 0,
  classes,
});

/** A name as one segment of a path. */
export function segment(name: string): string {
  // URL parsers remove the segments "." and "..", encoded or not: the node accepts them only as part of a longer name.
  if (!name || name === "." || name === "..") throw new RangeError(`"${name}" is not a valid name`);
  return encodeURIComponent(name);
}

/** The body that asks for tokens. */
export function bodyOf(
  tokens: number | undefined,
  limit: Limit | undefined,
  amounts: Amounts,
): Record<string, unknown> {
  const { money, requests, session, budget, classes } = amounts;
  const { inputTokens, outputTokens, cachedInputTokens } = classes ?? {};
  const beside =
    (money ?? requests ?? classes) === undefined
      ? undefined
      : { money, requests, inputTokens, outputTokens, cachedInputTokens };
  return { tokens, policy: renamed(limit, snake), amounts: renamed(beside, snake), session, budget };
}

/** A decision as a node states it. */
export function decisionOf(agent: string, tokens: number, body: Answer["body"]): Decision {
  const { allowed, limit = 0, remaining = 0, retry_after_ms, reset_ms, binding, reason, cause, detail } = body;
  const decision: { -readonly [Name in keyof Decision]: Decision[Name] } = {
    allowed,
    agent,
    tokens,
    limit,
    remaining,
    retryAfterMs: retry_after_ms,
    resetMs: reset_ms,
    source: "node",
  };
  if (body.limits) decision.limits = renamed(body.limits, camel) as LimitState[];
  if (body.next_token_ms) decision.nextTokenMs = body.next_token_ms;
  if (binding) decision.binding = binding;
  if (reason !== undefined) decision.reason = reason;
  if (cause) Object.assign(decision, { cause, detail, offeredWaitMs: body.wait_ms, modelDenial: body.model_denial });
  for (const { mode, elsewhere } of decision.limits ?? []) {
    if (mode === "strict") decision.strict = true;
    for (const { node } of elsewhere ?? []) decision.rightsElsewhere = [...new Set(decision.rightsElsewhere).add(node)];
  }
  return decision;
}

export function denied(
  agent: string,
  tokens: number,
  source: Decision["source"],
  rest: Partial<Decision> = {},
): Decision {
  return { allowed: false, agent, tokens, limit: 0, remaining: 0, source, ...rest };
}

/** Whether the call asks for more than the bucket can ever hold: a denial that no waiting helps. */
export function tooMuch(error: unknown): boolean {
  if (!(error instanceof APIStatusError) || error.status !== 400) return false;
  return error.field === "tokens" || error.problem.code === "above_limit";
}

/** Whether no node could decide. */
export function unavailable(error: unknown): boolean {
  return error instanceof APIStatusError ? error.status >= 500 : error instanceof OpenClawError;
}

const MOST_NAMES = 1000;

/** Remembers the results of a conversion, because every decision has the same names. */
function remembering(convert: (name: string) => string): (name: string) => string {
  const known = new Map<string, string>();
  return (name) => {
    let converted = known.get(name);
    if (converted === undefined) {
      converted = convert(name);
      insert(known, name, converted, MOST_NAMES);
    }
    return converted;
  };
}

// The mark lets a bundler leave the function out.
export const camel = /* @__PURE__ */ remembering((name) =>
  name.replace(/_(\w)/g, (_, letter: string) => letter.toUpperCase()),
);
export const snake = remembering((name) => name.replace(/[A-Z]|1h/g, (letter) => `_${letter.toLowerCase()}`));

/** A copy of a JSON value with its members renamed. */
export function renamed(value: unknown, rename: (name: string) => string): unknown {
  if (Array.isArray(value)) return value.map((one) => renamed(one, rename));
  if (!value || typeof value !== "object") return value;
  const copy: Record<string, unknown> = {};
  for (const name of Object.keys(value)) {
    const member = (value as typeof copy)[name];
    const hasUsersNames = name === "limits" && !Array.isArray(member); // the amounts of an assignment
    copy[rename(name)] = hasUsersNames ? member : renamed(member, rename);
  }
  return copy;
}
