import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import rateLimitPlugin from "@fastify/rate-limit";
import fastify from "fastify";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { ClawdStore, fastifyStore } from "../src/store.js";
import { ClawdNode, eventually } from "./support.js";

let node: ClawdNode;
let client: OpenClawClient;

beforeEach(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 20_000 });
  const body = { match: "c*", capacity: 10, refillRate: 1, intervalSeconds: 600, mode: "strict" };
  await client.request("PUT", "/v1/policies/plan", { body });
});
afterEach(async () => {
  await client.close();
  await node.remove();
});

test("a limit applies beside a plan, also in an outage", async () => {
  await client.request("PUT", "/v1/policies/paid", { body: { capacity: 100, refillRate: 1, intervalSeconds: 600 } });
  const exports = new TokenBucket(client, { capacity: 9, intervalSeconds: "30d" });
  assert.equal((await exports.tryConsume("paid")).remaining, 8);
  assert.equal((await new TokenBucket(client).tryConsume("paid")).remaining, 98);
  await node.stop();
  let passed = 0;
  for (let call = 0; call < 20; call++) passed += Number(await exports.consume("paid"));
  assert.equal(passed, 4);
});

test("a store reads and resets its own limit beside a budget of money", async () => {
  const limits = [{ name: "spend", unit: "money", capacity: "5", window: { unit: "day" } }];
  await client.request("PUT", "/v1/policies/budget", { body: { match: "http:*", limits } });
  assert.ok((await new TokenBucket(client).tryConsume("http:a", 1, { money: "4.50" })).allowed);
  const store = new ClawdStore(client);
  store.init({ windowMs: 3_600_000, limit: 3 });
  const hits = [];
  for (let call = 0; call < 4; call++) hits.push((await store.increment("a")).totalHits);
  assert.deepEqual(hits, [1, 2, 3, 4]);
  await store.resetKey("a");
  assert.equal((await store.increment("a")).totalHits, 1);
  assert.equal((await store.get("a"))?.totalHits, 1);
});

test("in an outage, an independent limit ignores a strict plan, and does not lift it", async () => {
  const plan = new TokenBucket(client);
  const searches = new TokenBucket(client, { capacity: 100, intervalSeconds: "30d", name: "s", independent: true });
  assert.ok(await plan.consume("c"));
  assert.ok(await searches.consume("c"));
  await node.stop();
  assert.ok(await searches.consume("c", 10));
  assert.ok((await plan.tryConsume("c")).strict);
  await node.start();
  await eventually(() => !client.degraded && client.unreported === 0, "the report");
  assert.equal((await searches.tryConsume("c")).remaining, 88);
});

test("a store's independent limit applies beside a plan", async () => {
  const store = new ClawdStore(client, "c:", { independent: true });
  store.init({ windowMs: 3_600_000, limit: 3 });
  for (const hits of [1, 2, 3, 4]) assert.equal((await store.increment("a")).totalHits, hits);
  assert.equal((await new TokenBucket(client).tryConsume("c:a")).remaining, 9);
  await store.resetKey("a");
  assert.equal((await store.increment("a")).totalHits, 1);
});

test("Fastify's independent limit applies beside a plan", async () => {
  const app = fastify();
  const store = fastifyStore(client, "c:", { independent: true });
  await app.register(rateLimitPlugin, { max: 3, timeWindow: "1 hour", store, keyGenerator: () => "a" });
  app.get("/", async () => "");
  const statuses = [];
  for (let i = 0; i < 4; i++) statuses.push((await app.inject("/")).statusCode);
  assert.deepEqual(statuses, [200, 200, 200, 429]);
  assert.equal((await new TokenBucket(client).tryConsume("c:a")).remaining, 9);
});
