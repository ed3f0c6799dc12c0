import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createGateway, generateText, wrapLanguageModel } from "ai";
import OpenAI from "openai";
import { rateLimitMiddleware } from "../src/ai.js";
import { meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { currentLabels, metered, sidecarFetch } from "../src/sidecar.js";
import { MockModel } from "./model.js";
import { ClawdNode, eventually } from "./support.js";

const SIDECAR = "http://127.0.0.1:8088";
const ask = { model: "gpt-4o", messages: [{ role: "user" as const, content: "Hello" }] };
let node: ClawdNode;
let model: MockModel;
let client: OpenClawClient;

before(async () => {
  [node, model] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  client = new OpenClawClient({ baseUrl: node.url });
  const money = { name: "money", unit: "money", capacity: "5", window: { unit: "day" } };
  await client.policies.put("users", { match: "user:*", limits: [money] });
});
after(async () => {
  await client?.close();
  await model?.close();
  await node?.remove();
});

/** Answers with the request as a server would read it. */
async function echo(input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
  const request = new Request(input, init);
  const headers = [...request.headers].filter(([name]) => name.startsWith("x-"));
  const decoded = headers.map(([name, value]) => [name, Buffer.from(value, "latin1").toString()]);
  return Response.json({ url: request.url, body: await request.text(), ...Object.fromEntries(decoded) });
}

test("blocks nest, and parallel blocks keep their own labels", async () => {
  const work = (agent: string): Promise<unknown> =>
    metered({ agent, session: "run" }, async () => {
      await new Promise(setImmediate);
      return metered({ tag: "research", session: undefined }, currentLabels);
    });
  assert.deepEqual(await Promise.all([work("ada"), work("bob")]), [
    { agent: "ada", session: "run", tag: "research" },
    { agent: "bob", session: "run", tag: "research" },
  ]);
  assert.deepEqual(currentLabels(), {});
});

test("a label that cannot arrive unchanged is refused", () => {
  for (const agent of ["", "ada ", "a\r\nb"])
    assert.throws(() => metered({ agent }, () => {}), /the agent .* must not/);
});

test("sidecarFetch sends a provider's requests to the sidecar, with the labels", async () => {
  const send = sidecarFetch(`${SIDECAR}/`, { fetch: echo });
  const init = { method: "POST", body: "{}", headers: { "x-clawd-tag": "own" } };
  const labels = { body: "{}", "x-clawd-agent": "user:李", "x-clawd-tag": "own" };
  const targets = {
    "https://api.openai.com/v1/responses": "/openai/v1/responses",
    "https://api.anthropic.com/v1/messages": "/anthropic/v1/messages",
    "https://generativelanguage.googleapis.com/v1beta/models/m:x?alt=sse": "/gemini/v1beta/models/m:x?alt=sse",
    [`${SIDECAR}/groq/openai/v1/responses`]: "/groq/openai/v1/responses",
  };
  await metered({ agent: "user:李", tag: "block" }, async () => {
    for (const [asked, path] of Object.entries(targets)) {
      for (const answer of [await send(asked, init), await send(new Request(asked, init))]) {
        assert.deepEqual(await answer.json(), { url: SIDECAR + path, ...labels });
      }
    }
  });
});

test("sidecarFetch refuses a call that would bypass the sidecar", async () => {
  model.calls = 0;
  const openai = new OpenAI({ apiKey: "k", baseURL: `${model.url}/v1`, fetch: sidecarFetch(SIDECAR) });
  await assert.rejects(openai.chat.completions.create(ask), /would bypass the sidecar: set the base URL/);
  assert.equal(model.calls, 0);
  assert.throws(() => sidecarFetch("localhost:8088"), /must look like http/);
});

async function billedWith(agent: string, session: string, tag: string): Promise<void> {
  const isBilled = async (): Promise<boolean> => {
    const bySession = await client.usage.get(agent, { groupBy: "session" });
    const byTag = await client.usage.get(agent, { groupBy: "tag" });
    return bySession.items[0]?.session === session && byTag.items[0]?.tag === tag;
  };
  await eventually(isBilled, `the bill of ${agent}`);
}

test("meteredFetch follows the block, unless its options say otherwise", async () => {
  const call = (options = {}): Promise<unknown> => {
    const fetch = meteredFetch(new TokenBucket(client), options);
    return new OpenAI({ apiKey: "k", baseURL: `${model.url}/v1`, fetch, maxRetries: 0 }).chat.completions.create(ask);
  };
  await assert.rejects(call(), (error: Error) => /no agent: use metered/.test(String(error.cause)));
  await metered({ agent: "user:block", session: "run", tag: "block" }, async () => {
    await call();
    await call({ agent: "user:own", session: "own", tag: "own" });
  });
  await billedWith("user:block", "run", "block");
  await billedWith("user:own", "own", "own");
});

test("the middleware for the AI SDK follows the block, and prices a model of Vercel's gateway", async () => {
  const usage = { inputTokens: { total: 4000, noCache: 4000 }, outputTokens: { total: 500, text: 500 } };
  const answer = { content: [{ type: "text", text: "Hi" }], finishReason: { unified: "stop" }, warnings: [], usage };
  const gateway = createGateway({ apiKey: "k", fetch: async () => Response.json(answer) });
  const middleware = rateLimitMiddleware(new TokenBucket(client));
  await client.prices.put("gateway/own/model", { currency: "USD", inputPerMillion: "1", outputPerMillion: "2" });
  // Only Vercel's list has the first model, only Anthropic's has the second, and the third has the operator's price.
  const totals = { "alibaba/qwen-3-14b": "0.00044", "anthropic/claude-sonnet-4.6": "0.0195", "own/model": "0.005" };
  for (const [name, total] of Object.entries(totals)) {
    const agent = `user:${name.replace("/", "-")}`;
    const wrapped = wrapLanguageModel({ model: gateway(name), middleware });
    await metered({ agent, session: "run", tag: "chat" }, () => generateText({ model: wrapped, prompt: "Hello" }));
    await billedWith(agent, "run", "chat");
    assert.equal((await client.usage.get(agent)).total, total);
  }
});
