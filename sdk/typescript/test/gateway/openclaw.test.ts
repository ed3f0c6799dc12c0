// The configurations of docs/guide/openclaw.md in a real gateway. A gateway needs a minute to start and answer, so one
// gateway has both the sidecar and the plugin. Each keeps its own count, which must be that of the provider.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { OpenClawClient } from "../../src/index.js";
import { binary, ClawdNode, eventually, freePort } from "../support.js";
import { fromGuide, Gateway } from "./gateway.js";
import { CALL_TOKENS, type Call, Provider } from "./provider.js";

const gateway = new Gateway();
let provider: Provider;
let node: ClawdNode;
let client: OpenClawClient;

const clawd = (...args: string[]): void => void execFileSync(binary, [...args, "--addr", node.url]);

before(async () => {
  provider = await Provider.start();
  const sidecar = `127.0.0.1:${await freePort()}`;
  const upstreams = ["anthropic", "openai"].map((name) => `--sidecar-model=${name}=${provider.url}`);
  node = await ClawdNode.start(`--sidecar-addr=${sidecar}`, ...upstreams);
  client = new OpenClawClient({ baseUrl: node.url, timeoutMs: 30_000 });
  for (const [, args = ""] of fromGuide("--sidecar-addr").matchAll(/^clawd (policy .*)$/gm)) clawd(...args.split(" "));

  const { plugins } = JSON.parse(
    fromGuide("clawd-budget").replace("/PATH/TO/clawd/sdk/typescript", process.env.SDK_CLONE ?? resolve(".")),
  );
  // Listing built-in providers must not lift their limit. The other plugins of OpenClaw only slow its start down.
  Object.assign(plugins.entries["clawd-budget"].config, { url: node.url, providers: ["anthropic", "openai"] });
  plugins.allow = ["clawd-budget", "anthropic", "openai", "memory-core"];
  await gateway.configure({ ...JSON.parse(fromGuide("openai-work").replaceAll("127.0.0.1:8088", sidecar)), plugins });
  await gateway.start();
});
after(async () => {
  await gateway.remove();
  await Promise.all([provider?.close(), node?.remove()]);
});

type Agent = "main" | "work";
const AGENTS = ["main", "work"] as const;
const callsOf = (agent: Agent): Call[] =>
  provider.calls.filter(({ path }) => path.endsWith(agent === "main" ? "/messages" : "/responses"));
const tokensOf = (agent: Agent): number => callsOf(agent).length * CALL_TOKENS;

/** The plugin and the sidecar have each counted and billed what the provider has counted. */
async function countsAgree(t: TestContext): Promise<void> {
  const billed = async (name: string): Promise<number> => {
    const { items } = await client.usage.get(name);
    return items.reduce((sum, item) => sum + Number(item.inputTokens ?? 0) + Number(item.outputTokens ?? 0), 0);
  };
  const charged = async (name: string): Promise<number> => {
    const { consumed, refunded } = await client.agents.get(name);
    return consumed - Number(refunded);
  };
  let got: number[] = [];
  let wanted: number[] = [];
  await eventually(async () => {
    const sidecar = (await billed("main")) + (await billed("work"));
    got = [await charged("openclaw:main"), await charged("openclaw:work"), await billed("openclaw:main"), sidecar];
    wanted = [tokensOf("main"), tokensOf("work"), tokensOf("main"), provider.tokens()];
    return String(got) === String(wanted);
  }).catch(() => assert.deepEqual(got, wanted));
  t.diagnostic(`${provider.calls.length} calls with ${provider.tokens()} tokens`);
}

test("the plugin says at the start what it cannot count", () => {
  assert.match(gateway.log, /clawd-budget: embeddings, .* are not counted/);
  assert.doesNotMatch(gateway.log, /cannot meter/);
});

test("messages, recaps and compactions count for their agent", async (t) => {
  for (const agent of AGENTS) assert.match(await gateway.say(agent, "hi"), /Hello/);
  await gateway.until("the recaps", () => AGENTS.every((agent) => callsOf(agent).some(({ turn }) => !turn)));
  assert.match(await gateway.compact("main"), /"compacted": true/);
  await countsAgree(t);
});

test("the sidecar counts embeddings for their agent", async (t) => {
  const workspace = join(gateway.home, ".openclaw/workspace-work");
  mkdirSync(workspace, { recursive: true });
  writeFileSync(join(workspace, "MEMORY.md"), "The user likes tea.\n");
  const output = await gateway.command("memory", "index", "--agent", "work");
  assert.ok(provider.tokens(({ path }) => path.endsWith("/embeddings")) > 0, output);
  assert.match(JSON.stringify(await client.usage.get("work")), /text-embedding/);
  await countsAgree(t);
});

test("after a restart of the node, the plugin ends a loop and tells the user why", async (t) => {
  await node.stop();
  await node.start();
  provider.loops = true;
  // A stored policy has a bucket of its own, which is full whatever the agent has used under the plugin's setting.
  const [capacity, before] = [120_000, tokensOf("main")];
  await client.policies.put("openclaw:main", { capacity, refillRate: 1, intervalSeconds: 60 });
  assert.match(await gateway.say("main", "go on"), /main has used up its budget; more is available/);
  // The last turn needs room for its estimate, and a recap may use more than its estimate.
  const used = tokensOf("main") - before;
  assert.ok(Math.abs(used - capacity) <= CALL_TOKENS, `${used} of ${capacity} tokens`);
  await countsAgree(t);
});

test("a denied compaction keeps the conversation", async (t) => {
  clawd("agents", "stop", "openclaw:main", "--reason", "it loops");
  // The node may have admitted a recap before the stop. Its hold makes the counts differ until the provider has answered.
  await countsAgree(t);
  const calls = callsOf("main").length;
  const output = await gateway.compact("main");
  assert.match(gateway.log, /clawd-budget: main is stopped: it loops/);
  assert.doesNotMatch(output, /"compacted": true/);
  assert.equal(callsOf("main").length, calls);
});

test("the sidecar ends a loop within the budget and tells the user why", async (t) => {
  provider.loops = true;
  const spent = async (): Promise<number> => Number((await client.usage.get("work")).total);
  const budget = Math.ceil((await spent()) * 10 + 4) / 10;
  clawd("policy", "set", "work", "--limit", `money=${budget},window=day,mode=strict`);
  const before = tokensOf("work");
  const output = await gateway.command("agent", "--agent", "work", "--message", "go on");
  assert.match(output, /work has used up its budget: .*when its daily limit resets/);
  assert.ok(tokensOf("work") > before && (await spent()) <= budget);
  await countsAgree(t);
});
