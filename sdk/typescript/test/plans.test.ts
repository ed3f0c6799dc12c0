import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";
import express from "express";
import { meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { limitRequests } from "../src/middleware.js";
import { wholeStatement } from "../src/statement.js";
import { ClawdNode, eventually, proxy, serve } from "./support.js";

let node: ClawdNode;
let client: OpenClawClient;

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000, onUnavailable: "raise" });
  const slow = { refillRate: 1, intervalSeconds: 86_400 };
  const limits = [
    { name: "api_Calls", unit: "requests", capacity: 100, ...slow },
    { name: "words", capacity: 10_000, ...slow },
    { name: "parallel", unit: "concurrency", capacity: 1 },
  ];
  await client.policies.put("pro", { limits });
});
after(async () => {
  await client.close();
  await node.remove();
});

const left = async (agent: string): Promise<unknown[] | undefined> =>
  (await client.agents.get(agent)).limits?.map(({ remaining }) => remaining);

test("an assignment keeps the names of its limits", async () => {
  await client.agents.assign("a", "pro", { limits: { api_Calls: 7 } });
  assert.deepEqual(await left("a"), [7, 10_000, 1]);
  assert.deepEqual((await client.agents.assignment("a")).limits, { api_Calls: 7 });
  await client.agents.assignMany([{ agent: "b", policy: "pro" }]);
  await client.agents.unassign("a");
  await assert.rejects(client.agents.assignment("a"), { status: 404 });
  assert.deepEqual((await client.agents.assignments("pro").next()).value, { agent: "b", policy: "pro" });
});

test("an assignment states its date, and keeps own amounts", async () => {
  await client.policies.put("monthly", { limits: [{ name: "words", capacity: 100, window: { unit: "month" } }] });
  await client.agents.assign("m", "monthly", { limits: { words: 7 } });
  await client.agents.assign("m", "monthly", { periodStart: "2020-03-05", keepLimits: true });
  const expected = { agent: "m", policy: "monthly", limits: { words: 7 }, monthStart: 5 };
  assert.deepEqual(await client.agents.assignment("m"), expected);
});

test("a request takes one slot and counts once", async (t) => {
  await client.agents.assign("web", "pro");
  const bucket = new TokenBucket(client);
  const provider = async (): Promise<Response> => Response.json({ usage: { prompt_tokens: 10, completion_tokens: 4 } });
  const model = meteredFetch(bucket, { agent: "web", fetch: provider });
  const app = express();
  app.use(limitRequests(bucket, { key: () => "web", headers: true, reserve: true }));
  app.use(express.json());
  app.get("/", (_, response) => void response.send("hello"));
  app.get("/stream", (_, response) => void response.write("first"));
  app.post("/model", async (request, response) => {
    const answer = await model("http://127.0.0.1/v1/chat/completions", {
      method: "POST",
      body: JSON.stringify(request.body),
    });
    response.status(answer.status).json(await answer.json());
  });
  const server = await serve(app);
  t.after(server.close);

  const post = { method: "POST", headers: { "content-type": "application/json" }, body: '{"model":"m","messages":[]}' };
  for (let round = 0; round < 10; round++) {
    assert.equal(await (await fetch(server.url)).text(), "hello");
    assert.equal((await fetch(`${server.url}/model`, post)).status, 200);
  }
  assert.deepEqual(await left("web"), [80, 10_000 - 10 - 140, 1]);

  const stream = await fetch(`${server.url}/stream`);
  const denied = await fetch(server.url);
  assert.equal(denied.status, 429);
  assert.match(denied.headers.get("ratelimit") ?? "", /"pro\/parallel";r=0$/);
  await stream.body?.cancel();
  await eventually(async () => (await left("web"))?.[2] === 1, "the slot of a caller that has left");
});

