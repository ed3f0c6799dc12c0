// Measures calls of the TypeScript SDK and of rate-limiter-flexible, for bench/run/callers.go.
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { createInterface } from "node:readline";

interface Load {
  readonly call: keyof typeof CALLS;
  readonly prefix: string;
  readonly at_once: number;
  readonly calls: number;
}

const installed = createRequire(`${process.argv[2]}/`);
const Redis = installed("ioredis");
const { RateLimiterRedis } = installed("rate-limiter-flexible");
const sdk = await import(resolve(`${process.env.BENCH_SOURCE}/sdk/typescript/dist/index.js`));

const bucket = new sdk.TokenBucket(new sdk.OpenClawClient());
const limiter = new RateLimiterRedis({ storeClient: new Redis(process.env.REDIS_URL), points: 1e9, duration: 3600 });
const CALLS = {
  consume: (agent: string): Promise<unknown> => bucket.consume(agent),
  reserve: async (agent: string): Promise<unknown> => (await bucket.reserve(agent, 100)).settle(50),
  redis: (agent: string): Promise<unknown> => limiter.consume(agent),
};

async function measure({ call, prefix, at_once, calls }: Load): Promise<object> {
  const latencies = new Float64Array(calls);
  async function makeCalls(first: number): Promise<void> {
    for (let number = first; number < calls; number += at_once) {
      const began = performance.now();
      if (!(await CALLS[call](`${prefix}-${number % 100}`))) throw new Error("a call was denied");
      latencies[number] = 1000 * (performance.now() - began);
    }
  }
  const before = process.cpuUsage();
  await Promise.all(Array.from({ length: at_once }, (_, first) => makeCalls(first)));
  const { user, system } = process.cpuUsage(before);
  return { cpu: (user + system) / calls, latency: latencies.sort()[calls >> 1] };
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await measure(JSON.parse(line))));
}
process.exit();
