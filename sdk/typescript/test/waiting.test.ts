import assert from "node:assert/strict";
import { test } from "node:test";
import { meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { ClawdNode, eventually, threeNodes } from "./support.js";

async function waitingCalls({ url }: ClawdNode): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return Number(/^clawd_limiter_waiting_calls (\d+)/m.exec(metrics)?.[1]);
}

test("a waiting call leaves a paused node, and costs once", async (t) => {
  const nodes = await threeNodes();
  t.after(() => Promise.all(nodes.map((node) => node.remove())));
  const [first, second] = nodes as [ClawdNode, ClawdNode];
  const admin = new OpenClawClient({ baseUrl: second.url, timeoutMs: 60_000 });
  const atFirst = new OpenClawClient({ baseUrl: first.url, timeoutMs: 60_000 });
  const client = new OpenClawClient({ baseUrl: nodes.map(({ url }) => url) });
  await admin.policies.put("slot", { match: "a", limits: [{ name: "parallel", unit: "concurrency", capacity: 1 }] });
  const running = await new TokenBucket(admin).reserve("a", 5);
  const open = (): Promise<{ holds: unknown[] }> => atFirst.request("GET", "/v1/agents/a/reservations");
  await eventually(async () => (await open()).holds.length === 1);
  const waiting = new TokenBucket(client).reserve("a", 7, { waitMs: 100_000 });
  const longWait = performance.now() + 1500; // The first request waits for only a second.
  await eventually(async () => performance.now() > longWait && (await waitingCalls(first)) === 1);
  first.signal("SIGSTOP");
  await eventually(async () => (await waitingCalls(second)) === 1, "the move");
  await running.settle();
  const reservation = await waiting;
  assert.equal(reservation.decision.source, "node");
  await reservation.settle();
  first.signal("SIGCONT");
  await eventually(async () => {
    const { consumed, refunded } = await atFirst.agents.get("a");
    return (await waitingCalls(first)) === 0 && consumed - Number(refunded) === 5 + 7;
  });
  await Promise.all([admin, atFirst, client].map((one) => one.close()));
});

/** Make a model call at a node that denies it for open calls. The result has the `wait_ms` of each request. */
async function waitsAfter(denial: object): Promise<number[]> {
  const waits: number[] = [];
  const node: typeof fetch = async (url, init) => {
    assert.equal(new Headers(init?.headers).get("clawd-patience"), "0");
    waits.push(Number(new URL(String(url)).searchParams.get("wait_ms")));
    return Response.json({ allowed: false, cause: "holds", ...denial }, { status: 429 });
  };
  const client = new OpenClawClient({ baseUrl: "http://node", fetch: node, clock: () => 0 });
  const call = meteredFetch(new TokenBucket(client), { agent: "a" });
  const { status } = await call("http://model/v1/responses", { method: "POST", body: '{"model":"m"}' });
  assert.equal(status, 429);
  return waits;
}

test("a model call waits once in the line of its node, for at most 50 seconds", async () => {
  assert.deepEqual(await waitsAfter({ wait_ms: 20_000 }), [0, 20_000]);
  assert.deepEqual(await waitsAfter({ wait_ms: 90_000 }), [0, 50_000]);
  assert.deepEqual(await waitsAfter({ limits: [{ mode: "strict" }] }), [0, 50_000]); // a node of 0.11.0
  assert.deepEqual(await waitsAfter({}), [0]);
});

test("a model call leaves the line with its program", async (t) => {
  const node = await ClawdNode.start();
  t.after(() => node.remove());
  const client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000 });
  const bucket = new TokenBucket(client);
  await client.policies.put("tight", {
    match: "a",
    limits: [{ name: "daily", capacity: 1000, window: { unit: "day" }, mode: "strict" }],
  });
  await bucket.reserve("a", 990);
  const program = new AbortController();
  const init = { method: "POST", body: '{"model":"m","max_output_tokens":9}', signal: program.signal };
  const call = meteredFetch(bucket, { agent: "a", fetch: () => assert.fail() })("http://model/v1/responses", init);
  await eventually(async () => (await waitingCalls(node)) === 1);
  program.abort();
  await assert.rejects(call, { name: "AbortError" });
  await eventually(async () => (await waitingCalls(node)) === 0);
  assert.equal(client.degraded, false);
  await client.close();
});

for (const [outputTokens, least, most] of [
  [100, 50, 50],
  [12_000, 5, 8],
] as const) {
  test(`fifty parallel calls of ${outputTokens} tokens wait for each other under a tight budget`, async (t) => {
    const node = await ClawdNode.start();
    t.after(() => node.remove());
    const client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000 });
    await client.prices.put("m", { currency: "USD", inputPerMillion: "0", outputPerMillion: "10" });
    const day = { name: "day", unit: "money", capacity: "0.5", window: { unit: "day" } };
    await client.policies.put("tight", { match: "a", limits: [day] });
    let started = 0;
    let answer = (): void => {};
    const answered = new Promise<void>((resolve) => {
      answer = resolve;
    });
    const provider = async (): Promise<Response> => {
      started++;
      await answered;
      return Response.json({ model: "m", usage: { input_tokens: 1, output_tokens: outputTokens } });
    };
    const send = meteredFetch(new TokenBucket(client), { agent: "a", fetch: provider });
    const init = { method: "POST", body: '{"model":"m","max_output_tokens":12000}' };
    const calls = Array.from({ length: 50 }, async () => (await send("http://model/v1/responses", init)).json());
    await eventually(async () => started + (await waitingCalls(node)) === 50);
    assert.equal(started, 5);
    answer();
    const denials = (await Promise.all(calls)).flatMap(({ error }) => error?.clawd.cause ?? []);
    assert.ok(started >= least && started <= most, `${started} calls have run`);
    assert.deepEqual(denials, Array(50 - started).fill("budget"));
    await client.close();
  });
}
