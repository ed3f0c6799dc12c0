import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import express, { type Request } from "express";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { limitRequests } from "../src/middleware.js";
import { requestSession } from "../src/requestsession.js";
import { ClawdNode, serve } from "./support.js";

let node: ClawdNode;
let client: OpenClawClient;

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000, onUnavailable: "raise" });
});
after(async () => {
  await client.close();
  await node.remove();
});

for (const reserve of [false, true]) {
  test(`each session has its limit, with reserve ${reserve}`, async (t) => {
    const limit = { name: "user", scope: "session", capacity: 1, refillRate: 1, intervalSeconds: 86_400 };
    await client.policies.put("team", { match: "team:*", limits: [limit] });
    const app = express();
    const session = (request: Request): string => request.path.slice(1);
    app.use(limitRequests(new TokenBucket(client), { key: () => `team:${reserve}`, session, reserve }));
    app.use((_, response) => void setImmediate(() => response.send(requestSession.current?.())));
    const server = await serve(app);
    t.after(server.close);
    const answers = [];
    for (const user of ["u1", "u1", "u2", "x".repeat(65)]) {
      const response = await fetch(`${server.url}/${user}`);
      answers.push(response.ok ? (await response.text()).slice(0, 8) : response.status);
    }
    assert.deepEqual(answers, ["u1", 429, "u2", "9537c5fd"]);
  });
}
