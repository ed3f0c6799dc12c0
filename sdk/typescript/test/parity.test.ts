// Sends the same seeded requests through each adapter and through the store of its library, with a consumer's key.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import rateLimitPlugin from "@fastify/rate-limit";
import express from "express";
import { rateLimit } from "express-rate-limit";
import fastify from "fastify";
import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";
import { RateLimiterCompatibleAbstract, RateLimiterMemory } from "rate-limiter-flexible";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { fitName } from "../src/names.js";
import { ClawdStore, fastifyStore, flexibleLimiter, type LimiterResult } from "../src/store.js";
import { ClawdNode, serve } from "./support.js";

/** No token refills during a test. */
const windowMs = 20 * 86_400_000;
const KEYS = ["ada", `${"ü/".repeat(600)}1`, `${"ü/".repeat(600)}2`, "two\nlines"];
const SKIPS = [{}, { skipFailedRequests: true }, { skipSuccessfulRequests: true }];

let node: ClawdNode;
let admin: OpenClawClient;
let client: OpenClawClient;

before(async () => {
  const secret = `ock_${randomBytes(8).toString("hex")}_${randomBytes(32).toString("base64url")}`;
  writeFileSync(".build/admin.key", secret, { mode: 0o600 });
  node = await ClawdNode.start("--admin-key-file=.build/admin.key");
  const withKey = (apiKey: string): OpenClawClient =>
    new OpenClawClient({ baseUrl: node.url, apiKey, timeoutMs: 20_000 });
  admin = withKey(secret);
  client = withKey((await admin.request<{ key: string }>("POST", "/v1/keys", { body: { role: "consumer" } })).key);
});
after(() => node.remove());

type Choose = <T>(values: readonly T[]) => T;
type Step = (choose: Choose) => Promise<unknown>;
let prefixes = 0;

/** `make` gets a new prefix for clawd, or none for the store of the library. */
async function compare(make: (prefix?: string) => Promise<Step>): Promise<void> {
  const play = async (step: Step): Promise<unknown[]> => {
    let seed = 7;
    const choose: Choose = (values) => {
      seed = (seed * 48_271) % 2_147_483_647;
      return values[seed % values.length] ?? assert.fail();
    };
    const results = [];
    for (let i = 0; i < 120; i++) results.push(await step(choose));
    return results;
  };
  assert.deepEqual(await play(await make(`parity${prefixes++}:`)), await play(await make()));
}

/** Express takes a hit back after it has answered. */
class AwaitedStore extends ClawdStore {
  static pending = Promise.resolve();
  override decrement(key: string): Promise<void> {
    AwaitedStore.pending = super.decrement(key);
    return AwaitedStore.pending;
  }
}

for (const options of SKIPS) {
  for (const [limit, algorithm] of [[3], [3, "sliding-window"], [3, "fixed-window"], [() => 3]] as const) {
    test(`express-rate-limit with a ${algorithm ?? typeof limit} and ${JSON.stringify(options)}`, (t) =>
      compare(async (prefix) => {
        const keyGenerator = (request: express.Request): string => String(request.query.key);
        const limiter = (own: object) =>
          rateLimit({
            windowMs,
            keyGenerator,
            ...options,
            ...own,
            ...(prefix && { store: new AwaitedStore(client, prefix, { algorithm }) }),
          });
        const limiters = { page: limiter({ limit: 6 }), login: limiter({ limit }) };
        const app = express().use("/page", limiters.page).use("/login", limiters.login);
        const server = await serve(
          app.use((request, response) => void response.sendStatus(Number(request.query.status))),
        );
        t.after(server.close);
        return async (choose) => {
          const [route, key] = [choose(["page", "login"] as const), choose(KEYS)];
          const query = new URLSearchParams({ key, status: choose(["200", "401"]) });
          const answer = await fetch(`${server.url}/${route}?${query}`);
          await answer.text();
          await AwaitedStore.pending;
          if (choose([...Array(15).keys()]) === 0) await limiters[route].resetKey(key);
          const hits = (await limiters[route].getKey(key))?.totalHits ?? 0;
          return [answer.status, answer.headers.get("x-ratelimit-remaining"), hits];
        };
      }));
  }

  test(`hono-rate-limiter with ${JSON.stringify(options)}`, () =>
    compare(async (prefix) => {
      const store = prefix && { store: new ClawdStore(client, prefix) };
      const app = new Hono();
      app.use(rateLimiter({ windowMs, limit: 9, keyGenerator: (c) => c.req.query("key") ?? "", ...options, ...store }));
      app.get("/", (c) => c.text("hello"));
      return async (choose) => {
        const answer = await app.request(`${choose(["/", "/missing"])}?key=${encodeURIComponent(choose(KEYS))}`);
        return [answer.status, answer.headers.get("ratelimit-remaining")];
      };
    }));
}

