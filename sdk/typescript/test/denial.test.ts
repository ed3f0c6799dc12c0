import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { after, before, test } from "node:test";
import { createOpenAI } from "@ai-sdk/openai";
import Anthropic from "@anthropic-ai/sdk";
import { generateText, jsonSchema, RetryError, streamText, tool, wrapLanguageModel } from "ai";
import OpenAI from "openai";
import { rateLimitMiddleware } from "../src/ai.js";
import { denialOf } from "../src/denial.js";
import { meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { MockModel } from "./model.js";
import { binary, ClawdNode, eventually, freePort } from "./support.js";

const agent = "spent:ada";
const messages = [{ role: "user" as const, content: "Hi" }];
let node: ClawdNode;
let mock: MockModel;
let sidecar: ChildProcess;
let url: string;
let client: OpenClawClient;
let bucket: TokenBucket;

before(async () => {
  [node, mock] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  const listen = `127.0.0.1:${await freePort()}`;
  url = `http://${listen}/agent/${agent}`;
  const upstreams = [`--model=openai=${mock.url}`, `--model=anthropic=${mock.url}`];
  sidecar = spawn(binary, ["sidecar", `--addr=${node.url}`, `--listen=${listen}`, ...upstreams]);
  client = new OpenClawClient({ baseUrl: node.url });
  bucket = new TokenBucket(client);
  const day = { name: "day", unit: "money", capacity: "1", window: { unit: "day" } };
  await client.policies.put("users", { match: "spent:*", limits: [day] });
  assert.ok((await bucket.tryConsume(agent, 1, { money: "1" })).allowed);
  await eventually(() => fetch(url).then(Boolean, () => false), "readiness of the sidecar");
});
after(async () => {
  sidecar.kill("SIGTERM");
  await once(sidecar, "exit");
  await client.close();
  await mock.close();
  await node.remove();
});

const errorOf = (call: PromiseLike<unknown>): PromiseLike<unknown> =>
  call.then(
    () => assert.fail("the call has passed"),
    (error) => error,
  );
const modelAt = (base: string) => createOpenAI({ apiKey: "k", baseURL: `${base}/v1` }).chat("gpt-4o");
const chat = (options: { baseURL: string; fetch?: typeof fetch; maxRetries?: number }) =>
  errorOf(new OpenAI({ apiKey: "k", ...options }).chat.completions.create({ model: "gpt-4o", messages }));
const generate = () => generateText({ model: modelAt(`${url}/openai`), messages });

const errors: Record<string, () => PromiseLike<unknown>> = {
  openai: () => chat({ baseURL: `${url}/openai/v1` }),
  anthropic: () => {
    const claude = new Anthropic({ apiKey: "k", baseURL: `${url}/anthropic` });
    return errorOf(claude.messages.create({ model: "claude-haiku-4-5", max_tokens: 50, messages }));
  },
  generateText: () => errorOf(generate()),
  "a RetryError": async () => {
    const errors = [new Error("overloaded"), await errorOf(generate())];
    return new RetryError({ message: "failed", reason: "errorNotRetryable", errors });
  },
  "an AggregateError": () => errorOf(Promise.any([Promise.reject(new Error()), generate()])),
  "a part of a stream": async () => {
    const { fullStream } = streamText({ model: modelAt(`${url}/openai`), messages, onError: () => {} });
    for await (const part of fullStream) if (part.type === "error") return part;
    return undefined;
  },
  "the tool of a sub-agent": async () => {
    mock.loops = true;
    const tools = { session_status: tool({ inputSchema: jsonSchema({ type: "object" }), execute: generate }) };
    const { fullStream } = streamText({ model: modelAt(mock.url), messages, tools });
    for await (const part of fullStream) if (part.type === "tool-error") return part;
    return undefined;
  },
  meteredFetch: () => chat({ baseURL: mock.url, fetch: meteredFetch(bucket, { agent, provider: "openai" }) }),
  rateLimitMiddleware: () => {
    const model = wrapLanguageModel({ model: modelAt(mock.url), middleware: rateLimitMiddleware(bucket, { agent }) });
    return errorOf(generateText({ model, messages }));
  },
  acquire: () => errorOf(bucket.acquire(agent, 1, { money: "0.5", waitMs: 0 })),
};

for (const [name, error] of Object.entries(errors)) {
  test(`denialOf reads ${name}`, async () => {
    const { renewsAt, ...denial } = denialOf(await error()) ?? {};
    assert.deepEqual(denial, { cause: "budget", agent, limit: "users/day", unit: "money", left: "0" });
    const wait = Number(renewsAt) - Date.now();
    assert.ok(wait > 0 && wait <= 86_401_000, `it renews at ${renewsAt}`);
  });
}

test("denialOf reads an error that keeps only a text", () => {
  const clawd = { cause: "run", agent: 'o\'hara "é" {1}' };
  const body = { error: { message: 'a "clawd": {text}', clawd } };
  for (const text of [JSON.stringify(body), JSON.stringify(body, null, 2), JSON.stringify(JSON.stringify(body))]) {
    assert.deepEqual(denialOf(new Error("the run has failed", { cause: new Error(`status 402: ${text}`) })), clawd);
  }
});

test("an outage is a denial", async () => {
  const alone = new OpenClawClient({ baseUrl: "http://127.0.0.1:9", closeWaitMs: 0 });
  const error = await errorOf(new TokenBucket(alone, { capacity: 10, intervalSeconds: 60 }).reserve("a", 9));
  assert.deepEqual(denialOf(error), { cause: "unavailable", agent: "a" });
  await alone.close();
});

test("other errors are no denials", async () => {
  mock.status = 429;
  const circle = new Error();
  circle.cause = circle;
  for (const error of [await chat({ baseURL: mock.url, maxRetries: 0 }), circle, undefined, null, 5, "text"]) {
    assert.equal(denialOf(error), undefined);
  }
});
