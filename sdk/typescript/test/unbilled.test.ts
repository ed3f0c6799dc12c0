import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { meteredFetch } from "../src/fetch.js";
import { type ClientOptions, OpenClawClient, TokenBucket } from "../src/index.js";
import { ClawdNode, eventually } from "./support.js";

let node: ClawdNode;

before(async () => {
  node = await ClawdNode.start();
});
after(() => node.remove());

// The cache writes must be a part of the input, so a node refuses this usage.
const valid = { inputTokens: 100, outputTokens: 10, cachedInputTokens: 0, reasoningTokens: 0 };
const invalid = { ...valid, cacheWriteTokens: 100_000 };

async function withOneSlot(agent: string, options: ClientOptions = {}): Promise<TokenBucket> {
  const client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000, ...options });
  await client.policies.put(agent, { limits: [{ name: "parallel", unit: "concurrency", capacity: 1 }] });
  return new TokenBucket(client);
}

async function assertEndedWithoutABill({ client }: TokenBucket, agent: string): Promise<void> {
  await eventually(async () => (await client.agents.get(agent)).limits?.[0]?.remaining === 1, "a free slot");
  await client.close();
  assert.deepEqual((await client.usage.get(agent)).items, []);
  assert.equal(client.unbilled, 1);
}

test("a refused settlement throws, and can be corrected", async () => {
  const bucket = await withOneSlot("explicit");
  const reservation = await bucket.reserve("explicit", 1000);
  await assert.rejects(reservation.settle(invalid, { model: "m" }), /cache_write/);
  await assert.rejects(reservation.settle(), /cache_write/);
  assert.equal(bucket.client.unbilled, 1);
  await reservation.settle(valid, { model: "m" });
  assert.equal(bucket.client.unbilled, 0);
  assert.equal((await bucket.client.usage.get("explicit")).items.length, 1);
});

test("a refusal that nobody waits for is logged, and ends the reservation", async (t) => {
  const logged = t.mock.method(console, "error", () => {});
  const bucket = await withOneSlot("later");
  const reservation = await bucket.reserve("later", 1000);
  reservation.use(invalid, { model: "m" });
  await reservation.settleLater(110);
  await assertEndedWithoutABill(bucket, "later");
  assert.match(String(logged.mock.calls[0]?.arguments[0]), /"cache_write_tokens":100000/);
});

test("a settlement that is refused after an outage ends the reservation", async (t) => {
  t.mock.method(console, "error", () => {});
  let isDown = false;
  const bucket = await withOneSlot("queued", {
    fetch: async (url, init) => (isDown ? Response.json({}, { status: 503 }) : fetch(url, init)),
  });
  const reservation = await bucket.reserve("queued", 1000);
  isDown = true;
  assert.ok((await reservation.settle(invalid, { model: "m" })).pending);
  isDown = false;
  await assertEndedWithoutABill(bucket, "queued");
});

test("a refused event counts as unbilled", async (t) => {
  t.mock.method(console, "error", () => {});
  const bucket = await withOneSlot("event");
  bucket.bill("event", invalid, { model: "m" });
  await assertEndedWithoutABill(bucket, "event");
});

test("a node gets the usage of the provider, and nothing that the model has said", async () => {
  const sent: string[] = [];
  const background: Promise<unknown>[] = [];
  const client = new OpenClawClient({
    fetch: async (_, init) => {
      sent.push(String(init?.body));
      return Response.json({ allowed: true, id: "h", call: { money: "0" } });
    },
    waitUntil: (work) => void background.push(work),
  });
  const said = { usage: { input_tokens: 5, output_tokens: 7 }, output: [{ type: "message", content: "secret" }] };
  const send = meteredFetch(new TokenBucket(client), { agent: "a", fetch: async () => Response.json(said) });
  const body = JSON.stringify({ model: "m", tools: [{ type: "file_search" }] });
  await (await send("http://model/v1/responses", { method: "POST", body })).text();
  await Promise.all(background);
  const [hold, settlement] = sent.map((text) => JSON.parse(text));
  assert.ok(hold.call.unmetered);
  assert.deepEqual(settlement.provider_usage[0].usage, said.usage);
  assert.doesNotMatch(sent.join(), /secret/);
});
