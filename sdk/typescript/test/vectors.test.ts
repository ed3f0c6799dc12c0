import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { ModelCall } from "../src/call.js";
import { seconds } from "../src/duration.js";
import { meteredFetch } from "../src/fetch.js";
import { remedy, retryAfterMs } from "../src/http.js";
import { OpenClawClient, type RateLimitError, TokenBucket } from "../src/index.js";
import { LocalBuckets } from "../src/local.js";
import { secret, urls } from "../src/settings.js";
import { generatedBytes, usageOf } from "../src/usage.js";

// biome-ignore lint/suspicious/noExplicitAny: the cases that both SDKs share
type Case = any;
const vectors: Record<string, Case[]> = JSON.parse(readFileSync("../vectors.json", "utf8"));

const each = (name: string, check: (one: Case) => void): void =>
  void test(name, () => {
    assert.ok(vectors[name]?.length);
    for (const one of vectors[name]) {
      try {
        check(one);
      } catch (cause) {
        throw new Error(JSON.stringify(one), { cause });
      }
    }
  });

each("retry_after", ({ headers, wait_ms }) => {
  assert.equal(retryAfterMs(new Headers(headers)) ?? null, wait_ms);
});

each("remedies", ({ status, headers, repeatable, remedy: wanted }) => {
  const answer = { status: status, headers: new Headers(headers) };
  assert.equal(remedy(answer, repeatable) ?? null, wanted);
});

each("durations", ({ text, seconds: wanted }) => {
  if (wanted === null) assert.throws(() => seconds("interval", text), /interval must be/);
  else assert.equal(seconds("interval", text), wanted);
});

const decision = (allowed: boolean, rest: object = {}): Response =>
  Response.json({ allowed, limit: 100, remaining: 10, retry_after_ms: 1500, ...rest }, { status: allowed ? 200 : 429 });

test("denials", async () => {
  for (const { answer, message, elsewhere } of vectors.denials ?? []) {
    const bucket = new TokenBucket(new OpenClawClient({ fetch: async () => decision(false, answer) }));
    for (const method of ["acquire", "reserve"] as const) {
      await assert.rejects(bucket[method]("a", 5, { waitMs: 0 }), (error: RateLimitError) => {
        assert.deepEqual([error.message, error.decision.rightsElsewhere], [message, elsewhere]);
        return true;
      });
    }
  }
});

for (const { name, calls, granted } of vectors.strict_outages ?? []) {
  test(`an outage after ${name}`, async () => {
    for (const onUnavailable of ["local", "allow"] as const) {
      const answers = calls.map(({ allowed, mode }: Case) => decision(allowed, { limits: [{ mode }] }));
      const client = new OpenClawClient({
        onUnavailable,
        clock: () => 100 * performance.now(), // A strict call waits for a restart.
        fetch: async () => answers.shift() ?? Promise.reject(new Error()),
      });
      const bucket = new TokenBucket(client, { capacity: 100 });
      for (const { session } of calls) await bucket.tryConsume("\u00e9", 1, { session });
      assert.equal(await bucket.consume("e\u0301"), granted);
      await client.close();
    }
  });
}

for (const { name, patience_ms, answers, wait_ms, granted } of vectors.waits ?? []) {
  test(`waiting: ${name}`, async () => {
    const asked: (number | null)[] = [];
    const node: typeof fetch = async (url) => {
      const said = answers[asked.length];
      asked.push(Number(new URL(String(url)).searchParams.get("wait_ms")) || null);
      return said === "allowed" ? decision(true) : decision(false, { retry_after_ms: said });
    };
    const bucket = new TokenBucket(new OpenClawClient({ fetch: node, clock: () => 0 }));
    const call = bucket.acquire("a", 1, { waitMs: patience_ms });
    await (granted ? call : assert.rejects(call, { name: "RateLimitError" }));
    assert.deepEqual(asked, wait_ms);
  });
}

each("secrets", ({ given, key, error }) => {
  if (error) assert.throws(() => secret({ apiKey: given }), { name: "ConfigurationError" });
  else assert.equal(secret({ apiKey: given }) ?? null, key);
});

each("environments", ({ env, base_url: baseUrl, urls: wanted, key, error }) => {
  const own = process.env;
  process.env = env;
  try {
    if (error) assert.throws(() => urls(baseUrl), /put the address into CLAWD_ADDR/);
    else assert.deepEqual([urls(baseUrl), secret({ baseUrl }) ?? null], [wanted, key]);
  } finally {
    process.env = own;
  }
});

each("addresses", ({ given, urls: wanted, error }) => {
  if (error) assert.throws(() => urls(given), { name: "ConfigurationError" });
  else assert.deepEqual(urls(given), wanted);
});

