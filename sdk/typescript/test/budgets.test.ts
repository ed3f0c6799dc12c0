import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket, usageOf } from "../src/index.js";
import { MockModel } from "./model.js";
import { ClawdNode, eventually } from "./support.js";

let node: ClawdNode;
let model: MockModel;
let client: OpenClawClient;
let bucket: TokenBucket;

before(async () => {
  [node, model] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000 });
  bucket = new TokenBucket(client);
  const slow = { capacity: 1000, refillRate: 1, intervalSeconds: 86_400 };
  const limits = ["input", "cached", "output"].map((name) => ({ name, unit: `${name}_tokens`, ...slow }));
  await client.policies.put("classes", { match: "*", limits });
});
after(async () => {
  await model?.close();
  await node?.remove();
});

const used = async (agent: string): Promise<string | undefined> =>
  (await client.agents.get(agent)).limits?.map(({ remaining }) => 1000 - Math.floor(Number(remaining))).join();

test("calls state their token classes", async () => {
  const classes = { inputTokens: 30, cachedInputTokens: 20, outputTokens: 5 };
  assert.equal((await bucket.acquire("a", 0, { classes })).tokens, 35);
  const hold = await bucket.reserve("a", 0, { classes: { inputTokens: 100, outputTokens: 900 } });
  assert.equal((await bucket.tryConsume("a", 0, { classes: { outputTokens: 96 } })).binding, "classes/output");
  await hold.settle(35, { classes });
  assert.equal(await used("a"), "60,40,10");
  await bucket.refund("a", 35, classes);
  assert.equal(await used("a"), "30,20,5");
});

test("metered calls count their token classes", async () => {
  const send = meteredFetch(bucket, { agent: "b" });
  for (const stream of [false, true]) {
    await (await send(`${model.url}/v1/chat/completions`, { method: "POST", body: JSON.stringify({ stream }) })).text();
  }
  await eventually(async () => (await used("b")) === "200,0,40", "the settlement");
});

test("warnings have the state of their limit", async () => {
  await client.policies.put("c", { capacity: 100, window: { unit: "month" }, warnAt: [0.5] });
  await bucket.consume("c", 60);
  await eventually(async () => !(await client.agents.warnings().next()).done, "the warning");
  for await (const { agent, limit } of client.agents.warnings()) {
    assert.deepEqual([agent, limit.remaining, limit.warned, limit.wouldAllow], ["c", 40, 0.5, true]);
  }
});

test("statements group by tag and session", async () => {
  await client.request("PUT", "/v1/usage/closing", { body: { days: 2, details: true } });
  await client.prices.put("m", { currency: "USD", inputPerMillion: "1" });
  await client.prices.put("m#cache-write", { currency: "USD", inputPerMillion: "3" });
  await client.prices.put("m#image", { currency: "USD", perRequest: "0.04" });
  const hold = await bucket.reserve("d", 1, { session: "s" });
  await hold.settle(usageOf({ usage: { input_tokens: 200, cache_creation_input_tokens: 100 } }), {
    model: "m",
    tag: "chat",
  });
  await client.usage.record({ agent: "e", model: "m", images: 2, tag: "art" });
  const from = new Date(Date.now() - 86_400_000).toISOString().slice(0, 10);
  const { zone, items } = await client.usage.get(undefined, { from, groupBy: "tag", zone: "Asia/Tokyo" });
  assert.deepEqual(
    [zone, ...items.filter(({ tag }) => tag).map(({ tag, amount }) => `${tag} ${amount}`)],
    ["Asia/Tokyo", "art 0.08", "chat 0.0005"],
  );
  assert.equal((await client.usage.get("d", { from, groupBy: "session" })).items[0]?.session, "s");
});
