import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { OpenClawClient, RateLimitError, TokenBucket } from "../src/index.js";
import { LocalBuckets } from "../src/local.js";
import { decisionOf } from "../src/wire.js";
import { ClawdNode, proxy, serve } from "./support.js";

const limit = { capacity: 100, refillRate: 1, intervalSeconds: 86_400 };
const options = { timeoutMs: 60_000, onUnavailable: "raise", maxRetries: 0 } as const;
/** A client with a function of the program sends each call alone, and through that function. */
const ways = [{}, { fetch: (...call: Parameters<typeof fetch>) => fetch(...call) }];
let node: ClawdNode;

before(async () => {
  node = await ClawdNode.start();
});
after(() => node.remove());

const outcomeOf = (client: OpenClawClient, agent: string, tokens: number): Promise<unknown> =>
  new TokenBucket(client, limit).tryConsume(agent, tokens).then(
    ({ allowed, remaining, source }) => ({ allowed, remaining, source }),
    (error: Error) => error.constructor.name,
  );

for (const { name, limits, later_limits: later = limits, steps, unknown_calls_per_minute: unknownCalls } of JSON.parse(
  readFileSync("../fallback.json", "utf8"),
)) {
  test(`fallback: ${name}`, () => {
    const local = new LocalBuckets(0.5, 100, unknownCalls);
    for (const stated of [limits, later]) {
      const listed = decisionOf("a", 1, { allowed: true, limits: stated }).limits ?? [];
      for (const agent of "ab") local.observe(agent, { limits: listed, at: 0 });
    }
    for (const step of steps) {
      const now = step.second * 1000;
      const need = { requests: 1, concurrency: 1, isPaid: step.paid };
      const needsNode = local.needsNode(step.agent, undefined, need);
      assert.equal(needsNode, step.needs_node ?? false, JSON.stringify(step));
      let passes = 0;
      while (passes < 100 && local.take(step.agent, undefined, step.tokens, now, need).allowed) {
        passes++;
        if (step.ends) local.give(step.agent, undefined, 0, now, { concurrency: 1 });
      }
      assert.equal(passes, step.passes, JSON.stringify(step));
    }
  });
}

test("a call above the whole limit is a denial", async () => {
  const client = new OpenClawClient({ ...options, baseUrl: node.url });
  await assert.rejects(new TokenBucket(client, limit).reserve("large", 101), RateLimitError);
  await client.close();
});

test("shared calls have the outcomes of single calls, also beside bad ones", async (t) => {
  let batches = 0;
  const front = await proxy(node.url, ({ url }) => {
    batches += Number(url === "/v1/consume");
    return true;
  });
  t.after(front.close);
  const results = ways.map(async (way, index) => {
    const client = new OpenClawClient({ ...options, ...way, baseUrl: front.url });
    await outcomeOf(client, "first", 1); // Calls are shared once a real server has answered.
    const outcomes = [];
    for (const odd of ["\u00e9", "e\u0301", "a b/c?d#e%", "x".repeat(2000), "a\r\nb", "\u00e9"]) {
      const calls = [1, 7, 40, 101].map((tokens) => outcomeOf(client, `${index}:${tokens}`, tokens));
      outcomes.push(await Promise.all([...calls, outcomeOf(client, `${index}:${odd}`, 45)]));
    }
    await client.close();
    return outcomes;
  });
  const [shared, alone] = await Promise.all(results);
  assert.deepEqual(shared, alone);
  assert.equal(batches, 6);
});

test("a program that calls one at a time does not wait for company, until its calls overlap", async (t) => {
  const paths: string[] = [];
  let isLost = false;
  const front = await proxy(node.url, ({ url }) => {
    paths.push(url === "/v1/consume" ? "shared" : "alone");
    return !isLost;
  });
  t.after(front.close);
  const client = new OpenClawClient({ ...options, baseUrl: front.url });
  const requestsOf = async (calls: number): Promise<string[]> => {
    paths.length = 0;
    await Promise.all(Array.from({ length: calls }, () => outcomeOf(client, "sequence", 1)));
    return paths.sort();
  };
  /** Whether the last of many calls in a row is on its way before the turn of the event loop has ended. */
  const isSentAtOnce = async (): Promise<boolean> => {
    for (let call = 0; call < 10; call++) await requestsOf(1);
    const outcome = outcomeOf(client, "sequence", 1);
    const isSent = client.http.inProgress === 1;
    await outcome;
    return isSent;
  };

  assert.ok(await isSentAtOnce());
  assert.deepEqual(await requestsOf(5), ["alone", "shared"]);
  for (let round = 0; round < 12; round++) assert.deepEqual(await requestsOf(2), ["shared"]);
  assert.deepEqual(await outcomeOf(client, "sequence", 1), { allowed: true, remaining: 59, source: "node" });

  // The client must not go on counting a failed request as in progress.
  isLost = true;
  assert.equal(await outcomeOf(client, "sequence", 1), "APIConnectionError");
  isLost = false;
  await client.http.execute({ method: "GET", path: "/readyz" });
  assert.ok(await isSentAtOnce());
  await client.close();
});

test("a lost answer counts its calls once", async (t) => {
  const front = await proxy(node.url, () => false);
  t.after(front.close);
  const direct = new OpenClawClient({ ...options, baseUrl: node.url });
  for (const [index, way] of ways.entries()) {
    const client = new OpenClawClient({ ...options, ...way, baseUrl: front.url });
    const outcomes = await Promise.all([1, 2].map((tokens) => outcomeOf(client, `lost${index}`, tokens)));
    assert.deepEqual(outcomes, ["APIConnectionError", "APIConnectionError"]);
    assert.deepEqual(await outcomeOf(direct, `lost${index}`, 1), { allowed: true, remaining: 96, source: "node" });
    await client.close();
  }
  await direct.close();
});

test("a silent node gives the same error on each way", async (t) => {
  const silent = await serve((request) => request.resume());
  t.after(silent.close);
  const results = ways.map(async (way) => {
    const client = new OpenClawClient({ ...options, ...way, baseUrl: silent.url, timeoutMs: 50 });
    const outcomes = await Promise.all([1, 2].map((tokens) => outcomeOf(client, "a", tokens)));
    await client.close();
    return outcomes;
  });
  const [shared, alone] = await Promise.all(results);
  assert.deepEqual(shared, alone);
  assert.match(String(shared), /Error,.*Error/);
});
