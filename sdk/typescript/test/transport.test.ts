// The dispatcher and shared requests do for a call what `fetch` does. scripts/test.sh runs this on several Node.js.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { RequestListener } from "node:http";
import { after, before, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { dispatcherOfFetch, isUnobserved } from "../src/dispatch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { bodyOf, ClawdNode, serve } from "./support.js";

const limit = { capacity: 100, refillRate: 1, intervalSeconds: 86_400 };
const options = { timeoutMs: 60_000, onUnavailable: "raise", maxRetries: 0 } as const;
const ways = [{}, { fetch: (...call: Parameters<typeof fetch>) => fetch(...call) }];
const BODY = '{"allowed":true,"limit":9,"remaining":8}';
const JSON_TYPE = { "content-type": "application/json" };
let node: ClawdNode;
let bucket: TokenBucket;

before(async () => {
  node = await ClawdNode.start();
  bucket = new TokenBucket(new OpenClawClient({ ...options, baseUrl: node.url }), limit);
  await bucket.consume("first");
});
after(() => node.remove());

test("this Node.js takes the shorter way, until fetch is replaced", async (t) => {
  assert.ok(isUnobserved(dispatcherOfFetch()));
  const original = fetch;
  const replaced = t.mock.method(globalThis, "fetch", original);
  await Promise.all([bucket.consume("a"), bucket.consume("b")]);
  assert.equal(replaced.mock.callCount(), 2);
});

const answers: Record<string, [RequestListener, unknown]> = {
  chunks: [(_, to) => to.writeHead(200, JSON_TYPE).write(BODY.slice(0, 9), () => to.end(BODY.slice(9))), 8],
  "early hints": [
    (_, to) => to.writeEarlyHints({ link: "</a>; rel=preload" }, () => to.writeHead(200, JSON_TYPE).end(BODY)),
    8,
  ],
  "a byte-order mark": [(_, to) => to.writeHead(200, JSON_TYPE).end(`\ufeff${BODY}`), 8],
  "a repeated field": [(_, to) => to.setHeader("content-type", ["text/plain", "application/json"]).end(BODY), 8],
  "compression, unless it is refused": [
    ({ headers }, to) => {
      if (headers["accept-encoding"] === "identity") to.writeHead(200, JSON_TYPE).end(BODY);
      else to.writeHead(200, { ...JSON_TYPE, "content-encoding": "gzip" }).end(gzipSync(BODY));
    },
    8,
  ],
  "a redirect": [(_, to) => to.writeHead(307, { location: "/b" }).end(), "APIStatusError"],
  "a huge head": [(_, to) => to.writeHead(200, { a: "a".repeat(300_000) }).end(), "APIConnectionError"],
  "a cut body": [(_, to) => to.writeHead(200, JSON_TYPE).write(BODY, () => to.destroy()), "APIConnectionError"],
};

for (const [name, [answer, expected]] of Object.entries(answers)) {
  test(`an answer with ${name}`, async (t) => {
    const server = await serve(answer);
    t.after(server.close);
    for (const way of ways) {
      const client = new OpenClawClient({ ...options, ...way, baseUrl: server.url });
      const outcome = await new TokenBucket(client).tryConsume("a").then(
        ({ remaining }) => remaining,
        (error) => error.constructor.name,
      );
      assert.equal(outcome, expected);
      await client.close();
    }
  });
}

test("a pause of the process is no failure of the node", async () => {
  const buckets = ways.map(
    (way) => new TokenBucket(new OpenClawClient({ ...options, ...way, baseUrl: node.url, timeoutMs: 3000 }), limit),
  );
  const calls = [];
  for (let turn = 0; turn < 5; turn++) {
    calls.push(...buckets.flatMap((one) => [one.consume("paused"), one.consume("paused")]));
    await nextTurn();
  }
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3100);
  await Promise.all(calls);
  assert.equal((await bucket.tryConsume("paused")).remaining, 100 - calls.length - 1);
});

