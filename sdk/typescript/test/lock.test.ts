import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { ConfigurationError, OpenClawClient, RateLimitError } from "../src/index.js";
import { LockLostError, lock } from "../src/lock.js";
import { ClawdNode, eventually } from "./support.js";

test("a lock has one holder, renews its hold, and reports its loss", async (t) => {
  const node = await ClawdNode.start();
  const client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 20_000 });
  t.after(() => Promise.all([client.close(), node.remove()]));
  const take = (): Promise<string> => lock(client, "a", async () => "done", { waitMs: 0 });
  const hold = async (): Promise<{ id: string; expiresAt: string } | undefined> =>
    (await client.request<{ holds: [] }>("GET", "/v1/agents/lock:a/reservations")).holds.at(0);
  await assert.rejects(take(), ConfigurationError);
  const limits = [{ name: "one", unit: "concurrency", capacity: 1, mode: "strict" }];
  await client.request("PUT", "/v1/policies/locks", { body: { match: "lock:*", limits } });

  let holders = 0;
  const alone = async (): Promise<void> => {
    assert.equal(++holders, 1);
    await hold();
    holders--;
  };
  await Promise.all([1, 2, 3].map(() => lock(client, "a", alone)));

  const cancelled = async (signal: AbortSignal): Promise<void> => {
    await assert.rejects(take(), RateLimitError);
    const first = await hold();
    await eventually(async () => (await hold())?.expiresAt !== first?.expiresAt, "a renewal");
    await Promise.all([once(signal, "abort"), client.request("DELETE", `/v1/reservations/${first?.id}`)]);
  };
  await assert.rejects(lock(client, "a", cancelled, { ttlSeconds: 10 }), LockLostError);
  assert.equal(await take(), "done");
  const cutOff = (signal: AbortSignal): Promise<unknown> => Promise.all([once(signal, "abort"), node.stop()]);
  await assert.rejects(lock(client, "a", cutOff, { ttlSeconds: 3 }), LockLostError);
});
