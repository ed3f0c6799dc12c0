import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { after, before, test } from "node:test";
import Anthropic from "@anthropic-ai/sdk";
import OpenAI from "openai";
import { OpenClawClient, TokenBucket } from "../src/index.js";
import { MockModel, USAGE } from "./model.js";
import { binary, ClawdNode, eventually, freePort, serve, settled } from "./support.js";

const messages = [{ role: "user" as const, content: "Hello" }];
const CAPACITY = 10_000;
let node: ClawdNode;
let model: MockModel;
let sidecar: ChildProcess;
let url: string;
let client: OpenClawClient;
let bucket: TokenBucket;

before(async () => {
  [node, model] = await Promise.all([ClawdNode.start("--default-policy=10000/1000000h"), MockModel.start()]);
  const port = await freePort();
  url = `http://127.0.0.1:${port}`;
  const upstreams = [`--model=openai=${model.url}`, `--model=anthropic=${model.url}`];
  sidecar = spawn(binary, ["sidecar", `--addr=${node.url}`, `--listen=127.0.0.1:${port}`, ...upstreams]);
  client = new OpenClawClient({ baseUrl: node.url });
  bucket = new TokenBucket(client);
  const ready = (): Promise<boolean> =>
    fetch(url).then(
      () => true,
      () => false,
    );
  await eventually(ready, "readiness of the sidecar");
});
after(async () => {
  if (sidecar) {
    sidecar.kill("SIGTERM");
    await once(sidecar, "exit");
  }
  await client?.close();
  await model?.close();
  await node?.remove();
});

async function charged(agent: string, tokens: number): Promise<void> {
  await settled(client, agent);
  await eventually(() => bucket.consume(agent, CAPACITY - tokens), `a charge of ${tokens} tokens`);
  assert.equal(await bucket.consume(agent), false);
}

test("another base URL is enough to limit the clients of OpenAI and Anthropic", async () => {
  const openai = new OpenAI({ apiKey: "k", baseURL: `${url}/agent/a/openai/v1` });
  const anthropic = new Anthropic({ apiKey: "k", baseURL: `${url}/agent/a/anthropic` });
  await openai.chat.completions.create({ model: "gpt-4o", messages });
  let chunks = 0;
  for await (const chunk of await openai.chat.completions.create({ model: "gpt-4o", messages, stream: true })) {
    assert.equal(chunk.choices.length, 1);
    chunks++;
  }
  assert.equal(chunks, 5);
  await anthropic.messages.create({ model: "claude", max_tokens: 50, messages });
  await anthropic.messages.stream({ model: "claude", max_tokens: 50, messages }).finalMessage();
  await charged("a", 4 * USAGE);

  model.calls = 0;
  await assert.rejects(openai.chat.completions.create({ model: "gpt-4o", messages }), { status: 402 });
  await assert.rejects(anthropic.messages.create({ model: "claude", max_tokens: 50, messages }), { status: 402 });
  assert.equal(model.calls, 0);
});

test("a stream that the client leaves is settled", async () => {
  model.chunks = 1000;
  const openai = new OpenAI({ apiKey: "k", baseURL: `${url}/agent/b/openai/v1` });
  for await (const _ of await openai.chat.completions.create({ model: "gpt-4o", messages, stream: true })) break;
  await settled(client, "b");
  assert.ok((await bucket.tryConsume("b")).remaining > CAPACITY - 500);
  model.chunks = 4;
});

test("inside a node, with a slow, failing and unreachable model", async (t) => {
  let leave: AbortController | undefined;
  const faulty = await serve(async (_, response) => {
    if (!leave) return void response.writeHead(500).end();
    leave.abort();
    response.writeHead(200, { "content-type": "application/json" });
    response.end('{"usage":{"input_tokens":7,"output_tokens":3}}');
  });
  t.after(faulty.close);
  const addr = `127.0.0.1:${await freePort()}`;
  const flags = [`--sidecar-addr=${addr}`, `--sidecar-model=m=${faulty.url}`, "--default-policy=10000/1000000h"];
  const own = await ClawdNode.start(...flags);
  t.after(() => own.remove());
  const openai = new OpenAI({ apiKey: "k", baseURL: `http://${addr}/m/v1`, maxRetries: 0 });
  const anthropic = new Anthropic({ apiKey: "k", baseURL: `http://${addr}/m`, maxRetries: 0 });
  const calls = [
    () => openai.chat.completions.create({ model: "m", messages }, { signal: leave?.signal }),
    () => anthropic.messages.create({ model: "m", max_tokens: 50, messages }, { signal: leave?.signal }),
  ];
  for (const call of calls) {
    leave = new AbortController();
    await assert.rejects(call, /aborted/);
    leave = undefined;
    await assert.rejects(call, { status: 500 });
  }
  const onlyAbandoned = async (): Promise<boolean> => {
    const agent = (await (await fetch(`${own.url}/v1/agents/default`)).json()) as { level: number };
    return agent.level === CAPACITY - 2 * 10;
  };
  await eventually(onlyAbandoned, "a charge of the abandoned calls");
  await faulty.close();
  for (const call of calls) await assert.rejects(call, { status: 502 });
  assert.ok(await onlyAbandoned());
});
