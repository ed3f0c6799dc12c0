import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import { Hono } from "hono";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { limitRequests } from "../src/middleware.js";
import { Upstream } from "../src/upstream.js";
import { ClawdNode, eventually, serve } from "./support.js";

type Listener = Parameters<typeof serve>[0];
type Work = (path: string) => Promise<string>;
type Queue = { running: number; waiting: number };

let node: ClawdNode;
let client: OpenClawClient;
let pools = 0;

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000 });
  await client.policies.put("once", { match: "*/once", capacity: 1, refillRate: 1, intervalSeconds: 86_400 });
});
after(async () => {
  await client.close(0);
  await node.remove();
});

const withExpress = (work: Work): Listener =>
  express().use(async (request, response) => void response.send(await work(request.path)));

const withHono = (work: Work): Listener =>
  getRequestListener(new Hono().get("*", async (c) => c.text(await work(c.req.path))).fetch);

interface Service {
  readonly upstream: string;
  /** The paths of the requests that have begun. */
  readonly started: string[];
  /** Returns the status, or 0 without a response. The path is the customer. */
  get(path: string, signal?: AbortSignal): Promise<number>;
  /** Let the oldest running request answer. */
  release(): Promise<void>;
  expectQueue(running: number, waiting: number): Promise<void>;
}

async function protect(
  t: TestContext,
  framework: (work: Work) => Listener,
  pool: object,
  reserve = false,
): Promise<Service> {
  const upstream = `api${pools++}`;
  await client.request("PUT", `/v1/pools/${upstream}`, { body: { upstream, maxCalls: 1, lendAll: true, ...pool } });
  const started: string[] = [];
  const answers: ((text: string) => void)[] = [];
  const app = framework((path) => {
    if (path === "/fails") throw new Error("the handler fails");
    started.push(path);
    return new Promise((resolve) => answers.push(resolve));
  });
  const key = ({ url }: Parameters<Listener>[0]): string => upstream + url;
  const limit = limitRequests(new TokenBucket(client), { key, upstream, reserve });
  const server = await serve((request, response) => limit(request, response, () => app(request, response)));
  t.after(server.close);
  return {
    upstream,
    started,
    get: (path, signal) =>
      fetch(server.url + path, { signal: signal ?? null }).then(
        ({ status }) => status,
        () => 0,
      ),
    async release() {
      await eventually(() => answers.length > 0, "a running request");
      answers.shift()?.("done");
    },
    expectQueue: (running, waiting) =>
      eventually(async () => {
        const { queue } = await client.request<{ queue: Queue }>("GET", `/v1/pools/${upstream}`);
        return queue.running === running && queue.waiting === waiting;
      }, `${running} running and ${waiting} waiting`),
  };
}

for (const [name, framework, reserve] of [
  ["Express", withExpress, true],
  ["Hono", withHono, false],
] as const) {
  test(`${name}: a quiet customer passes a flood`, async (t) => {
    const service = await protect(t, framework, {}, reserve);
    assert.equal(await Promise.race(Array.from({ length: 1 + 32 + 1 }, () => service.get("/flood"))), 429);
    await service.expectQueue(1, 32);
    void service.get("/quiet");
    await service.expectQueue(1, 33);
    for (let left = 34; left; left--) await service.release();
    assert.equal(service.started.indexOf("/quiet"), 1);
    await service.expectQueue(0, 0);
  });

  test(`${name}: every outcome ends its turn`, async (t) => {
    t.mock.method(console, "error", () => {});
    const service = await protect(t, framework, {}, reserve);
    const caller = new AbortController();
    void service.get("/leaves", caller.signal);
    await eventually(() => service.started.length === 1);
    void service.get("/leaves", caller.signal);
    await service.expectQueue(1, 1);
    caller.abort();
    await service.expectQueue(1, 0); // The handler still works.
    await service.release();
    assert.equal(await service.get("/fails"), 500);
    void service.release();
    assert.deepEqual([await service.get("/once"), await service.get("/once")], [200, 429]);
    await service.expectQueue(0, 0);
    assert.deepEqual(service.started, ["/leaves", "/once"]);
  });
}

test("a refusal costs nothing, and a handler that never answers loses its turn after its caller", async (t) => {
  const service = await protect(t, withExpress, { maxQueueDelayMs: 1 });
  const caller = new AbortController();
  void service.get("/hangs", caller.signal);
  await service.expectQueue(1, 0);
  assert.equal(await service.get("/once"), 429);
  assert.equal(await new TokenBucket(client).consume(`${service.upstream}/once`), true);
  caller.abort();
  await service.expectQueue(0, 0);
});

test("a burst gets all free slots", async (t) => {
  const service = await protect(t, withExpress, { maxCalls: 60 });
  const statuses = Promise.all(Array.from({ length: 60 }, () => service.get("/page")));
  await service.expectQueue(60, 0);
  for (let left = 60; left; left--) await service.release();
  assert.deepEqual(new Set(await statuses), new Set([200]));
});

test("a turn is renewed beyond ten minutes, and ends with its milliseconds", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  let now = 0;
  const sent: Record<string, unknown>[] = [];
  const fake: typeof fetch = async (_, init) => {
    sent.push(JSON.parse(String(init?.body)));
    return Response.json({ state: "running" });
  };
  const own = new OpenClawClient({ baseUrl: node.url, fetch: fake, clock: () => now });
  const turn = await new Upstream(own, "api").take("a", () => true);
  for (; now < 700_000; now += 2000) t.mock.timers.tick(2000);
  turn.end?.();
  await eventually(() => sent.at(-1)?.state === "ended");
  assert.deepEqual(sent.at(-1), { id: sent[0]?.id, state: "ended", upstream: "api", input_tokens: 700_000 });
});

test("without a pool or a node, requests pass with one warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const service = await protect(t, withExpress, {});
  await client.request("DELETE", `/v1/pools/${service.upstream}`);
  void service.release();
  assert.equal(await service.get("/a"), 200);
  await node.stop();
  void service.release();
  assert.equal(await service.get("/a"), 200);
  assert.equal(warn.mock.callCount(), 1);
  assert.match(String(warn.mock.calls[0]?.arguments), /clawd pool set/);
});