each("usage", ({ answer, input, output, cached = 0, reasoning = 0 }) => {
  const usage = usageOf(answer);
  if (input === null) return assert.equal(usage, undefined);
  const wanted = { inputTokens: input, outputTokens: output, cachedInputTokens: cached, reasoningTokens: reasoning };
  assert.deepEqual(usage, wanted);
});

test("billed", async () => {
  for (const { answer, usage } of vectors.billed ?? []) {
    const sent: [string, unknown][][] = [];
    const node: typeof fetch = async (_, init) => {
      const members = Object.entries(JSON.parse(String(init?.body)).usage ?? {});
      sent.push(members.filter(([, value]) => value));
      return Response.json({ allowed: true, id: "h" });
    };
    const reservation = await new TokenBucket(new OpenClawClient({ fetch: node })).reserve("a", 1);
    await reservation.settle(usageOf(answer), { model: "m" });
    assert.deepEqual(Object.fromEntries(sent[1] ?? []), { model: "m", ...usage });
  }
});

each("generated_bytes", ({ chunk, bytes }) => {
  assert.equal(generatedBytes(chunk), bytes);
});

each("estimates", ({ request, tokens }) => {
  assert.equal(new ModelCall(request, "", {}).estimate, tokens);
});

/** What a metered call sends to a node. */
async function exchange({ path, request, answer = {}, events }: Case): Promise<Case[]> {
  const sent: Case[] = [];
  const background: Promise<unknown>[] = [];
  const client = new OpenClawClient({
    fetch: async (_, init) => {
      sent.push(JSON.parse(String(init?.body ?? "{}")));
      return Response.json({ allowed: true, id: "h", call: { money: "0" } });
    },
    waitUntil: (work) => void background.push(work),
  });
  const stream = events?.map((event: Case) => `data: ${JSON.stringify(event)}\n\n`).join("");
  const headers = { "content-type": "text/event-stream" };
  const fetch = async () => (events ? new Response(stream, { headers }) : Response.json(answer));
  const send = meteredFetch(new TokenBucket(client), { agent: "a", fetch });
  await (await send(`http://model${path}`, { method: "POST", body: JSON.stringify(request) })).text();
  await Promise.all(background);
  return sent;
}

const ofWrappers = (name: string): Case[] =>
  (vectors[name] ?? []).filter((one) => /openai|anthropic/.test(one.interface));

for (const one of ofWrappers("requests")) {
  test(`the bound of ${one.name}`, async () => {
    const { unbounded, unmetered, ...call } = (await exchange(one))[0].call;
    const { min_output_tokens: _, ...bound } = one.bound; // nothing is lowered
    assert.deepEqual(call, { ...bound, provider: "model", default_output_tokens: 512 });
    assert.deepEqual([!unbounded, !unmetered], [!one.unbounded, !one.unmetered]);
  });
}

for (const one of ofWrappers("answers")) {
  test(`the usage of ${one.name}`, async () => {
    const { usage = {}, answer_model = "" } = (await exchange(one))[1];
    const stated = Object.entries(usage).filter(([name, value]) => value && name !== "model");
    assert.deepEqual([Object.fromEntries(stated), answer_model], [one.usage, one.model]);
  });
}

test("paths", async () => {
  const denial = { allowed: false, limit: 1, remaining: 0, retry_after_ms: 9000 };
  const client = new OpenClawClient({ fetch: async () => Response.json(denial, { status: 429 }) });
  const send = meteredFetch(new TokenBucket(client, { capacity: 1 }), {
    agent: "a",
    fetch: async () => new Response(),
  });
  for (const { call, of } of vectors.paths ?? []) {
    for (const path of of) {
      const { status } = await send(`http://provider${path}?a=/v1/b`, { method: "POST", body: "{}" });
      assert.equal({ 200: "free", 400: "refused", 429: "metered" }[status], call, path);
    }
  }
});

for (const { name, policy, share, steps } of vectors.outages ?? []) {
  test(`an outage: ${name}`, () => {
    const buckets = new LocalBuckets(share, 10);
    const limit = policy && {
      capacity: policy.capacity,
      refillRate: policy.refill_rate,
      intervalSeconds: policy.interval_seconds,
    };
    for (const { at, seen, give, take, wait_ms, ...wanted } of steps) {
      if (seen) {
        const refill = { refillRate: seen.refill_rate, intervalSeconds: seen.interval_seconds, ...limit };
        buckets.observe("a", { ...refill, remaining: seen.remaining, limit: seen.limit, at });
      } else if (give) buckets.give("a", limit ?? undefined, give, at);
      else {
        const { waitMs, ...verdict } = buckets.take("a", limit ?? undefined, take, at);
        assert.deepEqual({ ...verdict, ...wanted }, verdict, `at ${at} ms, ${take} tokens`);
        if (wait_ms !== undefined) assert.equal(waitMs ?? null, wait_ms, `wait at ${at} ms`);
      }
    }
  });
}
