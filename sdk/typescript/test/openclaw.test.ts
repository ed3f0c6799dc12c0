// The decisions of the plugin, with a stand-in for OpenClaw. gateway/openclaw.test.ts runs it in a real gateway.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import Anthropic from "@anthropic-ai/sdk";
import OpenAI from "openai";
import { OpenClawClient } from "../src/index.js";
import type { PluginApi, RunContext } from "../src/openclaw/api.js";
import { Budgets } from "../src/openclaw/budgets.js";
import { Calls } from "../src/openclaw/calls.js";
import { finishedMessage } from "../src/openclaw/replies.js";
import { Runs } from "../src/openclaw/runs.js";
import plugin from "../src/openclaw.js";
import { MockModel, USAGE } from "./model.js";
import { ClawdNode, eventually, serve } from "./support.js";

let node: ClawdNode;
let model: MockModel;
let client: OpenClawClient;
before(async () => {
  [node, model] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  client = new OpenClawClient({ baseUrl: node.url });
});
after(() => Promise.all([node.remove(), model.close()]));

const warnings: string[] = [];

function apiOf(config: PluginApi["pluginConfig"]) {
  const hooks = new Map<string, Parameters<PluginApi["on"]>[1]>();
  const providers: Parameters<PluginApi["registerProvider"]>[0][] = [];
  const api: PluginApi = {
    pluginConfig: { url: node.url, capacity: 1000, runTokens: 400, intervalSeconds: "10d", ...config },
    logger: { warn: (text) => warnings.push(text) },
    on: (name, hook) => hooks.set(name, hook),
    registerProvider: (provider) => providers.push(provider),
  };
  return { api, hooks, providers };
}

function load(config: PluginApi["pluginConfig"]) {
  const { api, hooks, providers } = apiOf(config);
  plugin.register(api);
  const emit = async (hook: string, event: object, context: RunContext) => hooks.get(hook)?.(event as never, context);
  /** Start a run, and return the message if it is blocked. */
  const run = async (agentId: string, context: RunContext = {}): Promise<string | undefined> =>
    ((await emit("before_agent_run", {}, { agentId, ...context })) as { message: string } | undefined)?.message;
  return { run, emit, providers };
}

/** The `fetch` that the plugin gives to OpenClaw's transports. */
function transportOf(config: PluginApi["pluginConfig"]) {
  const { api } = apiOf(config);
  const budgets = new Budgets(api);
  const runs = new Runs();
  const calls = new Calls(budgets, runs, api);
  const metered: typeof fetch = (input, init) => calls.fetch({ api: "", provider: "p", id: "m" }, fetch, input, init);
  const options = { apiKey: "k", fetch: metered, maxRetries: 0 };
  const openai = new OpenAI({ ...options, baseURL: `${model.url}/v1` });
  return { budgets, runs, openai, anthropic: new Anthropic({ ...options, baseURL: model.url }) };
}

async function isCharged(agent: string, tokens: number): Promise<void> {
  const charged = async (): Promise<number> => {
    const { consumed, refunded } = await client.agents.get(`openclaw:${agent}`);
    return consumed - Number(refunded);
  };
  await eventually(async () => (await charged().catch(() => -1)) === tokens, `a charge of ${tokens} tokens`);
}

const messages = [{ role: "user", content: "hi" } as const];

test("a blocked run says why", async () => {
  const { run } = load({});
  assert.deepEqual([await run("a"), await run("a")], [undefined, undefined]);
  assert.equal(await run("a"), "a has used up its budget; more is available in 48 h.");
  await client.request("POST", "/v1/agents/openclaw:b/stop", { body: { reason: "it loops" } });
  assert.equal(await run("b"), "b is stopped: it loops");
  await client.policies.put("openclaw:c", { capacity: 10, refillRate: 1, intervalSeconds: 1 });
  assert.equal(await run("c"), "c needs 400 tokens, more than its whole budget.");
});

test("the plugin says at the start what it cannot count", () => {
  load({});
  assert.match(warnings[0] ?? "", /cannot meter the requests of this OpenClaw/);
  assert.match(warnings[1] ?? "", /embeddings.*not counted.*no limit until you set .*allowConversationAccess/);
});

