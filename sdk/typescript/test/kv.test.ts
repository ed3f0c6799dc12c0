import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Change, type KVClientOptions, OpenClawClient } from "../src/kv.js";
import { type ClawdNode, serve, threeNodes } from "./support.js";

const nodes: ClawdNode[] = [];

before(async () => {
  nodes.push(...(await threeNodes()));
});
after(() => Promise.all(nodes.map((node) => node.remove())));

/** A client behind a load balancer that sends each request to the next node. */
function balanced(options: KVClientOptions = {}): OpenClawClient {
  let turn = 0;
  const baseUrl = "http://127.0.0.1:1";
  const next: typeof fetch = (url, init) => fetch(String(url).replace(baseUrl, nodes[turn++ % 3]?.url ?? ""), init);
  return new OpenClawClient({
    baseUrl,
    fetch: next,
    timeoutMs: 60_000,
    maxRetries: 30,
    kvSession: "strict",
    ...options,
  });
}

test("parallel workers of one client read their own writes", async () => {
  const { kv } = balanced();
  const work = async (key: string): Promise<void> => {
    let etag = await kv.put(key, 0);
    for (let step = 1; step <= 3; step++) {
      etag = await kv.put(key, step, { ifMatch: etag });
      assert.equal((await kv.get(key))?.json(), step);
    }
    assert.equal(await kv.delete(key), true);
    assert.equal(await kv.get(key), undefined);
  };
  await Promise.all(Array.from({ length: 40 }, (_, worker) => work(`own/${worker}`)));
  assert.ok(kv.position.split(",").length <= 4, kv.position);
});

test("values keep their names and their bytes", async () => {
  const client = balanced();
  const { kv } = client;
  const state = { userName: "ada", files: { "README.md": 1, "my_file.py": 2 } };
  await kv.put("data/json", state, { replicas: "all" });
  assert.deepEqual(await client.request("GET", "/v1/kv/data/json"), state);
  await client.request("PUT", "/v1/kv/data/request", { body: state, query: { replicas: "all" } });
  assert.deepEqual((await kv.get("data/request"))?.json(), state);
  await kv.put("data/text", "\ufeffgrüezi");
  assert.equal((await kv.get("data/text"))?.text(), "\ufeffgrüezi");
  const bytes = new Uint8Array([9, 0, 255, 9]).subarray(1, 3);
  const results = await kv.batch([
    { op: "put", key: "data/bytes", value: bytes, ttlSeconds: 600 },
    { op: "put", key: "data/batch", value: state },
    { op: "get", key: "data/batch" },
    { op: "get", key: "data/absent" },
  ]);
  assert.deepEqual([results[2]?.entry?.json(), results[3]?.status], [state, 404]);
  assert.deepEqual((await kv.get("data/bytes"))?.value, bytes);
  await assert.rejects(kv.put("data/map", new Map()), TypeError);
});

test("counters, sets, expiry and prefixes", async () => {
  const { kv } = balanced();
  for (const _ of nodes) assert.equal(await kv.increment("kinds/n", 5, { idempotencyKey: "once" }), 5);
  assert.equal(await kv.add("kinds/s", ["b", "a"]), 2);
  assert.equal(await kv.add("kinds/s", ["a", "c"]), 1);
  assert.equal(await kv.remove("kinds/s", ["a"]), 1);
  assert.deepEqual(await kv.members("kinds/s"), ["b", "c"]);
  await assert.rejects(kv.members("kinds/n"), { status: 409 });
  assert.equal(await kv.expire("kinds/n", 600), true);
  assert.ok((await kv.get("kinds/n"))?.expiresAt);
  assert.equal(await kv.persist("kinds/n"), true);
  const listed = [];
  for await (const { kind, expiresAt } of kv.list({ prefix: "kinds/" })) listed.push([kind, expiresAt]);
  assert.deepEqual(listed, [
    ["counter", undefined],
    ["set", undefined],
  ]);
  assert.equal(await kv.deletePrefix("kinds/"), 2);
  assert.deepEqual(await kv.members("kinds/s"), []);
});

test("a position out of reach fails a strict client, and costs any other one wait", async () => {
  const [strict, lenient] = [balanced({ maxRetries: 0 }), balanced({ kvSession: "fallback" })];
  await lenient.kv.put("reach/k", "v", { replicas: "all" });
  const invented = "AAAAAAAAAAE.zzzzzz";
  strict.kv.after(invented);
  await assert.rejects(strict.kv.get("reach/k"), { status: 503, field: "Clawd-After" });
  lenient.kv.after(invented);
  assert.equal((await lenient.kv.get("reach/k"))?.text(), "v");
  assert.doesNotMatch(lenient.kv.position, /zzzzzz/);
  assert.deepEqual([strict.degraded, lenient.degraded], [false, false]);
});

test("a watch begins with the content, and delivers the largest value", async () => {
  const { kv } = balanced();
  const zeros = new Uint8Array(1 << 20);
  await kv.put("watch/large", zeros);
  const stop = new AbortController();
  const seen: Change[] = [];
  for await (const change of kv.watch({ prefix: "watch/", initial: true, signal: stop.signal })) {
    seen.push(change);
    if (change.event === "synced") await kv.add("watch/set", ["a"]);
    if (change.event === "put" && change.key === "watch/set") stop.abort();
  }
  const puts = new Map(seen.flatMap((change) => (change.event === "put" ? [[change.key, change.entry]] : [])));
  const events = seen.map(({ event }) => event);
  assert.deepEqual(events.slice(0, 3), ["open", "reset", "put"]);
  assert.ok(Buffer.from(zeros).equals(puts.get("watch/large")?.value ?? new Uint8Array()));
  assert.deepEqual(puts.get("watch/set")?.members, ["a"]);
});

test("a watch resumes after its last whole event, and throws if it cannot continue", async () => {
  for (const [type, later, error] of [
    ["text/event-stream", "event: open\ndata: {}\n\n", /broke 20 times/],
    ["text/event-stream", "event: put\ndata: {\n\n", /not valid/],
    ["text/html", "<p>", /not an event stream/],
  ] as const) {
    const resumed = new Set<unknown>();
    const first = 'id: 1\nevent: delete\ndata: {"key":"a"}\n\nid: 2\nevent: put\ndata: {';
    const server = await serve(({ headers }, response) => {
      const id = headers["last-event-id"];
      resumed.add(id);
      response.writeHead(200, { "content-type": id ? type : "text/event-stream" }).end(id ? later : first);
    });
    await assert.rejects(async () => {
      for await (const _ of new OpenClawClient({ baseUrl: server.url, timeoutMs: 60_000 }).kv.watch());
    }, error);
    assert.deepEqual([...resumed], [undefined, "1"]);
    await server.close();
  }
});

test("a read from a majority needs no position", async () => {
  const { kv } = balanced({ kvSession: "off" });
  const replicas = "majority";
  for (let turn = 0; turn < 10; turn++) {
    await kv.put("majority/k", turn, { replicas });
    assert.equal((await kv.get("majority/k", { replicas }))?.json(), turn);
  }
  assert.equal((await kv.list({ prefix: "majority/", values: true, replicas }).next()).value?.json(), 9);
});

test("a condition with an unknown outcome is not repeated", async () => {
  let requests = 0;
  const unknown = async (url: unknown): Promise<Response> => {
    if (String(url).includes("/v1/kv")) requests++;
    return Response.json({ code: "outcome_unknown" }, { status: 503 });
  };
  await assert.rejects(balanced({ fetch: unknown }).kv.put("lock", "mine", { ifNoneMatch: "*" }), { maybeDone: true });
  assert.equal(requests, 1);
});
