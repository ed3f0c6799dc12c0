import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type ClientOptions, OpenClawClient, TokenBucket } from "../src/index.js";
import { ClawdNode, eventually } from "./support.js";

let node: ClawdNode;
let direct: OpenClawClient;

before(async () => {
  node = await ClawdNode.start();
  direct = new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000 });
  const limits = [{ name: "credit", capacity: 1000, prepaid: true }];
  await direct.request("PUT", "/v1/policies/credit", { body: { match: "*", limits, on_expiry: "cancel" } });
});
after(async () => {
  await direct.close();
  await node.remove();
});

const clientWith = (options: ClientOptions): OpenClawClient =>
  new OpenClawClient({ baseUrl: node.url, timeoutMs: 60_000, onUnavailable: "raise", maxRetries: 0, ...options });

const isReturned = async (agent: string): Promise<boolean> =>
  (await direct.request<{ refunded: number }>("GET", `/v1/agents/${agent}`)).refunded === 900;

const isFirstAttempt = (url: unknown, init?: RequestInit): boolean =>
  String(url).endsWith("/reservations") && !new Headers(init?.headers).has("clawd-replay-only");

test("a reservation whose answer is lost is cancelled", async () => {
  const client = clientWith({
    fetch: async (url, init) => {
      const response = await fetch(url, init);
      if (isFirstAttempt(url, init)) throw new Error("the answer is lost");
      return response;
    },
  });
  await assert.rejects(new TokenBucket(client).reserve("lost", 900), /the answer is lost/);
  await eventually(() => isReturned("lost"));
  await client.close();
});

test("a reservation that a node opens after the first search is cancelled, too", async () => {
  let arrive: (() => Promise<Response>) | undefined;
  const client = clientWith({
    fetch: async (url, init) => {
      if (isFirstAttempt(url, init)) {
        arrive = () => fetch(url, { ...init, signal: null });
        throw new Error("the node is paused");
      }
      const response = await fetch(url, init);
      if (response.status === 404) await arrive?.();
      return response;
    },
  });
  await assert.rejects(new TokenBucket(client).reserve("late", 900), /paused/);
  await eventually(() => isReturned("late"));
  await client.close();
});

test("a reservation that cancels on expiry is renewed while its call runs", async (t) => {
  const renewals: unknown[] = [];
  const client = clientWith({
    fetch: (url, init) => {
      if (String(url).endsWith("/settle")) renewals.push(JSON.parse(String(init?.body)));
      return fetch(url, init);
    },
  });
  const timers = t.mock.method(globalThis, "setTimeout");
  const reservation = await new TokenBucket(client).reserve("long", 900);
  const renewal = timers.mock.calls.findLast(({ arguments: [, ms] }) => ms === 60_000);
  await renewal?.arguments[0]?.();
  assert.deepEqual(renewals, [{ tokens: 0, final: false, ttl_seconds: 300 }]);
  await reservation.cancel();
  await client.close();
});
