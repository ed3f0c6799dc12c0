// The client with the key-value store. It has an entry point of its own, so that programs which only limit do not bundle it.
import { OpenClawClient as Client } from "./client.js";
import { type Entry, entryOf, SET } from "./entries.js";
import { APIStatusError, ConfigurationError } from "./errors.js";
import type { Answer, Call, Send } from "./exchange.js";
import { answerOf, type Http, newKey } from "./http.js";
import { hold, type KVLock, type KVLockOptions } from "./kvlock.js";
import { Nodes } from "./nodes.js";
import type { ClientOptions } from "./settings.js";
import { type Change, changes, type WatchOptions } from "./watch.js";
import { segment, snake } from "./wire.js";

export { LockBusyError, LockLostError } from "./kvlock.js";
export type { Change, Entry, KVLock, KVLockOptions, WatchOptions };

export interface KVClientOptions extends ClientOptions {
  /**
   * Calls of `kv` see the effects of this client's earlier calls on other nodes. If a node cannot get those within 1 s,
   * `fallback` repeats the call without the guarantee, and `strict` throws. `off` never waits. Default: `fallback`.
   */
  readonly kvSession?: "fallback" | "strict" | "off" | undefined;
}

/** The client of the main entry point, with the key-value store. */
export class OpenClawClient extends Client {
  readonly kv: KV;

  constructor(options: KVClientOptions = {}) {
    super(options);
    this.kv = new KV(this.http, options);
  }
}

export { OpenClawClient as ClawdClient };

export interface ReadOptions {
  /** See each write that a majority of the nodes has confirmed, or fail. */
  readonly replicas?: "majority" | undefined;
}

export interface WriteOptions {
  /**
   * Return when this many nodes have the write on disk. If too few confirm it in time, the error has the status 504 and
   * the field `replicas`, and the write remains in effect.
   */
  readonly replicas?: number | "majority" | "all" | undefined;
  /** Calls with the same key take effect once. With `exactlyOnce`, increments and batches get one by themselves. */
  readonly idempotencyKey?: string | undefined;
}

export interface PutOptions {
  readonly contentType?: string | undefined;
  readonly ttlSeconds?: number | undefined;
  /** Write only if the key has this `etag` on the node, or for `*` any value. */
  readonly ifMatch?: string | undefined;
  /** `*`: write only if the key does not exist on the node. */
  readonly ifNoneMatch?: string | undefined;
}

/** Text, bytes, or anything else, which is stored as JSON with its names unchanged. */
export type Value = string | ArrayBuffer | ArrayBufferView | object | number | boolean | null;

export type Operation =
  | { readonly op: "get"; readonly key: string }
  | ({ readonly op: "put"; readonly key: string; readonly value: Value } & PutOptions)
  | { readonly op: "delete"; readonly key: string; readonly ifMatch?: string }
  | { readonly op: "increment"; readonly key: string; readonly by?: number; readonly ttlSeconds?: number };

/** The outcome of one operation of a batch: the status that the same call would have had alone. */
export interface Result {
  readonly key: string;
  readonly status: number;
  readonly entry?: Entry;
  readonly problem?: Readonly<Record<string, unknown>>;
}

const UNKNOWN = "outcome_unknown";
const AFTER = "Clawd-After";
/** How long a node may wait for the changes of a position, and until other nodes have a write. */
const [POSITION_WAIT, REPLICAS_WAIT] = [1000, 5000];

/** Registers hold bytes, and the last write wins; counters add up; sets keep every addition. */
export class KV {
  readonly #http: Http;
  readonly #nodes: Nodes;
  readonly #mode: NonNullable<KVClientOptions["kvSession"]>;
  readonly #exactlyOnce: boolean;
  /** The number of each name. Answers to parallel calls arrive in any order, so their positions are joined. */
  readonly #position = new Map<string, string>();

  /** @internal */
  constructor(http: Http, options: KVClientOptions) {
    const { kvSession = "fallback", exactlyOnce = false } = options;
    if (!["fallback", "strict", "off"].includes(kvSession)) {
      throw new ConfigurationError(`kvSession must be fallback, strict or off, not ${kvSession}`);
    }
    this.#http = http;
    this.#nodes = new Nodes(options);
    this.#mode = kvSession;
    this.#exactlyOnce = exactlyOnce;
  }

