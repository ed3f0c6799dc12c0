// The cases that the adapters of all languages share.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import rateLimitPlugin from "@fastify/rate-limit";
import fastify from "fastify";
import { RateLimiterCompatibleAbstract } from "rate-limiter-flexible";
import { rateLimitHeaders } from "../src/headers.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { limitName } from "../src/names.js";
import { ClawdStore, fastifyStore, flexibleLimiter, type StoreOptions } from "../src/store.js";
import { ClawdNode } from "./support.js";

// biome-ignore lint/suspicious/noExplicitAny: the cases that all clients share
type Case = any;
const table: Record<"names" | "refunds" | "outages" | "headers", Case[]> = JSON.parse(
  readFileSync("../adapters.json", "utf8"),
);
const DAY_MS = 86_400_000;

let node: ClawdNode;
let client: OpenClawClient;

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000, onUnavailable: "raise" });
});
after(async () => {
  await client.close();
  await node.remove();
});

/** A limiter of some library. */
interface Limiter {
  passes(): Promise<boolean>;
  takeBack(): Promise<unknown>;
  reset?(): Promise<unknown>;
}

type Make = (own: OpenClawClient, prefix: string, limit: number, options?: StoreOptions) => Limiter;

const adapters: Record<"express" | "fastify" | "flexible", Make> = {
  express(own, prefix, limit, options) {
    const store = new ClawdStore(own, prefix, options);
    store.init({ windowMs: DAY_MS, limit });
    return {
      passes: async () => (await store.increment("ada")).totalHits <= limit,
      takeBack: () => store.decrement("ada"),
      reset: () => store.resetKey("ada"),
    };
  },
  fastify(own, prefix, max, options) {
    const store = new (fastifyStore(own, prefix, options))({ max, timeWindow: DAY_MS });
    const count = (method: "incr" | "decr"): Promise<number> =>
      new Promise((resolve, reject) => {
        store[method]("ada", (error, result) => (result ? resolve(result.current) : reject(error)), DAY_MS, max);
      });
    return { passes: async () => (await count("incr")) <= max, takeBack: () => count("decr") };
  },
  flexible(own, prefix, capacity, options) {
    const bucket = new TokenBucket(own, { capacity, intervalSeconds: DAY_MS / 1000, ...options });
    const limiter = flexibleLimiter(RateLimiterCompatibleAbstract, bucket, prefix);
    return {
      passes: () => limiter.consume("ada").then(Boolean, (denial) => denial instanceof Error && Promise.reject(denial)),
      takeBack: () => limiter.reward("ada"),
      reset: () => limiter.delete("ada"),
    };
  },
};

async function passesOfTen(limiter: Limiter): Promise<number> {
  let passes = 0;
  for (let call = 0; call < 10; call++) passes += Number(await limiter.passes());
  return passes;
}

async function limitsOf(agent: string): Promise<string[]> {
  const buckets = (await client.agents.get(agent)).buckets as Case[];
  return buckets.flatMap(({ name, policy }) => (name ? `${name}, ${policy.algorithm ?? "token-bucket"}` : [])).sort();
}

test("names", async () => {
  assert.ok(table.names.length);
  for (const { name, refill_rate: refillRate, interval_seconds: intervalSeconds, ...terms } of table.names) {
    assert.equal(await limitName({ ...terms, refillRate, intervalSeconds }), name);
  }
});

test("headers", () => {
  assert.ok(table.headers.length);
  for (const { answer, window, t, algorithm, state, quota } of table.headers) {
    const { limit } = new TokenBucket(client, { capacity: 1, algorithm });
    const stated = new Headers(t === undefined ? {} : { RateLimit: `"default";r=0;t=${t}` });
    const decision = client.heard({ agent: "headers", limit }, 1, answer, {}, { window, headers: stated });
    assert.deepEqual(rateLimitHeaders(decision), { RateLimit: state, "RateLimit-Policy": quota });
  }
});

