import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import express from "express";
import { budgetsOf, daysOf, topUp } from "../src/budgets.js";
import { type MeteredFetchOptions, meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { limitRequests } from "../src/middleware.js";
import { ClawdNode, eventually, serve } from "./support.js";

let node: ClawdNode;
let client: OpenClawClient;

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000 });
  const limits = [
    { name: "premium", unit: "requests", capacity: 5, window: { unit: "month" }, models: ["big"] },
    { name: "user", unit: "requests", scope: "session", capacity: 100, refillRate: 1, intervalSeconds: 86_400 },
  ];
  await client.policies.put("team", { match: "org:*", limits });
});
after(async () => {
  await client.close();
  await node.remove();
});

async function chat(bucket: TokenBucket, options: MeteredFetchOptions): Promise<number> {
  const provider = async (): Promise<Response> => Response.json({ usage: { prompt_tokens: 1, completion_tokens: 1 } });
  const request = { method: "POST", body: '{"model":"big","user":"u2","messages":[]}' };
  const answer = await meteredFetch(bucket, { ...options, fetch: provider })(
    "http://model/v1/chat/completions",
    request,
  );
  await answer.text();
  return answer.status;
}

/** A service whose requests belong to the user u1. */
function service(own: OpenClawClient, agent: string): ReturnType<typeof serve> {
  const bucket = new TokenBucket(own);
  const app = express();
  app.use(limitRequests(bucket, { key: () => agent, session: () => "u1", reserve: true }));
  app.get("/", async (_, response) => void response.sendStatus(await chat(bucket, { agent, tag: "chat" })));
  app.get("/bill", (_, response) => {
    for (const model of ["a", "b"]) bucket.bill(agent, { inputTokens: 1 }, { model });
    response.end();
  });
  return serve(app);
}

async function served(url: string, calls: number): Promise<number> {
  let count = 0;
  for (let i = 0; i < calls; i++) count += Number((await fetch(url)).ok);
  return count;
}

async function billed(agent: string, groupBy: "session" | "tag"): Promise<string> {
  const { items } = await client.usage.get(agent, { groupBy });
  return items.map((item) => `${item[groupBy]}: ${item.inputTokens}`).join();
}

test("a handler meets the limits of its model and its user", async (t) => {
  const { url, close } = await service(client, "org:1");
  t.after(close);
  assert.equal(await served(url, 8), 5);
  await client.flush();
  assert.equal(await billed("org:1", "tag"), "chat: 5");
  await fetch(`${url}/bill`);
  await eventually(async () => (await billed("org:1", "session")) === "u1: 7", "the bill of the session");
});

test("labels can depend on the call, and an invalid tag takes nothing", async () => {
  const bucket = new TokenBucket(client);
  await chat(bucket, { agent: "org:2", session: ({ body }) => String(body.user) });
  await assert.rejects(chat(bucket, { agent: "org:2", session: "u2", tag: "é".repeat(33) }), RangeError);
  await client.flush();
  assert.equal(await billed("org:2", "session"), "u2: 1");
  assert.equal((await budgetsOf(client, "org:2"))[0]?.left, "4");
});

test("in an outage, only model calls count in the limit of a model", async (t) => {
  let isDown = false;
  const own = new OpenClawClient({
    baseUrl: node.url,
    timeoutMs: 60_000,
    fetch: (url, init) => (isDown ? Promise.reject(new Error("down")) : fetch(url, init)),
  });
  const { url, close } = await service(own, "org:3");
  t.after(close);
  assert.equal(await served(url, 1), 1);
  isDown = true;
  assert.equal(await served(`${url}/bill`, 4), 4);
  assert.equal(await served(url, 4), 2);
  isDown = false;
  await own.close();
});

test("a payment counts once", async () => {
  for (const isRepeated of [false, true]) {
    const { repeated, budget } = await topUp(client, "org:5", 20, { paymentId: "payment-1" });
    assert.deepEqual([repeated, budget.left], [isRepeated, "25"]);
  }
});

test("a period excludes its end", async () => {
  const period = { periodStart: "2026-01-16T15:00:00Z", periodEnd: "2026-02-16T15:00:00Z" };
  const { from, to } = await client.usage.get("org:6", daysOf(period, "Asia/Tokyo"));
  assert.deepEqual([from, to], ["2026-01-17", "2026-02-16"]);
  assert.throws(() => daysOf(period), /not midnight in UTC/);
  assert.throws(() => daysOf({}), /needs a periodStart/);
});
