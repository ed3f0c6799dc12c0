import assert from "node:assert/strict";
import { test } from "node:test";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { type ClawdNode, eventually, threeNodes } from "./support.js";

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
