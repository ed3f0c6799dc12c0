// What programs with ioredis and node-redis do, against a clawd node: redis.mjs HOST PORT KEY.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { Redis } from "ioredis";
import { createClient } from "redis";

const [host, port, password] = process.argv.slice(2);
const versionOf = (name) => createRequire(import.meta.url)(`${name}/package.json`).version;

{
  const r = new Redis({ host, port: Number(port), password, enableAutoPipelining: true });
  assert.deepEqual(await r.call("CL.THROTTLE", "ioredis", 1, 1, 3600), [0, 2, 1, -1, 3600]);
  assert.equal(await r.set("ioredis:a", "x", "EX", 100), "OK");
  assert.equal(await r.set("ioredis:a", "y", "NX"), null);
  const counts = await Promise.all(Array.from({ length: 100 }, () => r.incr("ioredis:n")));
  assert.equal(counts.at(-1), 100);
  assert.equal(await r.expire("ioredis:n", 50), 1);
  assert.deepEqual(await r.mget("ioredis:a", "ioredis:n", "ioredis:missing"), ["x", "100", null]);
  const found = [];
  for await (const keys of r.scanStream({ match: "ioredis:*", count: 1 })) found.push(...keys);
  assert.deepEqual(found.sort(), ["ioredis:a", "ioredis:n"]);
  assert.equal(await r.eval("return 1", 0), 1);
  assert.deepEqual(await r.multi().incr("ioredis:n").persist("ioredis:n").exec(), [[null, 101], [null, 1]]);
  await r.quit();
}
for (const RESP of [2, 3]) {
  const prefix = `node-redis-${RESP}`;
  const r = await createClient({ RESP, password, socket: { host, port: Number(port) } })
    .on("error", (e) => { throw e; })
    .connect();
  assert.deepEqual(await r.sendCommand(["CL.THROTTLE", prefix, "1", "1", "3600"]), [0, 2, 1, -1, 3600]);
  assert.equal(await r.set(`${prefix}:a`, "x", { expiration: { type: "EX", value: 100 } }), "OK");
  assert.equal(await r.get(`${prefix}:a`), "x");
  assert.equal(await r.get(`${prefix}:missing`), null);
  assert.equal(await r.incrBy(`${prefix}:n`, 5), 5);
  assert.deepEqual(await r.multi().incr(`${prefix}:n`).ttl(`${prefix}:n`).exec(), [6, -1]);
  assert.equal(await r.del([`${prefix}:a`, `${prefix}:n`]), 2);
  await r.close();
}
console.log("ioredis", versionOf("ioredis"), "node-redis", versionOf("redis"));
