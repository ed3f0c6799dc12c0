import assert from "node:assert/strict";
import { test } from "node:test";
import { OpenClawClient } from "../src/index.js";
import { report } from "../src/pools.js";
import { ClawdNode } from "./support.js";

test("a node reads each member of a report", async (t) => {
  const node = await ClawdNode.start();
  t.after(() => node.remove());
  const client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000 });
  const calls = { requests: 9, errors: 3, rateLimited: 2, latencyMsSum: 450, windowSeconds: 1 };
  await assert.rejects(report(client, "api", calls), { status: 404 });
  await client.request("PUT", "/v1/pools/api", { body: { capacityPerSecond: 10 } });
  await report(client, "api", calls);
  for (const name of Object.keys(calls)) {
    await assert.rejects(report(client, "api", { ...calls, [name]: -1 }), /must be between/, name);
  }
});
