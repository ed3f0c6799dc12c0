import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { LeasedBucket } from "../src/edge.js";
import { APIStatusError, ConfigurationError, OpenClawClient, RateLimitError, TokenBucket } from "../src/index.js";
import { ClawdNode, eventually } from "./support.js";

let node: ClawdNode;
let client: OpenClawClient;
let bucket: TokenBucket;

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url });
  bucket = new TokenBucket(client, { capacity: 1000, refillRate: 1, intervalSeconds: 3600 });
});
after(async () => {
  await client.close();
  await node.remove();
});

test("a bucket grants its capacity and denies more", async () => {
  assert.equal(await bucket.consume("a", 900), true);
  const denied = await bucket.tryConsume("a", 200);
  const { allowed, agent, tokens, limit, remaining, source } = denied;
  assert.deepEqual(
    { allowed, agent, tokens, limit, remaining, source },
    { allowed: false, agent: "a", tokens: 200, limit: 1000, remaining: 100, source: "node" },
  );
  assert.ok((denied.retryAfterMs ?? 0) > 0);
  assert.equal(await bucket.refund("a", 900), 900);
  assert.equal(await bucket.consume("a", 1000), true);
});

test("a call for more than the capacity is a denial that no wait helps", async () => {
  const denied = await bucket.tryConsume("much", 1001);
  assert.deepEqual([denied.allowed, denied.retryAfterMs], [false, undefined]);
  await assert.rejects(bucket.acquire("much", 1001), RateLimitError);
  await assert.rejects(bucket.reserve("much", 1001), RateLimitError);
});

test("acquire waits for the refill", async () => {
  const fast = new TokenBucket(client, { capacity: 10, refillRate: 100 });
  assert.ok((await fast.acquire("waiting", 10)).allowed);
  assert.ok((await fast.acquire("waiting", 10, { waitMs: 5000 })).allowed);
  const slow = new TokenBucket(client, { capacity: 10, refillRate: 0.001 });
  assert.ok((await slow.acquire("refused", 10)).allowed);
  await assert.rejects(slow.acquire("refused", 10, { waitMs: 10 }), { name: "RateLimitError", status: 429 });
});

test("a reservation is settled with the actual cost, once", async () => {
  const reservation = await bucket.reserve("hold", 600);
  await assert.rejects(bucket.reserve("hold", 600), RateLimitError);
  assert.deepEqual(await reservation.settle(250), { state: "settled", charged: 250 });
  assert.deepEqual(await reservation.settle(300), { state: "settled", charged: 250 });
  assert.equal((await bucket.tryConsume("hold", 750)).remaining, 0);
});

test("work that fails costs what it reported", async () => {
  await assert.rejects(
    bucket.withReservation("fails", 1000, async () => {
      throw new Error("no model");
    }),
    /no model/,
  );
  await client.flush();
  const work = bucket.withReservation("fails", 1000, async (reservation) => {
    reservation.use(
      { inputTokens: 10, outputTokens: 5, cachedInputTokens: 0, reasoningTokens: 0 },
      { model: "gpt-4o" },
    );
    throw new Error("stopped");
  });
  await assert.rejects(work, /stopped/);
  assert.ok((await bucket.acquire("fails", 985, { waitMs: 5000 })).allowed);
});

test("usage is billed with the settlement, and once for each id", async () => {
  await client.prices.put("gpt-4o*", { currency: "USD", inputPerMillion: "2.50", outputPerMillion: "10" });
  const event = { eventId: "1", agent: "billed", model: "gpt-4o", inputTokens: 1_000_000, outputTokens: 0 };
  await client.usage.record(event);
  await client.usage.record(event);
  const reservation = await bucket.reserve("billed", 500);
  const usage = { inputTokens: 400, outputTokens: 100, cachedInputTokens: 0, reasoningTokens: 0 };
  await reservation.settle(usage, { model: "gpt-4o" });
  const { total } = await client.usage.get("billed", { groupBy: "model" });
  assert.equal(Number(total), 2.502);
});

test("policies are stored, listed and decide", async () => {
  const put = await client.policies.put("team", { match: "team:*", capacity: 5, refillRate: 5, intervalSeconds: 3600 });
  assert.equal(put.intervalSeconds, 3600);
  const stored = new TokenBucket(client);
  assert.equal(await stored.consume("team:ä/ b?#", 5), true);
  assert.equal(await stored.consume("team:ä/ b?#"), false);
  const names: unknown[] = [];
  for await (const policy of client.policies.list()) names.push(policy.name);
  assert.ok(names.includes("team"));
  await client.policies.delete("team");
  await assert.rejects(client.policies.get("team"), (error) => error instanceof APIStatusError && error.status === 404);
});

test("a stopped agent is denied without waiting, also by leases and while no node answers", async () => {
  const away = await ClawdNode.start();
  const background: Promise<unknown>[] = [];
  const own = new OpenClawClient({ baseUrl: away.url, waitUntil: (work) => void background.push(work) });
  const bucket = new TokenBucket(own, { capacity: 1000, refillRate: 1, intervalSeconds: 60 });
  const leased = new LeasedBucket(bucket, { tokens: 100, idleSeconds: 3600 });
  assert.ok(await leased.consume("s", 50));
  assert.ok(await leased.consume("s", 50)); // leases tokens for further calls
  await own.request("POST", "/v1/agents/s/stop", { body: { reason: "it loops" } });
  await assert.rejects(bucket.acquire("s"), { message: "s is stopped: it loops", status: 429 });
  assert.ok(await leased.consume("s", 80)); // requests the next lease
  await background.at(-1);
  assert.equal(await leased.consume("s"), false);
  await away.stop();
  const denial = await bucket.tryConsume("s");
  assert.deepEqual([denial.allowed, denial.source, denial.reason], [false, "local", "it loops"]);
  assert.ok(await bucket.consume("t"));
  await own.close();
  await away.remove();
});

test("mistakes name the argument", () => {
  assert.throws(() => new OpenClawClient({ baseUrl: "localhost:8080" }), ConfigurationError);
  assert.throws(() => new OpenClawClient({ baseUrl: "http://user:secret@localhost" }), /^(?!.*secret).*use apiKey/);
  assert.throws(() => new OpenClawClient({ apiKey: "a b" }), /^(?!.*a b).*apiKey/);
  assert.throws(() => new OpenClawClient({ localShare: 2 }), /localShare/);
  assert.throws(() => new TokenBucket(client, { capacity: 1.5 }), /capacity/);
  assert.throws(() => bucket.tryConsume("x", 0), /tokens/);
});

test("a call waits on the node until a hold ends", async () => {
  const bucket = new TokenBucket(client, { capacity: 10, intervalSeconds: "29s" });
  for (const method of ["acquire", "reserve"] as const) {
    const hold = await bucket.reserve(method, 10);
    const call = bucket[method](method, 10, { waitMs: 60_000 });
    await eventually(async () => /^clawd_limiter_waiting_calls 1$/m.test(await client.request("GET", "/metrics")));
    await hold.cancel();
    assert.equal((await call).tokens, 10);
  }
});