/** Reserve and settle, and describe all that a program can see of it. */
async function meter(through: TokenBucket, agent: string, tokens: number): Promise<unknown[]> {
  const seen: unknown[] = [];
  for (let round = 0; round < 3; round++) {
    try {
      const held = await through.reserve(agent, tokens);
      seen.push(held.decision.remaining, held.decision.timing?.window, await held.settle(tokens - 1));
    } catch (error) {
      seen.push(Object(error).constructor.name, Object(error).decision?.remaining);
    }
  }
  return [...seen, (await bucket.tryConsume(agent)).remaining];
}

const fates = ["answered", "unknown to an older node", "given up by a gateway", "lost"] as const;
for (const fate of fates) {
  test(`reservations and settlements have their own outcomes if their shared request is ${fate}`, async (t) => {
    let batches = 0;
    const server = await serve(async (request, response) => {
      const isStruck = request.url === "/v1/hold-batch" && ++batches === 1;
      if (isStruck && fate === "unknown to an older node") return void response.writeHead(404).end();
      const key = request.headers["idempotency-key"];
      const headers = { ...JSON_TYPE, ...(key && { "idempotency-key": String(key) }) };
      const answer = await fetch(node.url + request.url, { method: "POST", headers, body: await bodyOf(request) });
      const text = await answer.text();
      if (isStruck && fate === "lost") return void request.socket.destroy();
      const status = isStruck && fate === "given up by a gateway" ? 504 : answer.status;
      response.writeHead(status, Object.fromEntries(answer.headers)).end(text);
    });
    t.after(server.close);
    const client = new OpenClawClient({ ...options, maxRetries: 2, baseUrl: server.url });
    const proxied = new TokenBucket(client, limit);
    const sizes = [2, 40, 101, 2, 40, 60];
    const alone: unknown[] = [];
    for (const [i, tokens] of sizes.entries()) alone.push(await meter(bucket, `alone ${fate} ${i}`, tokens));
    const shared = await Promise.all(sizes.map((tokens, i) => meter(proxied, `é/"${fate}" ${i}`, tokens)));
    assert.deepEqual(shared, alone);
    assert.ok(batches > 0, "no calls have shared a request");

    // Calls that were repeated alone may never meet again in one turn. These begin together.
    const earlier = batches;
    await Promise.all(sizes.map((_, i) => meter(proxied, `later ${fate} ${i}`, 2)));
    const isPaused = fate === "unknown to an older node";
    assert.ok(isPaused ? batches === 1 : batches > earlier, `${batches} shared requests, after ${earlier}`);
    await client.close();
  });
}

test("a tracer sees each call in the context of its caller", async (t) => {
  const context = new AsyncLocalStorage<number>();
  const seen: unknown[] = [];
  const trace = (): void => void seen.push(context.getStore());
  subscribe("undici:request:create", trace);
  t.after(() => unsubscribe("undici:request:create", trace));
  await Promise.all([1, 2, 3].map((caller) => context.run(caller, () => bucket.consume("traced"))));
  assert.deepEqual(seen, [1, 2, 3]);
});

// undici 8 needs Node.js 22.
for (const name of process.version.startsWith("v20.") ? ["undici6"] : ["undici6", "undici8"]) {
  test(`a MockAgent of ${name} gets the calls that it gets from fetch`, async () => {
    const { MockAgent, setGlobalDispatcher } = await import(name);
    const mock = new MockAgent();
    mock.disableNetConnect();
    setGlobalDispatcher(mock);
    const route = { method: "POST", path: /^\/v1\/agents\/.*\/consume$/ };
    mock.get(node.url).intercept(route).reply(200, BODY, { headers: JSON_TYPE }).persist();
    const limits = ways.map(async (way) => {
      const mocked = new TokenBucket(new OpenClawClient({ ...options, ...way, baseUrl: node.url }), limit);
      await mocked.consume("a");
      return Promise.all(["a", "b"].map(async (agent) => (await mocked.tryConsume(agent)).limit));
    });
    const [shorter, fetched] = await Promise.all(limits);
    assert.deepEqual(shorter, fetched);
  });
}