test("a handler bills its usage, also after its caller has left", async (t) => {
  await client.agents.assign("billed", "pro");
  const logged = t.mock.method(console, "error", () => {});
  const bucket = new TokenBucket(client);
  const bill = (model = "m"): void => bucket.bill("billed", { inputTokens: 3, outputTokens: 4 }, { model });
  const app = express();
  app.use(limitRequests(bucket, { key: () => "billed", tokens: 20, reserve: true }));
  app.get("/once", (_, response) => void response.send(bill()));
  app.get("/twice", (_, response) => void response.send([bill(), bill()]));
  app.get("/refused", (_, response) => void response.send(bill("m".repeat(5000))));
  app.get("/late", async (_, response) => {
    response.write("first");
    await once(response, "close");
    bill();
  });
  const server = await serve(app);
  t.after(server.close);
  for (const [path, bills, limits] of [
    ["once", 1, [99, 9993, 1]],
    ["twice", 3, [97, 9979, 1]],
    ["refused", 3, [96, 9959, 1]],
    ["late", 4, [94, 9952, 1]],
  ] as const) {
    await (await fetch(`${server.url}/${path}`)).body?.cancel();
    await eventually(async () => (await client.usage.get("billed")).items[0]?.outputTokens === 4 * bills, path);
    await client.flush();
    assert.deepEqual(await left("billed"), limits, path);
  }
  assert.equal(logged.mock.callCount(), 1);
});

test("ordinary calls take the fast path", async (t) => {
  await client.agents.assign("fast", "pro");
  const bucket = new TokenBucket(client);
  const usage = { inputTokens: 3, outputTokens: 4, cachedInputTokens: 0, reasoningTokens: 0 };
  const metered = async (): Promise<unknown> => (await bucket.reserve("fast", 20)).settle(usage, { model: "m" });
  const app = express();
  app.use(limitRequests(bucket, { key: () => "fast", reserve: true }));
  app.get("/billed", (_, response) => void response.send(bucket.bill("fast", usage, { model: "m" })));
  app.get("/replaced", async (_, response) => void response.send(await metered()));
  const server = await serve(app);
  t.after(server.close);
  const total = async (): Promise<number> => {
    const metrics = await client.request<string>("GET", "/metrics");
    const series = [...metrics.matchAll(/^clawd_http_fast_path_requests_total.* (\d+)$/gm)];
    return series.reduce((sum, [, count]) => sum + Number(count), 0);
  };
  const fastRequests = async (work: () => Promise<unknown>): Promise<number> => {
    const earlier = await total();
    await work();
    return (await total()) - earlier;
  };
  assert.equal(await fastRequests(() => bucket.consume("fast")), 1);
  assert.equal(await fastRequests(metered), 2);
  assert.equal(await fastRequests(() => fetch(`${server.url}/billed`)), 2);
  assert.equal(await fastRequests(() => fetch(`${server.url}/replaced`)), 4);
});

test("the key of a reservation is short-lived", async (t) => {
  const keys: unknown[] = [];
  const front = await proxy(node.url, ({ headers }) => keys.push(headers["idempotency-key"]) > 0);
  t.after(front.close);
  await new TokenBucket(new OpenClawClient({ baseUrl: front.url, timeoutMs: 60_000 })).reserve("keyed", 1);
  assert.match(String(keys), /^"clawd-retry:\w+"$/);
});

test("the pages of a statement add up exactly", async () => {
  await client.prices.put("paged", { currency: "USD", inputPerMillion: "0.1", outputPerMillion: "0" });
  await client.usage.record(
    ...["p", "q", "r"].map((agent) => ({ agent, model: "paged", inputTokens: 1e6, tag: agent })),
  );
  for (const groupBy of ["agent", "tag"] as const) {
    const joined = await wholeStatement({ groupBy }, (query) => client.usage.get(undefined, { ...query, limit: 1 }));
    assert.equal(joined.total, "0.3");
    assert.deepEqual(joined.items, (await client.usage.get(undefined, { groupBy })).items);
    assert.equal(joined.next, undefined);
  }
});

test("a bucket with its own limit bills against a budget", async () => {
  await client.prices.put("dear", { currency: "USD", inputPerMillion: "1000000", outputPerMillion: "0" });
  const spend = { name: "spend", unit: "money", capacity: 10, window: { unit: "month" } };
  await client.policies.put("payer", { limits: [spend] });
  const bucket = new TokenBucket(client, { capacity: 100, intervalSeconds: 86_400 });
  bucket.bill("payer", { inputTokens: 3, outputTokens: 4 }, { model: "dear" });
  await client.flush();
  const agent = await client.agents.get("payer");
  assert.deepEqual([Number(agent.limits?.[0]?.remaining), agent.consumed], [7, 7]);
});
