import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { build } from "esbuild";
import { Miniflare } from "miniflare";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { MockModel } from "./model.js";
import { ClawdNode, eventually, proxy } from "./support.js";

let node: ClawdNode;
let model: MockModel;
let counting: Awaited<ReturnType<typeof proxy>>;
let requests = 0;
let reachable = true;
let worker: Miniflare;

before(async () => {
  [node, model] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  counting = await proxy(node.url, () => {
    requests++;
    return reachable;
  });
  const bundle = await build({
    entryPoints: ["examples/cloudflare/worker.ts"],
    bundle: true,
    write: false,
    format: "esm",
    external: ["cloudflare:workers"],
  });
  worker = new Miniflare({
    cf: false, // or miniflare downloads sample data
    modules: true,
    script: bundle.outputFiles[0]?.text ?? "",
    compatibilityDate: "2026-04-01",
    bindings: { CLAWD_URL: counting.url, MODEL_URL: model.url },
    durableObjects: { BUDGET: "SharedBudget" },
  });
  await worker.ready;
});
after(async () => {
  await worker?.dispose();
  await counting?.close();
  await model?.close();
  await node?.remove();
});

test("under steady load, 95 % of a Worker's decisions need no request to a node", async () => {
  const decisions = 600;
  requests = 0;
  let granted = 0;
  for (let i = 0; i < decisions / 20; i++) {
    const calls = Array.from({ length: 20 }, () =>
      worker.dispatchFetch("http://worker/consume", { headers: { "x-agent": "a" } }),
    );
    for (const { status } of await Promise.all(calls)) granted += status === 204 ? 1 : 0;
  }
  assert.equal(granted, decisions);
  assert.ok(requests <= decisions * 0.05, `${requests} requests`);
});

test("a Worker settles a stream that its caller leaves", async () => {
  model.chunks = 500;
  const body = JSON.stringify({ model: "gpt-4o", stream: true, messages: [{ role: "user", content: "Hello" }] });
  // Whether the runtime cancels a body depends on the moment of the disconnection.
  for (let i = 0; i < 15; i++) {
    const response = await worker.dispatchFetch("http://worker/v1/chat/completions", {
      method: "POST",
      body,
      headers: { "x-agent": "b" },
    });
    const reader = response.body?.getReader();
    await reader?.read();
    await reader?.cancel();
  }
  const client = new OpenClawClient({ baseUrl: node.url });
  const bucket = new TokenBucket(client, { capacity: 100_000, refillRate: 100_000, intervalSeconds: 3600 });
  const holds = (): Promise<{ holds: unknown[] }> => client.request("GET", "/v1/agents/b/reservations");
  await eventually(async () => (await holds()).holds.length === 0, "the settlement");
  assert.ok((await bucket.tryConsume("b")).remaining > 100_000 - 15 * 500);
  await client.close();
});

const consume = async (agent: string): Promise<boolean> =>
  (await worker.dispatchFetch("http://worker/consume", { headers: { "x-agent": agent } })).status === 204;

test("a Worker does not exceed the limit", async () => {
  const client = new OpenClawClient({ baseUrl: node.url });
  await client.policies.put("small", { capacity: 62, refillRate: 1, intervalSeconds: 1e6 });
  const granted = await Promise.all(Array.from({ length: 80 }, () => consume("small")));
  assert.equal(granted.filter(Boolean).length, 62);
});

test("without a node, a Worker grants nothing that it has not leased", async () => {
  reachable = false;
  const calls = model.calls;
  const { status } = await worker.dispatchFetch("http://worker/v1/chat/completions", { method: "POST", body: "{}" });
  assert.deepEqual([status, model.calls, await consume("new")], [429, calls, false]);
});
