// The stream of changes of the key-value store, across its connections.
import { type Entry, entryOf } from "./entries.js";
import { APIConnectionError, OpenClawError } from "./errors.js";
import { EventReader, eventFields } from "./events.js";
import type { Call } from "./exchange.js";
import { type Http, pauseMs, sleep } from "./http.js";
import { mayPass, type Nodes } from "./nodes.js";
import { startTimeout } from "./timeout.js";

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
/** A stream that is silent for so long is dead: a node tells its state every second. */
const SILENCE = 4000;
const HEARTBEAT = "clawd-heartbeat";
/** Bounds the question about the state of one node. */
const SEARCH_TIMEOUT = 2000;
/** A connection that lasts so long counts as restored, even without a change. */
const STEADY = 5000;
/** After this many connections in a row that broke at once, the watch cannot continue. */
const MAX_BREAKS = 20;

type Open = (call: Call, http: Http) => Promise<Response>;

/** Follow a change stream across its connections. `open` makes one. */
export async function* changes(
  { prefix, lastId, initial, signal }: WatchOptions,
  nodes: Nodes,
  open: Open,
): AsyncGenerator<Change> {
  const { now } = nodes;
  const search = searcher(nodes);
  for (let breaks = 0, first = 0; !signal?.aborted; ) {
    const query = { watch: 1, prefix, initial: initial || undefined };
    const call = { method: "GET", path: "/v1/kv", query, headers: { "last-event-id": lastId, [HEARTBEAT]: "1" } };
    const [node, response] = await connect(nodes, first, call, open);
    const began = now();
    first = node;
    for await (const { id, event, data, trouble } of events(response, signal)) {
      if (signal?.aborted) return;
      if (trouble) {
        const better = trouble === "silent" ? nodes.after(node) : await search(node, call);
        if (better === undefined) continue;
        first = better;
        break;
      }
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

/** Ask the nodes in turn for a stream. The result has the number of the node that has answered. */
async function connect(nodes: Nodes, first: number, call: Call, open: Open): Promise<[number, Response]> {
  for (let node = first, round = 0; ; ) {
    try {
      return [node, await open(call, nodes.at(node))];
    } catch (error) {
      if (!mayPass(error)) throw error;
      node = nodes.after(node);
      if (node !== first) continue;
      const pause = round < nodes.retries ? pauseMs(error as Error, round++, false) : undefined;
      if (pause === undefined) throw error;
      await sleep(pause);
    }
  }
}

/**
 * Returns a function that looks for a node that is not stale. Without such a node, the watch stays: the last node of a
 * cluster still reports the writes of its own clients. The stream is not read during a search, so searches take at most
 * a third of the time.
 */
function searcher(nodes: Nodes): (stale: number, call: Call) => Promise<number | undefined> {
  let nextSearch = -Infinity;
  let hasWarned = false;
  return async (stale, call) => {
    const began = nodes.now();
    if (began < nextSearch) return undefined;
    // A lone address follows itself, and is asked: it may be a balancer.
    let node = nodes.after(stale);
    do {
      const question = nodes.at(node, SEARCH_TIMEOUT).execute({ ...call, method: "HEAD" });
      const answer = await question.catch(() => undefined);
      if (answer && answer.headers.get(HEARTBEAT) !== "stale") {
        hasWarned = false;
        return node;
      }
      node = nodes.after(node);
    } while (node !== stale);
    nextSearch = nodes.now() + 2 * (nodes.now() - began);
    if (!hasWarned)
      console.warn(
        "clawd: a watch may be late: its node is cut off or cannot store changes, and no better node is known",
      );
    hasWarned = true;
    return undefined;
  };
}

function changeOf(id: string | undefined, event: string | undefined, data = ""): Change {
  try {
    const body = JSON.parse(data);
    return { id, event, ...(body.key && { key: body.key }), ...(event === "put" && { entry: entryOf(body) }) };
  } catch (cause) {
    throw new OpenClawError("the change stream cannot be read: an event is not valid", { cause });
  }
}

/**
 * The complete server-sent events of a connection, until it ends or breaks. An item with `trouble` is no event: it says
 * that the node is `stale`, or has been `silent` for too long.
 */
async function* events(response: Response, signal?: AbortSignal): AsyncGenerator<Partial<Record<string, string>>> {
  const reader = response.body?.getReader();
  const close = (): void => void reader?.cancel().catch(() => {}); // it has failed already
  signal?.addEventListener("abort", close);
  try {
    if (!reader || !response.headers.get("content-type")?.startsWith("text/event-stream")) {
      throw new OpenClawError("the change stream cannot be read: the answer is not an event stream");
    }
    const stream = new EventReader();
    while (!signal?.aborted) {
      let isSilent = false;
      const stopTimeout = startTimeout(SILENCE, () => {
        isSilent = true;
        close();
      });
      const chunk = await reader.read().catch(() => undefined); // the next connection resumes
      stopTimeout();
      if (isSilent) yield { trouble: "silent" };
      if (!chunk?.value) return;
      for (const fields of stream.read(chunk.value).map(eventFields)) {
        if (fields[""] === "stale") yield { trouble: "stale" };
        if (fields.data !== undefined) yield fields;
      }
      if (stream.rest.length > LONGEST_EVENT)
        throw new OpenClawError("the change stream cannot be read: an event is too long");
    }
  } finally {
    signal?.removeEventListener("abort", close);
    close();
  }
}