for (const options of [
  {},
  { ban: 1 },
  { max: 0 },
  { max: () => 2 },
  { continueExceeding: true },
  { exponentialBackoff: true },
]) {
  test(`@fastify/rate-limit with ${Object.entries(options)}`, () =>
    compare(async (prefix) => {
      const app = fastify();
      const keyGenerator = ({ url }: { url: string }): string => decodeURIComponent(url.split("?")[1] ?? "");
      const store = prefix && { store: fastifyStore(client, prefix) };
      await app.register(rateLimitPlugin, { max: 3, timeWindow: windowMs, keyGenerator, ...options, ...store });
      const manual = app.createRateLimit({ max: 1 });
      const routes = ["/page", "/login", "/reset"];
      for (const url of routes)
        app.get(url, url === "/page" ? {} : { config: { rateLimit: { max: 2 } } }, async () => "");
      for (const [url, how] of Object.entries({
        "/take": {},
        "/read": { increment: false },
        "/refund": { refund: true },
      })) {
        routes.push(url);
        app.get(url, { config: { rateLimit: false } }, async (request) => {
          const result = await manual(request, how);
          return result.isAllowed || [result.remaining, result.isExceeded];
        });
      }
      const prolongs = "continueExceeding" in options || "exponentialBackoff" in options;
      return async (choose) => {
        const { statusCode, headers, body } = await app.inject(`${choose(routes)}?${encodeURIComponent(choose(KEYS))}`);
        return [
          statusCode,
          headers["x-ratelimit-remaining"],
          statusCode === 200 && body,
          prolongs && headers["retry-after"],
        ];
      };
    }));
}

test("rate-limiter-flexible", () =>
  compare(async (prefix) => {
    const [points, duration] = [4, windowMs / 1000];
    const bucket = new TokenBucket(client, { capacity: points, intervalSeconds: duration });
    const limiter = prefix
      ? flexibleLimiter(RateLimiterCompatibleAbstract, bucket, prefix)
      : new RateLimiterMemory({ points, duration });
    const left = (result: LimiterResult): number => result.remainingPoints;
    return async (choose) => {
      const key = choose(KEYS);
      const used = (await limiter.get(key))?.consumedPoints ?? 0;
      const consume = () => limiter.consume(key).then(left, (denial) => `denied with ${left(denial)}`);
      const operation = choose<() => Promise<unknown>>([
        consume,
        consume,
        consume,
        () => limiter.penalty(key, choose([1, 3, 9])).then(left),
        // A bucket has neither credit nor a count of its denials.
        async () => used > 0 && used <= points && left(await limiter.reward(key)),
        async () => (await limiter.delete(key)) && used > 0,
        async () => (await limiter.set(key, choose([1, 4, 7]), duration)).consumedPoints,
        () => limiter.block(key, duration).then(left),
      ]);
      return [Math.min(used, points + 1), await operation()];
    };
  }));

test("a stored policy for the plain name applies to each limiter", async () => {
  await admin.policies.put("stored:ada", { capacity: 1, refillRate: 1, intervalSeconds: 86_400 });
  for (const limit of [50, 5]) {
    const store = new ClawdStore(client, "stored:");
    store.init({ windowMs, limit });
    assert.equal((await store.increment("ada")).totalHits, limit);
    assert.equal((await store.increment("ada")).totalHits, limit + 1);
    await store.resetKey("ada");
  }
});

test("an invalid key has the same name in all languages", async () => {
  assert.equal(await fitName("a\nb"), "a~7e18f737311b2dc3b2f269dd78396b03");
});
