// Entries of the key-value store.
import type { Answer } from "./exchange.js";

/** The content type of a set, whose value is the JSON array of its members. */
export const SET = "application/vnd.clawd.set+json";

/** What a key holds. A listing without values has `value` and `members` undefined. */
export interface Entry {
  readonly key: string;
  readonly kind: "register" | "counter" | "set";
  readonly value: Uint8Array | undefined;
  readonly counter: number | undefined;
  /** Of a set, in the order of their addition. */
  readonly members: readonly string[] | undefined;
  readonly contentType: string | undefined;
  /** The version of a register, for `ifMatch`. */
  readonly etag: string | undefined;
  readonly expiresAt: Date | undefined;
  /** The value as text. Throws a `TypeError` if there is none, or if it is not UTF-8. */
  text(): string;
  /** The value as JSON, with its names unchanged. */
  json<T = unknown>(): T;
}

/** Read an element of a listing, an event, or the result of an operation. */
export function entryOf(body: Answer["body"], value = bytesOf(body)): Entry {
  const { key, counter, content_type: contentType, etag, expires_at: expires } = body;
  const kind = counter !== undefined ? "counter" : contentType === SET ? "set" : "register";
  const text = (): string => {
    if (!value) throw new TypeError(`the entry "${key}" has no value: it is a counter, or was listed without values`);
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value);
  };
  const json = <T>(): T => JSON.parse(text().replace(/^\ufeff/, ""));
  const members = kind === "set" && value ? json<string[]>() : undefined;
  const expiresAt = expires ? new Date(expires) : undefined;
  return { key, kind, value, counter, members, contentType, etag, expiresAt, text, json };
}

function bytesOf({ value, value_base64: base64 }: Answer["body"]): Uint8Array | undefined {
  if (value !== undefined) return new TextEncoder().encode(value);
  return base64 === undefined ? undefined : Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0));
}
