// The decisions of the plugin. gateway/openclaw.test.ts runs it in a real gateway.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { OpenClawClient } from "../src/index.js";
import plugin from "../src/openclaw.js";
import { ClawdNode, eventually } from "./support.js";

type Api = Parameters<typeof plugin.register>[0];

let node: ClawdNode;
let client: OpenClawClient;
before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url });
});
after(() => node.remove());

function load(config: Api["pluginConfig"]) {
  const hooks = new Map<string, Parameters<Api["on"]>[1]>();
  const providers: Parameters<Api["registerProvider"]>[0][] = [];
  plugin.register({
    pluginConfig: { url: node.url, capacity: 1000, runTokens: 400, intervalSeconds: "10d", ...config },
    logger: { warn: assert.fail },
    on: (name, hook) => hooks.set(name, hook),
    registerProvider: (provider) => providers.push(provider),
  });
  /** Start a run, and return the message if it is blocked. */
  const run = async (agentId: string): Promise<string | undefined> =>
    ((await hooks.get("before_agent_run")?.({} as never, { agentId })) as { message: string } | undefined)?.message;
  return { run, providers };
}

test("a blocked run says why", async () => {
  const { run } = load({});
  assert.deepEqual([await run("a"), await run("a")], [undefined, undefined]);
  assert.equal(await run("a"), "a has used up its budget; more is available in 48 h.");
  await client.request("POST", "/v1/agents/openclaw:b/stop", { body: { reason: "it loops" } });
  assert.equal(await run("b"), "b is stopped: it loops");
  await client.policies.put("openclaw:c", { capacity: 10, refillRate: 1, intervalSeconds: 1 });
  assert.equal(await run("c"), "c needs 400 tokens, more than its whole budget.");
});

test("a model call that cannot start costs nothing", async () => {
  const [provider] = load({ providers: ["own"] }).providers;
  const call = provider?.wrapStreamFn({ agentId: "d", streamFn: () => assert.fail("no API key") });
  await assert.rejects(async () => call?.({ api: "", provider: "own", id: "m" }, { messages: [] }), /no API key/);
  await eventually(async () => (await client.agents.get("openclaw:d")).refunded === 512, "the cancellation");
});

test("onUnavailable decides about runs", async () => {
  await node.stop();
  assert.equal(await load({ onUnavailable: "deny" }).run("e"), "The budget of e cannot be checked.");
  const [allow, local] = [load({ onUnavailable: "allow" }), load({})];
  assert.deepEqual(
    [await allow.run("e"), await allow.run("e"), await local.run("e")],
    [undefined, undefined, undefined],
  );
  assert.match((await local.run("e")) ?? "", /has used up its budget/);
});
