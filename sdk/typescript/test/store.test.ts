import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { after, before, test } from "node:test";
import rateLimitPlugin from "@fastify/rate-limit";
import { serve as serveHono } from "@hono/node-server";
import express from "express";
import { rateLimit } from "express-rate-limit";
import fastify from "fastify";
import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";
import { RateLimiterCompatibleAbstract, RateLimiterMemory, RateLimiterUnion } from "rate-limiter-flexible";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { ClawdStore, fastifyStore, flexibleLimiter } from "../src/store.js";
import { ClawdNode, eventually } from "./support.js";

let node: ClawdNode;
let client: OpenClawClient;

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url });
});
after(async () => {
  await client.close();
  await node.remove();
});

/** Five requests pass, and the sixth is told to wait for the end of the window. */
async function limitsToFive(port: number): Promise<void> {
  const answers: Response[] = [];
  for (let i = 0; i < 6; i++) answers.push(await fetch(`http://127.0.0.1:${port}/`));
  assert.deepEqual(
    answers.map(({ status }) => status),
    [200, 200, 200, 200, 200, 429],
  );
  const wait = Number(answers[5]?.headers.get("retry-after"));
  assert.ok(wait > 50 && wait <= 61, `Retry-After is ${wait}`);
}

test("express-rate-limit", async () => {
  const app = express();
  app.use(rateLimit({ windowMs: 60_000, limit: 5, store: new ClawdStore(client, "express:") }));
  app.get("/", (_, response) => void response.send("hello"));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  await limitsToFive((server.address() as AddressInfo).port);
  server.close();
});

const WEEK_MS = 7 * 86_400_000;

test("express-rate-limit with a limit for each customer", async () => {
  const limits: Record<string, number> = { free: 2, paid: 4, blocked: 0 };
  const app = express();
  app.use(
    rateLimit({
      windowMs: WEEK_MS,
      limit: async (request) => limits[request.path.slice(1)] ?? 0,
      keyGenerator: (request) => request.path,
      standardHeaders: "draft-8",
      store: new ClawdStore(client, "plans:"),
    }),
  );
  app.use((_, response) => void response.send("hello"));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  for (const [customer, limit] of Object.entries(limits)) {
    for (let hit = 1; hit <= 5; hit++) {
      const { status, headers } = await fetch(`http://127.0.0.1:${port}/${customer}`);
      assert.equal(status, hit <= limit ? 200 : 429, `hit ${hit} of ${customer}`);
      assert.match(headers.get("ratelimit") ?? "", new RegExp(`r=${Math.max(0, limit - hit)};`));
    }
  }
  server.close();
});

/** A store that does not know its limit. */
function countingStore(own: OpenClawClient): ClawdStore {
  const store = new ClawdStore(own, "counted:");
  store.init({ windowMs: WEEK_MS, limit: () => 3 });
  return store;
}

const hit = async (store: ClawdStore, key: string): Promise<number> => (await store.increment(key)).totalHits;

test("processes share counted hits, and can take them back", async () => {
  const [one, other] = [countingStore(client), countingStore(client)];
  assert.deepEqual([await hit(one, "a/b"), await hit(other, "a/b"), await hit(one, "a/b")], [1, 2, 3]);
  await one.decrement("a/b");
  assert.equal(await hit(other, "a/b"), 3);
  await one.resetKey("a/b");
  await one.resetKey("unknown");
  await one.decrement("unknown");
  assert.deepEqual([await hit(other, "a/b"), await hit(other, "unknown"), await hit(other, "unknown")], [1, 1, 2]);
});

test("without a node, a hit counts twice, and the node learns of it later", async () => {
  let reachable = true;
  const failing: typeof fetch = (input, init) =>
    reachable ? fetch(input, init) : Promise.reject(Object.assign(new Error("refused"), { code: "ECONNREFUSED" }));
  const own = new OpenClawClient({ baseUrl: node.url, fetch: failing });
  const store = countingStore(own);
  assert.equal(await hit(store, "outage"), 1);
  reachable = false;
  assert.deepEqual([await hit(store, "outage"), await hit(store, "outage")], [3, 5]);
  const denying = new OpenClawClient({ baseUrl: node.url, fetch: failing, onUnavailable: "deny" });
  assert.equal(await hit(countingStore(denying), "outage"), Number.MAX_SAFE_INTEGER);
  reachable = true;
  await eventually(() => own.flush(), "the report");
  assert.equal(await hit(store, "outage"), 4);
  await Promise.all([own.close(), denying.close()]);
});

test("hono-rate-limiter", async () => {
  const app = new Hono();
  const store = new ClawdStore(client, "hono:");
  app.use(rateLimiter({ windowMs: 60_000, limit: 5, keyGenerator: () => "one", store }));
  app.get("/", (context) => context.text("hello"));
  const server = serveHono({ fetch: app.fetch, port: 0, hostname: "127.0.0.1" });
  await once(server, "listening");
  await limitsToFive((server.address() as AddressInfo).port);
  server.close();
});

test("@fastify/rate-limit", async () => {
  const app = fastify();
  await app.register(rateLimitPlugin, { max: 5, timeWindow: 60_000, store: fastifyStore(client, "fastify:") });
  app.get("/", async () => "hello");
  await app.listen({ port: 0, host: "127.0.0.1" });
  await limitsToFive((app.server.address() as AddressInfo).port);
  await app.close();
});

test("rate-limiter-flexible, alone and in a union", async () => {
  const bucket = new TokenBucket(client, { capacity: 5, intervalSeconds: 60 });
  const limiter = flexibleLimiter(RateLimiterCompatibleAbstract, bucket, "flexible:");
  assert.equal((await limiter.consume("a", 4)).remainingPoints, 1);
  await assert.rejects(limiter.consume("a", 2), ({ msBeforeNext }) => msBeforeNext > 0);
  await limiter.reward("a", 4);
  await limiter.consume("a", 5);
  await limiter.delete("a");
  const union = new RateLimiterUnion(
    limiter,
    new RateLimiterMemory({ points: 100, duration: 60, keyPrefix: "memory" }),
  );
  await union.consume("a", 5);
  await assert.rejects(union.consume("a", 1), (denied: object) => "flexible:" in denied);
});
