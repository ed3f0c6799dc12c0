import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import Anthropic from "@anthropic-ai/sdk";
import OpenAI from "openai";
import { meteredFetch } from "../src/fetch.js";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { MockModel, USAGE } from "./model.js";
import { ClawdNode, eventually, serve, settled } from "./support.js";

const CAPACITY = 10_000;
const messages = [{ role: "user" as const, content: "Hello" }];
let node: ClawdNode;
let model: MockModel;
let client: OpenClawClient;
let bucket: TokenBucket;
let count = 0;
let agent: string;
let openai: OpenAI;
let anthropic: Anthropic;

before(async () => {
  [node, model] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  client = new OpenClawClient({ baseUrl: node.url });
  bucket = new TokenBucket(client, { capacity: CAPACITY, refillRate: 1, intervalSeconds: 1e6 });
  const fetch = meteredFetch(bucket, { agent: () => agent });
  openai = new OpenAI({ apiKey: "k", baseURL: `${model.url}/v1`, fetch });
  anthropic = new Anthropic({ apiKey: "k", baseURL: model.url, fetch });
});
after(async () => {
  await client.close();
  await model.close();
  await node.remove();
});
beforeEach(() => {
  agent = `agent-${count++}`;
  Object.assign(model, { calls: 0, status: 200, chunks: 4 });
});

/** Wait until exactly `tokens` were charged: one more than is left must be denied, and what is left be granted. */
async function charged(tokens: number): Promise<void> {
  await settled(client, agent);
  await eventually(() => bucket.consume(agent, CAPACITY - tokens), `a charge of at most ${tokens} tokens`);
  assert.equal(await bucket.consume(agent, 1), false, `less than ${tokens} tokens were charged`);
}

test("calls cost what the model reports", async () => {
  await openai.chat.completions.create({ model: "gpt-4o", messages });
  await openai.embeddings.create({ model: "m", input: "Hello", encoding_format: "float" });
  await anthropic.messages.create({ model: "claude", max_tokens: 50, messages });
  await charged(USAGE + 7 + USAGE);
});

test("streams cost what the model reports, and the caller gets what it asked for", async () => {
  const chunks: OpenAI.ChatCompletionChunk[] = [];
  for await (const chunk of await openai.chat.completions.create({ model: "gpt-4o", messages, stream: true })) {
    chunks.push(chunk);
  }
  assert.equal(chunks.length, 5);
  assert.ok(chunks.every((chunk) => chunk.choices.length === 1));
  const asked = { model: "gpt-4o", messages, stream: true, stream_options: { include_usage: true } } as const;
  let usage: number | undefined;
  for await (const chunk of await openai.chat.completions.create(asked)) usage = chunk.usage?.total_tokens;
  assert.equal(usage, USAGE);
  const final = await anthropic.messages.stream({ model: "claude", max_tokens: 50, messages }).finalMessage();
  assert.equal(final.usage.output_tokens, 20);
  await charged(3 * USAGE);
});

test("an abandoned stream costs the prompt and what was generated", async () => {
  model.chunks = 200;
  let seen = 0;
  for await (const _ of await openai.chat.completions.create({ model: "gpt-4o", messages, stream: true })) {
    if (++seen === 3) break;
  }
  let left = 0;
  await eventually(async () => {
    left = (await bucket.tryConsume(agent, 1)).remaining;
    return left > CAPACITY - 500;
  }, "the settlement");
  assert.ok(left < CAPACITY - 8, `${left} tokens are left`); // 3 chunks of 8 bytes, and the prompt
});

test("a call that the provider rejects costs nothing", async () => {
  model.status = 400;
  await assert.rejects(openai.chat.completions.create({ model: "gpt-4o", messages }), { status: 400 });
  await charged(0);
});

test("a denial reaches the caller after one attempt, and no model", async () => {
  await bucket.consume(agent, CAPACITY);
  let attempts = 0;
  const metered = meteredFetch(bucket, { agent });
  const fetch: typeof metered = (input, init) => {
    attempts++;
    return metered(input, init);
  };
  await assert.rejects(openai.withOptions({ fetch }).chat.completions.create({ model: "gpt-4o", messages }), {
    status: 429,
    code: "rate_limit_exceeded",
  });
  const call = anthropic.withOptions({ fetch }).messages.create({ model: "claude", max_tokens: 50, messages });
  await assert.rejects(call, { status: 429 });
  assert.equal(attempts, 2);
  assert.equal(model.calls, 0);
});

test("what cannot be metered is refused, and what costs nothing passes", async () => {
  await assert.rejects(
    openai.batches.create({ input_file_id: "f", endpoint: "/v1/responses", completion_window: "24h" }),
  );
  assert.equal(model.calls, 0);
  await anthropic.messages.countTokens({ model: "claude", messages });
  await charged(0);
});

