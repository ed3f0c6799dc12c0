import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createOpenAI } from "@ai-sdk/openai";
import { generateText, streamText, wrapLanguageModel } from "ai";
import { rateLimitMiddleware } from "../src/ai.js";
import { OpenClawClient, RateLimitError, TokenBucket } from "../src/index.js";
import { MockModel, USAGE } from "./model.js";
import { ClawdNode, eventually, serve, settled } from "./support.js";

let node: ClawdNode;
let mock: MockModel;
let client: OpenClawClient;
let bucket: TokenBucket;

before(async () => {
  [node, mock] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  client = new OpenClawClient({ baseUrl: node.url });
  bucket = new TokenBucket(client, { capacity: 10_000, refillRate: 1, intervalSeconds: 1e6 });
});
after(async () => {
  await client.close();
  await mock.close();
  await node.remove();
});

const limited = (agent: string) =>
  wrapLanguageModel({
    model: createOpenAI({ apiKey: "k", baseURL: `${mock.url}/v1` }).chat("gpt-4o"),
    middleware: rateLimitMiddleware(bucket, { agent }),
  });

async function charged(agent: string, tokens: number): Promise<void> {
  await settled(client, agent);
  await eventually(() => bucket.consume(agent, 10_000 - tokens), `a charge of ${tokens} tokens`);
  assert.equal(await bucket.consume(agent), false);
}

test("generated and streamed text costs what the model reports", async () => {
  assert.equal((await generateText({ model: limited("a"), prompt: "Hello" })).text, "Hello");
  await charged("a", USAGE);
  const { textStream } = streamText({ model: limited("b"), prompt: "Hello" });
  let text = "";
  for await (const part of textStream) text += part;
  assert.equal(text.length, 32);
  await charged("b", USAGE);
});

test("an aborted stream is settled", async () => {
  mock.chunks = 1000;
  const abort = new AbortController();
  const { fullStream } = streamText({ model: limited("c"), prompt: "Hello", abortSignal: abort.signal });
  for await (const part of fullStream) if (part.type === "text-delta") abort.abort();
  await eventually(async () => (await bucket.tryConsume("c", 1)).remaining > 9500, "the settlement");
  mock.chunks = 4;
});

test("a denial is not retried", async () => {
  await bucket.consume("d", 10_000);
  mock.calls = 0;
  let attempts = 0;
  const model = wrapLanguageModel({
    model: limited("d"),
    middleware: {
      wrapGenerate: ({ doGenerate }) => {
        attempts++;
        return doGenerate();
      },
    },
  });
  await assert.rejects(generateText({ model, prompt: "Hello" }), RateLimitError);
  assert.equal(mock.calls, 0);
  assert.equal(attempts, 1);
});

test("a denied stream has its error before its first step", async () => {
  const respond = async (maxOutputTokens: number): Promise<Response> => {
    const result = streamText({ model: limited("peeks"), prompt: "Hello", maxOutputTokens, onError: () => {} });
    for await (const part of result.fullStream) {
      if (part.type === "error") throw part.error;
      if (part.type === "start-step") return result.toTextStreamResponse();
    }
    throw new Error("the stream has no step");
  };
  assert.equal(await (await respond(100)).text(), "12345678".repeat(4));
  await client.request("POST", "/v1/agents/peeks/stop", { body: { reason: "it loops" } });
  await assert.rejects(respond(100), RateLimitError);
});

test("a call that its program gives up costs an estimate", async () => {
  const program = new AbortController();
  const silent = await serve(() => program.abort());
  const model = wrapLanguageModel({
    model: createOpenAI({ apiKey: "k", baseURL: silent.url }).chat("gpt-4o"),
    middleware: rateLimitMiddleware(bucket, { agent: "gives-up" }),
  });
  await assert.rejects(generateText({ model, prompt: "Hi", maxOutputTokens: 50, abortSignal: program.signal }));
  await settled(client, "gives-up");
  assert.equal((await client.usage.get("gives-up")).items[0]?.outputTokens, 50);
  await silent.close();
});
