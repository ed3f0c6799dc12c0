// Uses the installed package as a program would: a bucket, a reservation, and an outage.
import { OpenClawClient, TokenBucket } from "openclaw-rating-sdk";
import { LeasedBucket } from "openclaw-rating-sdk/edge";
import { meteredFetch } from "openclaw-rating-sdk/fetch";

const platform = globalThis.Deno ? "Deno" : globalThis.Bun ? "Bun" : `Node.js ${process.versions.node}`;
const check = (holds, what) => {
  if (!holds) throw new Error(`${platform}: ${what}`);
};

const client = new OpenClawClient();
const bucket = new TokenBucket(client, { capacity: 100, intervalSeconds: 3600 });
const key = `smoke:${crypto.randomUUID()}`;
check((await bucket.tryConsume(key, 60)).source === "node", "a node decides");
check(!(await bucket.consume(key, 60)), "the limit holds");
await bucket.withReservation(key, 30, async (reservation) => reservation.use(10));
check((await bucket.tryConsume(key, 30)).allowed, "what was not used returns");
check(await new LeasedBucket(bucket, { tokens: 10 }).consume(`${key}:lease`), "a lease decides");
const refused = await meteredFetch(bucket, { agent: key })("http://127.0.0.1:9/v1/responses", {
  method: "POST",
  body: "{}",
});
check(refused.status === 429, "a denied request is not sent");
await client.close();

const alone = new OpenClawClient({ baseUrl: "http://127.0.0.1:9" });
check((await new TokenBucket(alone, { capacity: 100 }).tryConsume(key)).source === "local", "it decides without nodes");
console.log(`${platform}: passed`);
