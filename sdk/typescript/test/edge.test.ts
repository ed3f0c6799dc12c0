import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { LeasedBucket } from "../src/edge.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { ClawdNode } from "./support.js";

let node: ClawdNode;
before(async () => {
  node = await ClawdNode.start();
});
after(() => node.remove());

test("steady load is decided from memory, and never beyond the limit", async () => {
  let requests = 0;
  const counting: typeof fetch = (input, init) => {
    requests++;
    return fetch(input, init);
  };
  const client = new OpenClawClient({ baseUrl: node.url, fetch: counting });
  const bucket = new TokenBucket(client, { capacity: 10_000, refillRate: 1, intervalSeconds: 1e6 });
  const leased = new LeasedBucket(bucket, { tokens: 400 });
  let granted = 0;
  const decisions = 12_000;
  for (let i = 0; i < decisions / 10; i++) {
    granted += (await Promise.all(Array.from({ length: 10 }, () => leased.consume("a")))).filter(Boolean).length;
  }
  assert.ok(granted <= 10_000, `${granted} tokens were granted`);
  assert.ok(granted >= 9_700, `only ${granted} tokens were granted`);
  assert.ok(requests <= decisions * 0.05, `${requests} requests for ${decisions} decisions`);
  await leased.settle();
  await client.close();
});

test("a process that dies has not granted more than its lease", async () => {
  const client = new OpenClawClient({ baseUrl: node.url });
  const bucket = new TokenBucket(client, { capacity: 1000, refillRate: 1, intervalSeconds: 1e6 });
  const [lost, other] = [
    new LeasedBucket(bucket, { tokens: 600, renewAt: 0 }),
    new LeasedBucket(bucket, { tokens: 600 }),
  ];
  assert.ok(await lost.consume("b", 500)); // and is never settled
  let granted = 500;
  while (await other.consume("b", 10)) granted += 10;
  assert.ok(granted <= 1000, `${granted} tokens were granted`);
  await client.close();
});

test("a lease that is larger than the limit becomes smaller", async () => {
  const client = new OpenClawClient({ baseUrl: node.url });
  const leased = new LeasedBucket(new TokenBucket(client, { capacity: 100, intervalSeconds: "7d" }), { tokens: 1000 });
  assert.ok(await leased.consume("c"));
  assert.equal(await leased.consume("d", 101), false);
  await client.close();
});