test("a run whose calls are not metered is charged when it ends", async () => {
  const { run, emit } = load({ providers: ["anthropic"] });
  const usage = { input: 100, cacheRead: 30, output: 20 };
  for (const [agentId, asks, report, tokens] of [
    ["listed", true, { model: "m", usage }, 150],
    ["unasked", false, { model: "m", usage }, 150],
    ["silent", true, { assistantTexts: ["Hello"] }, 400],
    ["failed", true, { assistantTexts: [] }, 0],
  ] as const) {
    const context = { agentId, runId: agentId, modelProviderId: "anthropic" };
    if (asks) assert.equal(await run(agentId, context), undefined);
    await emit("llm_output", report, context);
    await isCharged(agentId, tokens);
  }
});

test("a metered call counts once, for the agent of its run", async () => {
  const { budgets, runs, openai } = transportOf({});
  const context = { runId: "r", sessionKey: "agent:traced:main", modelProviderId: "p", modelId: "m" };
  assert.equal(await runs.start(budgets, context), undefined);
  runs.callStarted({ ...context, trace: { spanId: "span" } });
  await openai.chat.completions.create({ model: "m", messages }, { headers: { traceparent: "00-trace-span-01" } });
  await runs.report(budgets, context, { model: "m", usage: { input: 100, output: 20 } });
  await budgets.drain();
  await isCharged("traced", USAGE);
});

test("a denied turn is an answer in each API, and a denied summary is an error", async () => {
  await client.request("POST", "/v1/agents/openclaw:main/stop", { body: { reason: "it loops" } });
  const { openai, anthropic } = transportOf({});
  const reason = "main is stopped: it loops";
  const calls = model.calls;
  const request = { model: "m", messages };
  const chat = openai.chat.completions.stream({ ...request, tools: [{ type: "function", function: { name: "t" } }] });
  assert.equal(await chat.finalContent(), reason);
  const tool = { type: "function", name: "t", parameters: {}, strict: false } as const;
  const response = await openai.responses.stream({ model: "m", input: "hi", tools: [tool] }).finalResponse();
  assert.ok(JSON.stringify(response.output).includes(reason));
  const tools = [{ name: "t", input_schema: { type: "object" } } as const];
  assert.equal(await anthropic.messages.stream({ ...request, max_tokens: 9, tools }).finalText(), reason);
  await assert.rejects(anthropic.messages.stream({ ...request, max_tokens: 9 }).finalText(), { status: 429 });
  assert.equal(model.calls, calls);
});

test("a rejected key or a wrong setting denies, whatever onUnavailable says", async () => {
  const rejecting = await serve((_, response) => void response.writeHead(401).end());
  const calls = model.calls;
  for (const [url, reason] of [
    [rejecting.url, /clawd rejects the API key/],
    ["localhost:8080", /Correct the settings/],
  ] as const) {
    const config = { url, onUnavailable: "allow" } as const;
    assert.match((await load(config).run("k")) ?? "", reason);
    await assert.rejects(transportOf(config).openai.chat.completions.create({ model: "m", messages }), reason);
  }
  assert.equal(model.calls, calls);
  await rejecting.close();
});

test("a call of a listed provider costs nothing if it cannot start, and its estimate if it has no usage", async () => {
  const [provider] = load({ providers: ["own"] }).providers;
  const own = { api: "", provider: "own", id: "m" };
  const failing = provider?.wrapStreamFn({ agentId: "d", streamFn: () => assert.fail("no API key") });
  await assert.rejects(async () => failing?.(own, { messages: [] }), /no API key/);
  await eventually(async () => (await client.agents.get("openclaw:d")).refunded === 512, "the cancellation");
  const silent = provider?.wrapStreamFn({ agentId: "f", streamFn: () => finishedMessage(own, "Hello") });
  await silent?.(own, { messages: [] });
  await eventually(
    async () => Number((await client.usage.get("openclaw:f")).items[0]?.outputTokens) === 512,
    "the bill",
  );
});

test("onUnavailable decides about runs", async () => {
  await node.stop();
  assert.equal(await load({ onUnavailable: "deny" }).run("e"), "The budget of e cannot be checked.");
  const [allow, local] = [load({ onUnavailable: "allow" }), load({})];
  assert.deepEqual(
    [await allow.run("e"), await allow.run("e"), await local.run("e")],
    [undefined, undefined, undefined],
  );
  assert.match((await local.run("e")) ?? "", /has used what it may use while clawd is unavailable/);
});