test("calls get the node's t, also in a shared request", async () => {
  const bucket = new TokenBucket(client, { capacity: 1000, intervalSeconds: 3600 });
  const alone = await bucket.tryConsume("t:alone");
  const shared = await Promise.all([bucket.tryConsume("t:1"), bucket.tryConsume("t:2")]);
  for (const one of [alone, ...shared]) assert.equal(rateLimitHeaders(one).RateLimit, '"default";r=999;t=3597');
});

for (const { name, algorithm, answer, steps } of table.outages) {
  test(`outage: ${name}`, async (t) => {
    const cutOff = new OpenClawClient({ fetch: async () => Response.json({}, { status: 503 }) });
    t.after(() => cutOff.close(0));
    let now = 0;
    t.mock.method(cutOff.http, "now", () => now);
    // Limits with different names have different shares.
    const buckets = ["search", "export"].map((limitsName) => {
      const { limit } = new TokenBucket(cutOff, { capacity: 10, intervalSeconds: 60, algorithm, name: limitsName });
      if (answer) cutOff.heard({ agent: "a", limit }, 1, answer, {}, { window: 60 });
      return { agent: "a", limit };
    });
    for (const [second, wanted] of steps) {
      now = second * 1000;
      for (const bucket of buckets) {
        let passes = 0;
        while (passes < 100 && cutOff.decideHere(bucket, 1, () => true, {}).allowed) passes++;
        assert.equal(passes, wanted, `second ${second}`);
      }
    }
  });
}

for (const [library, make] of Object.entries(adapters)) {
  test(`${library}: limiters count apart under one agent`, async () => {
    const prefix = `${library}:`;
    assert.equal(await passesOfTen(make(client, prefix, 8)), 8);
    assert.equal(await passesOfTen(make(client, prefix, 3, { algorithm: "sliding-window" })), 3);
    const usual = library === "flexible" ? "token-bucket" : "sliding-window"; // That adapter gets a TokenBucket.
    const wanted = [`forget-idle:3/86400s ${prefix}, sliding-window`, `forget-idle:8/86400s ${prefix}, ${usual}`];
    assert.deepEqual(await limitsOf(`${prefix}ada`), wanted);
  });

  table.refunds.forEach(({ name, policy, limit }, index) => {
    test(`${library}: refunds under ${name}`, async () => {
      const prefix = `${library}${index}:`;
      await client.policies.put(`${prefix}ada`, policy);
      const limiter = make(client, prefix, limit);
      for (let call = 0; call < 2 * limit; call++) {
        assert.ok(await limiter.passes(), `call ${call}`);
        await limiter.takeBack();
      }
      assert.equal(await passesOfTen(limiter), limit);
      await limiter.reset?.();
      assert.equal(await passesOfTen(limiter), limiter.reset ? limit : 0);
    });
  });
}

test("Fastify's routes have names of their own", async () => {
  const app = fastify();
  await app.register(rateLimitPlugin, { max: 9, timeWindow: "1 minute", store: fastifyStore(client, "routes:") });
  for (const url of ["/a", "/b"]) app.post(url, { config: { rateLimit: { max: 1 } } }, async () => "");
  const statuses = [];
  for (const url of ["/a", "/b", "/a"]) statuses.push((await app.inject({ method: "POST", url })).statusCode);
  assert.deepEqual(statuses, [200, 200, 429]);
  const wanted = [
    "forget-idle:1/60s routes: POST /a, sliding-window",
    "forget-idle:1/60s routes: POST /b, sliding-window",
  ];
  assert.deepEqual(await limitsOf("routes:127.0.0.1"), wanted);
});

test("a block that an earlier release has stored still denies", async () => {
  const body = { hits: 6, until: Date.now() + DAY_MS };
  await client.request("PUT", `/v1/kv/${encodeURIComponent("hits/blocked/earlier:ada")}`, { body });
  const limiter = adapters.flexible(client, "earlier:", 5);
  assert.equal(await passesOfTen(limiter), 0);
  await limiter.reset?.();
  assert.equal(await passesOfTen(limiter), 5);
});

test("a sliding window refuses a function as its limit", () => {
  const store = new ClawdStore(client, "http:", { algorithm: "sliding-window" });
  assert.throws(() => store.init({ windowMs: 1000, limit: () => 3 }), /needs a number as limit/);
});
