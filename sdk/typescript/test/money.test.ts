import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createOpenAI } from "@ai-sdk/openai";
import { generateText, wrapLanguageModel } from "ai";
import OpenAI from "openai";
import { rateLimitMiddleware } from "../src/ai.js";
import { meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { ClawdNode, eventually } from "./support.js";

let node: ClawdNode;
let client: OpenClawClient;
let bucket: TokenBucket;
let calls = 0;

/** A provider whose calls cost a dollar. */
async function provider(): Promise<Response> {
  calls++;
  const choices = [{ index: 0, finish_reason: "stop", message: { role: "assistant", content: "Hi" } }];
  return Response.json({ model: "dear", choices, usage: { prompt_tokens: 10, completion_tokens: 10_000 } });
}

before(async () => {
  node = await ClawdNode.start();
  client = new OpenClawClient({ baseUrl: node.url });
  bucket = new TokenBucket(client);
  await client.prices.put("dear", { currency: "USD", inputPerMillion: "0", outputPerMillion: "100" });
  const spend = { name: "spend", unit: "money", capacity: "5", window: { unit: "month" }, mode: "strict" };
  await client.policies.put("capped", { match: "*", limits: [spend] });
});
after(async () => {
  await client.close();
  await node.remove();
});

const integrations: Record<string, (agent: string, model: string) => Promise<unknown>> = {
  meteredFetch: (agent, model) => {
    const openai = new OpenAI({
      apiKey: "k",
      baseURL: "http://model/v1",
      fetch: meteredFetch(bucket, { agent, fetch: provider }),
    });
    return openai.chat.completions.create({ model, messages: [{ role: "user", content: "Hi" }], max_tokens: 10_000 });
  },
  middleware: (agent, name) => {
    const plain = createOpenAI({ apiKey: "k", baseURL: "http://model/v1", fetch: provider }).chat(name);
    const model = wrapLanguageModel({ model: plain, middleware: rateLimitMiddleware(bucket, { agent }) });
    return generateText({ model, prompt: "Hi", maxOutputTokens: 10_000 });
  },
};

for (const [agent, call] of Object.entries(integrations)) {
  test(`parallel calls through ${agent} stay within a limit of money, and are billed`, async () => {
    calls = 0;
    await assert.rejects(call(agent, "unknown"), /no price/);
    const results = await Promise.allSettled(Array.from({ length: 12 }, () => call(agent, "dear")));
    assert.equal(calls, 5);
    for (const result of results) if (result.status === "rejected") assert.match(result.reason.message, /of \$5\.00/);
    await eventually(async () => (await client.usage.get(agent)).total === "5", "a bill of 5 dollars");
  });

  test(`${agent} sends no call with a model that an allow list lacks`, async () => {
    const listed = `listed-${agent}`;
    await client.policies.put(listed, { capacity: 1_000_000, window: { unit: "month" }, allowedModels: ["dear"] });
    calls = 0;
    await assert.rejects(call(listed, "other"), /allows only dear/);
    assert.equal(calls, 0);
    await call(listed, "dear");
    assert.equal(calls, 1);
  });
}