  /** What this client has written and seen so far, as text for `after`. */
  get position(): string {
    return [...this.#position].map((item) => item.join(".")).join();
  }

  /** Make later calls see everything that the client with this `position` had written or seen. */
  after(position: string): void {
    for (const item of position.split(",")) {
      const [name = "", number = ""] = item.trim().split(".");
      const have = this.#position.get(name) ?? "";
      if (number.length === have.length ? number > have : number.length > have.length) this.#position.set(name, number);
    }
  }

  /** What a key holds; undefined if it does not exist. */
  async get(key: string, { replicas }: ReadOptions = {}): Promise<Entry | undefined> {
    const read = async (response: Response): Promise<Entry> => {
      const { headers } = response;
      const [etag, expires_at] = [headers.get("etag"), headers.get("expires")];
      if (!etag) return entryOf({ key, counter: (await response.json()).value, expires_at });
      const bytes = new Uint8Array(await response.arrayBuffer());
      return entryOf({ key, etag, expires_at, content_type: headers.get("content-type") }, bytes);
    };
    return (await found(this.#call({ method: "GET", path: pathOf(key) }, { replicas }, { read })))?.body;
  }

  /** Store a value of at most 1 MiB. The result is the `etag` of the new version. */
  async put(key: string, value: Value, options: PutOptions & WriteOptions = {}): Promise<string> {
    const [body, type] = encoded(value);
    const headers = { ...conditions(options), "content-type": options.contentType ?? type };
    const call = { method: "PUT", path: pathOf(key), query: { ttl_seconds: options.ttlSeconds }, headers };
    const repeatable = !options.ifMatch && !options.ifNoneMatch; // the first attempt may change what a condition finds
    return (await this.#call({ ...call, repeatable }, options, { body })).headers.get("etag") ?? "";
  }

  /** Delete a key of any kind. The result is whether the node knew it; the deletion applies in either case. */
  async delete(key: string, options: Pick<PutOptions, "ifMatch"> & WriteOptions = {}): Promise<boolean> {
    const call = { method: "DELETE", path: pathOf(key), headers: conditions(options), repeatable: !options.ifMatch };
    return Boolean(await found(this.#call(call, options)));
  }

  /** Delete the keys that begin with a prefix, 10,000 at a time. The result is their number. */
  async deletePrefix(prefix: string, { replicas }: Pick<WriteOptions, "replicas"> = {}): Promise<number> {
    for (let deleted = 0; ; ) {
      const { body } = await this.#call({ method: "DELETE", path: "/v1/kv", query: { prefix } }, { replicas });
      deleted += body.deleted;
      if (!body.more) return deleted;
    }
  }

  /** Add to a counter, which begins at 0. `ttlSeconds` sets the expiry of a counter that has none. */
  async increment(key: string, by = 1, options: Pick<PutOptions, "ttlSeconds"> & WriteOptions = {}): Promise<number> {
    const body = { by: finite(by), ttl_seconds: options.ttlSeconds };
    return (await this.#count(`${pathOf(key)}/increment`, body, options)).body.value;
  }

  /** Add members to a set, and return how many were new. `ttlSeconds` is for the whole set. */
  async add(
    key: string,
    members: readonly string[],
    options: Pick<PutOptions, "ttlSeconds"> & WriteOptions = {},
  ): Promise<number> {
    return (await this.#change(key, "add", { members, ttl_seconds: options.ttlSeconds }, options)).body.changed;
  }

  /** Remove members from a set, and return how many it had. */
  async remove(key: string, members: readonly string[], options: WriteOptions = {}): Promise<number> {
    return (await this.#change(key, "remove", { members }, options)).body.changed;
  }

  /** The members of a set in the order of their addition; none if the key does not exist. */
  async members(key: string, options: ReadOptions = {}): Promise<readonly string[]> {
    const entry = await this.get(key, options);
    if (entry && entry.contentType !== SET) throw new APIStatusError(`the key "${key}" is not a set`, 409);
    return entry?.members ?? [];
  }

  /** Make a key of any kind expire, without writing its value again. The result is whether the node knew it. */
  async expire(key: string, ttlSeconds: number, options: WriteOptions = {}): Promise<boolean> {
    return Boolean(await found(this.#change(key, "expire", { ttl_seconds: ttlSeconds }, options)));
  }

  /** Remove the expiry of a key. The result is whether the node knew it. */
  async persist(key: string, options: WriteOptions = {}): Promise<boolean> {
    return Boolean(await found(this.#change(key, "persist", undefined, options)));
  }

  /** The entries whose keys begin with a prefix, in order, with their values if asked for. */
  async *list(
    options: { readonly prefix?: string; readonly values?: boolean } & ReadOptions = {},
  ): AsyncGenerator<Entry> {
    let after: string | undefined;
    do {
      const query = { prefix: options.prefix, values: options.values, limit: 1000, after };
      const { body } = await this.#call({ method: "GET", path: "/v1/kv", query }, { replicas: options.replicas });
      for (const one of body.keys) yield entryOf(one);
      after = body.next;
    } while (after);
  }

  /** Up to 1000 operations in order, each on its own: two batches with conditions can each win some keys. */
  async batch(operations: readonly Operation[], options: WriteOptions = {}): Promise<Result[]> {
    const { body } = await this.#count("/v1/kv", { operations: operations.map(sentOperation) }, options);
    return body.results.map((result: Answer["body"]) => {
      const { key, status, problem } = result;
      return problem ? { key, status, problem } : { key, status, entry: entryOf(result) };
    });
  }

  /**
   * Changes as they happen. A lost connection is made again, and goes on after the last change: nothing is missed,
   * though a change may be seen twice. A watch that cannot continue throws an `OpenClawError`.
   *
   * The watch leaves a node that hangs. It also leaves a node that is cut off from the majority, if it knows a better one.
   */
  watch(options: WatchOptions = {}): AsyncGenerator<Change> {
    const read = async (response: Response): Promise<Response> => response;
    const open = async (call: Call, http: Http): Promise<Response> =>
      (await this.#call(call, {}, { read, endless: true }, http)).body;
    return changes(options, this.#nodes, open);
  }

  /**
   * Run `work` while this client holds a lock, and renew the lock meanwhile. The lock is the key with that name, so use
   * the key for nothing else. While no majority answers, the client goes on trying for `waitMs`, and for at least 10 s.
   *
   * @throws LockBusyError if the lock stays taken, and LockLostError if it was lost before `work` ended.
   */
  lock<T>(name: string, work: (lock: KVLock) => T | Promise<T>, options: KVLockOptions = {}): Promise<T> {
    return hold(this.#nodes, name, work, options);
  }

  #change(key: string, verb: string, body: unknown, options: WriteOptions): Promise<Answer> {
    return this.#call({ method: "POST", path: `${pathOf(key)}/${verb}`, body }, options);
  }

  /** Make a call whose effect adds up if it is repeated. */
  #count(path: string, body: unknown, options: WriteOptions): Promise<Answer> {
    const idempotencyKey = options.idempotencyKey ?? (this.#exactlyOnce ? newKey() : undefined);
    return this.#call({ method: "POST", path, body, repeatable: false }, { ...options, idempotencyKey });
  }

  #call(
    call: Call,
    { replicas, idempotencyKey }: WriteOptions = {},
    form: Form = {},
    http = this.#http,
  ): Promise<Answer> {
    const waitMs = (this.#mode === "off" ? 0 : POSITION_WAIT) + (replicas === undefined ? 0 : REPLICAS_WAIT);
    const mayRepeat = call.repeatable !== false || idempotencyKey !== undefined;
    const done = http.execute({
      repeatable: true,
      ...call,
      query: { ...call.query, replicas, wait_ms: undefined },
      key: idempotencyKey,
      waitMs,
      exchange: async (send, init) => {
        const answer = await this.#inSession((after) => exchange(send, init, after, form));
        const isFinal = !mayRepeat && answer.body?.code === UNKNOWN;
        return isFinal ? { ...answer, headers: new Headers({ "x-should-retry": "false" }) } : answer;
      },
    });
    return done.catch((error: unknown) => {
      if (error instanceof APIStatusError) {
        error.maybeDone = error.status === 502 || error.status === 504 || error.problem.code === UNKNOWN;
      }
      throw error;
    });
  }

  /** Send a request with the position of the client, and take that of its answer. */
  async #inSession(send: (after: string) => Promise<Answer>): Promise<Answer> {
    const sent = new Map(this.#mode === "off" ? [] : this.#position);
    const forgetSent = (): void => {
      for (const [name, number] of sent) if (this.#position.get(name) === number) this.#position.delete(name);
    };
    let answer = await send(sent.size ? this.position : "");
    if (this.#mode === "fallback" && answer.status >= 400 && answer.body?.field === AFTER) {
      forgetSent(); // or every later call would wait for it, too
      sent.clear();
      answer = await send("");
    } else if (answer.status === 400 && answer.body?.field === AFTER) {
      forgetSent(); // no node will ever reach the position, so the next call begins a new session
    }
    const reached = answer.headers.get("clawd-position");
    if (reached) {
      forgetSent();
      this.after(reached);
    }
    return answer;
  }
}

/** How a call differs from one with JSON. */
interface Form {
  readonly body?: BodyInit;
  /** Reads a success. */
  readonly read?: (response: Response) => Promise<unknown>;
  /** The time limit applies only until the answer begins. */
  readonly endless?: boolean;
}

async function exchange(send: Send, init: RequestInit, after: string, { body, read, endless }: Form): Promise<Answer> {
  const request = { ...init, headers: { ...init.headers, ...(after && { [AFTER]: after }) }, ...(body && { body }) };
  const connection = endless && init.signal ? new AbortController() : undefined;
  const late = (): void => connection?.abort(init.signal?.reason);
  init.signal?.addEventListener("abort", late);
  try {
    const response = await send(connection ? { ...request, signal: connection.signal } : request);
    const { status, headers, ok } = response;
    return read && ok ? { status, headers, body: await read(response) } : await answerOf(response);
  } finally {
    init.signal?.removeEventListener("abort", late);
  }
}

const pathOf = (key: string): string => `/v1/kv/${segment(key)}`;

const conditions = ({ ifMatch, ifNoneMatch }: PutOptions): Call["headers"] => ({
  "if-match": ifMatch,
  "if-none-match": ifNoneMatch,
});

/** The answer of a call; undefined for a key that the node does not know. */
async function found(call: Promise<Answer>): Promise<Answer | undefined> {
  try {
    return await call;
  } catch (error) {
    // The 404 of a gateway, or of a node without the route, says nothing about the key.
    const absent = error instanceof APIStatusError && error.status === 404 && error.problem.status === 404;
    if (absent && !String(error.problem.detail).includes("no such route")) return undefined;
    throw error;
  }
}

/** JSON would send any other number as null, which adds 1. */
function finite(by: number): number {
  if (!Number.isFinite(by)) throw new RangeError(`by must be a whole number, not ${by}`);
  return by;
}

/** The bytes of a value, and its default content type. */
function encoded(value: Value): [Uint8Array<ArrayBuffer>, string] {
  if (value instanceof ArrayBuffer) return encoded(new Uint8Array(value));
  if (ArrayBuffer.isView(value)) {
    return [new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice(), "application/octet-stream"];
  }
  if (typeof value === "string") return [new TextEncoder().encode(value), "text/plain; charset=utf-8"];
  if (value === undefined || value instanceof Map || value instanceof Set || value instanceof Blob) {
    throw new TypeError("a value must be text, bytes, or data that JSON can represent");
  }
  return [new TextEncoder().encode(JSON.stringify(value)), "application/json"];
}

/** An operation as it is sent. Only its own members are renamed, never those of its value. */
function sentOperation(operation: Operation): object {
  const sent = Object.fromEntries(Object.entries(operation).map(([name, value]) => [snake(name), value]));
  if (operation.op === "increment") finite(operation.by ?? 1);
  if (operation.op !== "put") return sent;
  const [bytes, type] = encoded(operation.value);
  const base64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  return { ...sent, value: undefined, value_base64: base64, content_type: operation.contentType ?? type };
}