test("calls in a pool take turns, and report what the server answers", async () => {
  const body = { upstream: "own", max_calls: 1 };
  await client.http.execute({ method: "PUT", path: "/v1/pools/gpu", body });
  let open = 0;
  let most = 0;
  let calls = 0;
  const server: typeof fetch = async () => {
    most = Math.max(most, ++open);
    await client.http.execute({ method: "GET", path: "/v1/pools/gpu" });
    open--;
    const headers = { "x-ratelimit-limit-tokens": "90000", "x-ratelimit-remaining-tokens": "80000" };
    const status = ++calls === 6 ? 429 : 200;
    return Response.json({ usage: { prompt_tokens: 5, completion_tokens: 7 } }, { status, headers });
  };
  const metered = meteredFetch(bucket, { agent, provider: "own", fetch: server });
  const init = { method: "POST", body: JSON.stringify({ model: "m", messages }) };
  const ask = async () => (await metered("http://own.test/v1/chat/completions", init)).text();
  await Promise.all(Array.from({ length: 6 }, ask));
  assert.equal(most, 1);
  await eventually(async () => {
    const { queue } = (await client.http.execute({ method: "GET", path: "/v1/pools/gpu" })).body;
    return queue.started === 6 && queue.running === 0 && queue.rejected === 1 && queue.tokens_per_minute === 90_000;
  }, "the reports");
  await charged(5 * 12);
});

test("used-up credit is no rejection of a pool, and the caller can read the error", async () => {
  await client.http.execute({ method: "PUT", path: "/v1/pools/paid", body: { upstream: "paid", max_calls: 1 } });
  const refusal = { error: { code: "insufficient_quota" } };
  const server: typeof fetch = async () => Response.json(refusal, { status: 429 });
  const init = { method: "POST", body: JSON.stringify({ model: "m", messages }) };
  const metered = meteredFetch(bucket, { agent, provider: "paid", fetch: server });
  assert.deepEqual(await (await metered("http://paid.test/v1/chat/completions", init)).json(), refusal);
  const queue = async () => (await client.http.execute({ method: "GET", path: "/v1/pools/paid" })).body.queue;
  await eventually(async () => (await queue()).running === 0, "the report");
  assert.equal((await queue()).rejected, 0);
});

test("a program may put the metered fetch into the options that it came from", async () => {
  const server: typeof fetch = async () => new Response("models");
  const options = { agent, fetch: server };
  options.fetch = meteredFetch(bucket, options);
  assert.equal(await (await options.fetch("http://own.test/v1/models")).text(), "models");
});

test("an aborted call leaves the queue of its pool", async () => {
  await client.http.execute({ method: "PUT", path: "/v1/pools/one", body: { upstream: "one", max_calls: 1 } });
  const init = { method: "POST", body: JSON.stringify({ model: "m", messages }) };
  const url = "http://one.test/v1/chat/completions";
  const server: typeof fetch = async () => {
    await assert.rejects(metered(url, { ...init, signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
    return Response.json({ usage: { prompt_tokens: 5, completion_tokens: 7 } });
  };
  const metered: typeof fetch = meteredFetch(bucket, { agent, provider: "one", fetch: server });
  await (await metered(url, init)).text();
  await charged(12);
});

test("the own routes of Ollama cost what it reports", async () => {
  const last = '{"message":{"content":""},"done":true,"prompt_eval_count":11,"eval_count":300}\n';
  for (const [type, text] of [
    ["application/x-ndjson", `{"message":{"content":"Hi"},"done":false}\n${last}`],
    ["application/json", last],
  ] as const) {
    const server: typeof fetch = async () => new Response(text, { headers: { "content-type": type } });
    const init = { method: "POST", body: JSON.stringify({ model: "m", messages }) };
    const answer = await meteredFetch(bucket, { agent, fetch: server })("http://ollama.test/api/chat", init);
    assert.equal(await answer.text(), text);
  }
  await charged(2 * 311);
});

test("a call that its program gives up costs an estimate", async () => {
  let arrived = 0;
  const silent = await serve(() => arrived++);
  const slow = openai.withOptions({ baseURL: silent.url });
  for (const stream of [false, true]) {
    agent = `gives-up-${stream}`;
    arrived = 0;
    const program = new AbortController();
    const call = slow.chat.completions.create(
      { model: "m", messages, max_tokens: 50, stream },
      { signal: program.signal },
    );
    await eventually(() => arrived > 0);
    program.abort();
    await assert.rejects(call);
    await settled(client, agent);
    const [item] = (await client.usage.get(agent)).items;
    assert.ok(item?.inputTokens);
    assert.equal(item.outputTokens, stream ? 0 : 50);
  }
  await silent.close();
});

test("a call that reaches no provider costs nothing", async () => {
  const gone = await serve(() => {});
  await gone.close();
  const unreachable = openai.withOptions({ baseURL: gone.url, maxRetries: 0 });
  await assert.rejects(unreachable.chat.completions.create({ model: "m", messages }));
  await charged(0);
});
