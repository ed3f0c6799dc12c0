// Finds the denial of a call in the error that a framework has made of it.
import { type DenialFields, fieldsOf } from "./denialfields.js";
import type { Json } from "./usage.js";

/** Why clawd has denied a call. */
export interface Denial {
  /** Such as `run`, `budget`, `credit`, `rate` or `unavailable`. A later release may add causes. */
  readonly cause: string;
  /** Whose call it was. */
  readonly agent?: string;
  /** The limit that has denied it, as `policy/name`. */
  readonly limit?: string;
  /** The unit of that limit, such as `money` or `tokens`. */
  readonly unit?: string;
  /** What that limit has left, as a decimal string. */
  readonly left?: string;
  /** When the budget renews, or the rate has room again. */
  readonly renewsAt?: Date;
}

/** Bounds the search in a wide group of errors. */
const MOST_VALUES = 500;
/** The members in which errors keep a body, its text, or another error. */
const INNER = ["error", "lastError", "cause", "data", "body", "responseBody", "message", "errorText", "suppressed"];
/** The member `clawd` of a body. */
const FIELDS = /"clawd"\s*:\s*(\{(?:"(?:[^"\\]|\\.)*"|[^"{}])*\})/;
/** How often a body may have been put into quotes on its way into a message. */
const QUOTINGS = 3;

/**
 * The denial that has caused an error, or undefined if clawd has not denied the call.
 *
 * It understands this package's `RateLimitError`, and the error that any client or framework throws for a denial of the
 * sidecar or of `meteredFetch`. It also searches the causes of the error, an `AggregateError`, and the AI SDK's
 * `RetryError` and parts of the type `tool-error`. A provider's own rate limit is no denial.
 */
export function denialOf(error: unknown): Denial | undefined {
  const values = new Set<Json>([error]);
  for (const value of values) {
    const fields = typeof value === "string" ? inText(value) : inObject(value);
    if (typeof fields?.cause === "string") return fromFields(fields);
    // The earlier attempts of a `RetryError` do not say why the call has failed.
    const members = Array.isArray(value?.errors) && !value.lastError ? value.errors : [];
    for (const inner of [...INNER.map((name) => value?.[name]), ...members]) {
      if (inner && values.size < MOST_VALUES) values.add(inner);
    }
  }
  return undefined;
}

/** Errors are told by their members, because a bundle may have several copies of their classes. */
function inObject(value: Json): DenialFields | undefined {
  if (value?.decision?.allowed === false) return fieldsOf(value.decision);
  if (value?.status === 403 && value.problem?.field === "model") return { cause: "model" };
  const headers = value?.headers ?? value?.responseHeaders ?? value?.response?.headers;
  return value?.clawd ?? parsed(headers?.get?.("clawd-denial") ?? headers?.["clawd-denial"]);
}

function inText(text: string): DenialFields | undefined {
  let plain = text;
  for (let round = 0; round < QUOTINGS; round++) {
    const fields = parsed(FIELDS.exec(plain)?.[1]);
    if (fields) return fields;
    plain = plain.replace(/\\([\\"])/g, "$1");
  }
  return undefined;
}

function parsed(text: string | undefined): DenialFields | undefined {
  try {
    return text ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}

function fromFields({ cause, agent, limit, unit, left, renews_at: renewal }: DenialFields): Denial {
  return {
    cause,
    ...(agent && { agent }),
    ...(limit && { limit }),
    ...(unit && { unit }),
    ...(left && { left }),
    ...(renewal && { renewsAt: new Date(renewal) }),
  };
}
