// Entries of the key-value store, and the stream of their changes.
import { APIConnectionError, OpenClawError } from "./errors.js";
import { type Answer, type Call, sleep } from "./http.js";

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

export interface WatchOptions {
  readonly prefix?: string | undefined;
  /** The `id` of the last change that was seen. */
  readonly lastId?: string | undefined;
  /** Begin with the present content: `reset`, a `put` for each key, and `synced`. */
  readonly initial?: boolean | undefined;
  /** Ends the watch without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** `open` begins each connection. After `reset`, discard your copies: the content of every watched key follows. */
export type Change = { readonly id: string | undefined } & (
  | { readonly event: "open" | "reset" | "synced" }
  | { readonly event: "put"; readonly key: string; readonly entry: Entry }
  | { readonly event: "delete"; readonly key: string }
);

/** JSON can make a value of 1 MiB six times as long, and a set seven times. */
const LONGEST_EVENT = 16 << 20;
/** Nodes send something more often than this. */
const SILENCE = 60_000;
/** A connection that lasts so long counts as restored, even without a change. */
const STEADY = 5000;
/** After this many connections in a row that broke at once, the watch cannot continue. */
const MAX_BREAKS = 20;

/** Follow a change stream across its connections. `open` makes one. */
export async function* changes(
  { prefix, lastId, initial, signal }: WatchOptions,
  now: () => number,
  open: (call: Call) => Promise<Response>,
): AsyncGenerator<Change> {
  for (let breaks = 0; !signal?.aborted; ) {
    const query = { watch: 1, prefix, initial: initial || undefined };
    const response = await open({ method: "GET", path: "/v1/kv", query, headers: { "last-event-id": lastId } });
    const began = now();
    for await (const { id, event, data } of events(response, signal)) {
      if (signal?.aborted) return;
      lastId = id ?? lastId;
      if (event !== "open") breaks = 0;
      if (event === "synced") initial = false;
      yield changeOf(lastId, event, data);
    }
    breaks = now() - began >= STEADY ? 0 : breaks + 1;
    if (signal?.aborted) return;
    if (breaks >= MAX_BREAKS) {
      throw new APIConnectionError(`the change stream broke ${MAX_BREAKS} times in a row without a change`);
    }
    await sleep(50 + 100 * Math.random());
  }
}

function changeOf(id: string | undefined, event: string | undefined, data = ""): Change {
  try {
    const body = JSON.parse(data);
    return { id, event, ...(body.key && { key: body.key }), ...(event === "put" && { entry: entryOf(body) }) };
  } catch (cause) {
    throw new OpenClawError("the change stream cannot be read: an event is not valid", { cause });
  }
}

/** The complete server-sent events of a connection, until it ends, breaks or is silent for too long. */
async function* events(response: Response, signal?: AbortSignal): AsyncGenerator<Partial<Record<string, string>>> {
  const reader = response.body?.getReader();
  const close = (): void => void reader?.cancel().catch(() => {}); // it has failed already
  signal?.addEventListener("abort", close);
  try {
    if (!reader || !response.headers.get("content-type")?.startsWith("text/event-stream")) {
      throw new OpenClawError("the change stream cannot be read: the answer is not an event stream");
    }
    const decoder = new TextDecoder();
    let [line, fields] = ["", {} as Record<string, string>];
    while (!signal?.aborted) {
      const silent = setTimeout(close, SILENCE);
      const chunk = await reader.read().catch(() => undefined); // the next connection resumes
      clearTimeout(silent);
      if (!chunk?.value) return;
      const ends = decoder.decode(chunk.value, { stream: true }).split("\n");
      const rest = ends.pop();
      for (const end of ends) {
        const whole = (line + end).replace(/\r$/, "");
        const [, name, value = ""] = /^(id|event|data): ?(.*)/s.exec(whole) ?? [];
        line = "";
        if (name) fields[name] = value;
        if (whole || fields.data === undefined) continue;
        yield fields;
        fields = {};
      }
      line += rest;
      if (line.length > LONGEST_EVENT)
        throw new OpenClawError("the change stream cannot be read: an event is too long");
    }
  } finally {
    signal?.removeEventListener("abort", close);
    close();
  }
}
