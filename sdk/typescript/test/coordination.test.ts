// The lock in the store, and watches, while nodes fail and answers are lost.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { type KVLock, LockBusyError, LockLostError, OpenClawClient } from "../src/kv.js";
import { ClawdNode, eventually, proxy, serve, threeNodes } from "./support.js";

const FAILOVER = 10_000;
const nothing = (): void => {};

test("holders take turns with rising tokens, and learn of a loss", async (t) => {
  const node = await ClawdNode.start();
  t.after(() => node.remove());
  const { kv } = new OpenClawClient({ baseUrl: node.url, timeoutMs: 20_000 });
  let last = 0n;
  const alone = async (lock: KVLock): Promise<KVLock> => {
    assert.ok(lock.token > last);
    last = lock.token;
    await assert.rejects(kv.lock("a", nothing, { waitMs: 0 }), LockBusyError);
    assert.equal(last, lock.token);
    return lock;
  };
  const ended = await Promise.all([1, 2, 3, 4].map(() => kv.lock("a", alone, { waitMs: Infinity })));
  for (const lock of ended) assert.throws(lock.check, LockLostError);

  await assert.rejects(
    kv.lock("a", () => kv.put("a", "successor")),
    /overwritten/,
  );
  await assert.rejects(kv.lock("a", nothing), /never expires/);
  const blocking = ({ check }: KVLock): void => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1700);
    assert.throws(check, LockLostError);
  };
  await assert.rejects(kv.lock("b", blocking, { ttlSeconds: 2 }), LockLostError);
  for (const [end, cause] of [
    [() => kv.delete("b"), /deleted/],
    [() => node.stop(), /not renewed/],
  ] as const) {
    const work = ({ signal }: KVLock): Promise<unknown> => Promise.all([once(signal, "abort"), end()]);
    await assert.rejects(kv.lock("b", work, { ttlSeconds: 3 }), cause);
  }
});

test("a lock survives lost answers", async (t) => {
  const node = await ClawdNode.start();
  let writes = 0;
  let onWrite = nothing;
  const lossy = await proxy(node.url, ({ method }) => {
    if (method === "GET") return true;
    onWrite();
    writes++;
    return writes % 2 === 0 && method !== "DELETE";
  });
  t.after(() => Promise.all([lossy.close(), node.remove()]));
  const unlucky = new OpenClawClient({ baseUrl: lossy.url }).kv;
  const { kv } = new OpenClawClient({ baseUrl: node.url });
  const work = async (): Promise<void> => {
    await eventually(() => writes >= 6, "two renewals");
    await assert.rejects(kv.lock("a", nothing, { waitMs: 0 }), LockBusyError);
  };
  await unlucky.lock("a", work, { ttlSeconds: 5, waitMs: 0 });

  const caller = new AbortController();
  writes = 0;
  onWrite = () => caller.abort();
  await assert.rejects(unlucky.lock("a", nothing, { waitMs: 0, signal: caller.signal }), { name: "AbortError" });
  await kv.lock("a", nothing, { waitMs: 0 });
});

test("an attempt that is cancelled during its write does no work, and leaves no lock", async (t) => {
  const node = await ClawdNode.start();
  const caller = new AbortController();
  const network = await proxy(node.url, ({ method }) => {
    if (method === "PUT") caller.abort();
    return true;
  });
  t.after(() => Promise.all([network.close(), node.remove()]));
  const { kv } = new OpenClawClient({ baseUrl: network.url });
  const work = (): never => assert.fail("the work has begun");
  await assert.rejects(kv.lock("a", work, { signal: caller.signal }), { name: "AbortError" });
  await kv.lock("a", nothing, { waitMs: 0 });
});

for (const failure of ["SIGKILL", "SIGSTOP"] as const) {
  test(`locks and watches outlive a node that gets ${failure}`, async (t) => {
    const nodes = await threeNodes();
    t.after(() => Promise.all(nodes.map((node) => node.remove())));
    const storeOf = (urls = nodes.map(({ url }) => url)) => new OpenClawClient({ baseUrl: urls }).kv;
    const taker = storeOf();
    const takeAll = (): Promise<unknown> =>
      Promise.all([..."123456789"].map((name) => taker.lock(`free/${name}`, nothing, { waitMs: 0 })));
    const changes = storeOf().watch({ prefix: "orders/" });
    const halt = async (): Promise<void> => {
      await storeOf([nodes[1]?.url ?? ""]).put("orders/1", "halt");
      for await (const { event } of changes) if (event === "put") return;
    };
    const lead = async (): Promise<void> => {
      await takeAll();
      assert.equal((await changes.next()).value?.event, "open");
      nodes[0]?.signal(failure);
      const failed = performance.now();
      const lifetime = delay(13_000); // Only a renewal keeps a lock for so long.
      await Promise.all([takeAll(), halt()]);
      assert.ok(performance.now() - failed < FAILOVER);
      await lifetime;
    };
    await storeOf().lock("leader", lead, { ttlSeconds: 15 });
  });
}

/** Tells its state every second, and sends one event after some seconds. */
function fakeNode(name: string, state: string, seconds: number): ReturnType<typeof serve> {
  return serve(async ({ method }, response) => {
    response.writeHead(200, { "content-type": "text/event-stream", "clawd-heartbeat": state });
    if (method === "HEAD") return void response.end();
    response.write("event: open\ndata: {}\n\n");
    for (let second = 0; second < seconds; second++) {
      await delay(1000);
      response.write(`: ${state}\n\n`);
    }
    response.write(`event: delete\ndata: {"key":"${name}"}\n\n`);
  });
}

test("a watch moves only to a better node", async (t) => {
  const watch = async (states: string[]): Promise<string[]> => {
    const fakes = await Promise.all(states.map((state, i) => fakeNode("abc"[i] ?? "", state, i ? 0 : 6)));
    t.after(() => Promise.all(fakes.map((fake) => fake.close())));
    const seen = [];
    for await (const change of new OpenClawClient({ baseUrl: fakes.map(({ url }) => url) }).kv.watch()) {
      seen.push(change.event === "delete" ? change.key : change.event);
      if (change.event === "delete") break;
    }
    return seen;
  };
  const cases = [
    ["stale", "stale", "current"],
    ["stale", "stale", "stale"],
    ["current", "current", "current"],
  ];
  assert.deepEqual(await Promise.all(cases.map(watch)), [
    ["open", "open", "c"],
    ["open", "a"],
    ["open", "a"],
  ]);
});
