// Applications with the lock and session libraries of Node.js: uses.mjs USE URL...
// Each URL is one instance of the application. The program prints what it has seen; redis_uses_test.go judges it.
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { RedisStore } from "connect-redis";
import express from "express";
import session from "express-session";
import Redis from "ioredis";
import { createClient } from "redis";
import Redlock4 from "redlock";
import Redlock5 from "redlock5";

const [use, ...urls] = process.argv.slice(2);
const HOUR = 3_600_000;

// contest lets all instances try each of 1,000 locks at once. The winner extends and releases its lock, and the next instance takes it.
async function contest(library) {
  const clients = urls.map((url) => new Redis(url));
  const instances = clients.map(library);
  const seen = { "one owner": 0, "several owners": 0, "no owner": 0, "taken again": 0 };
  const contestOne = async (name) => {
    const attempts = await Promise.allSettled(instances.map((take) => take(name)));
    const owners = attempts.filter((attempt) => attempt.status === "fulfilled");
    seen[["no owner", "one owner"][owners.length] ?? "several owners"]++;
    if (owners.length === 1) {
      await owners[0].value.extendAndRelease();
      await instances[(attempts.indexOf(owners[0]) + 1) % instances.length](name);
      seen["taken again"]++;
    }
  };
  for (let group = 0; group < 50; group++) {
    await Promise.all(Array.from({ length: 20 }, (_, i) => contestOne(`${use}:${group}:${i}`)));
  }
  await Promise.all(clients.map((client) => client.quit()));
  return seen;
}

function withRedlock4(client) {
  const redlock = new Redlock4([client], { retryCount: 0 });
  return async (name) => {
    const lock = await redlock.lock(name, HOUR);
    return { extendAndRelease: async () => (await lock.extend(HOUR)).unlock() };
  };
}

function withRedlock5(client) {
  const redlock = new Redlock5([client], { retryCount: 0 });
  return async (name) => {
    const lock = await redlock.acquire([name], HOUR);
    return { extendAndRelease: async () => (await lock.extend(HOUR)).release() };
  };
}

async function startWebServer(url) {
  const client = await createClient({ url }).connect();
  const store = new RedisStore({ client });
  const app = express().use(session({ store, secret: "of this test", resave: false, saveUninitialized: false }));
  app.get("/login", (request, response) => {
    request.session.user = "ada";
    request.session.save(() => response.send("done"));
  });
  app.get("/user", (request, response) => response.send(request.session.user ?? "nobody"));
  app.get("/logout", (request, response) => request.session.destroy(() => response.send("done")));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const get = async (path, cookie = "") => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, { headers: { cookie } });
    return { text: await response.text(), cookie: response.headers.get("set-cookie")?.split(";")[0] };
  };
  const stop = () => {
    server.closeAllConnections();
    server.close();
    return client.close();
  };
  return { get, stop };
}

// sessions sends each request of a user to the next instance. With patience, it repeats a request until the answer is the expected one.
async function sessions(patience) {
  const servers = await Promise.all(urls.map(startWebServer));
  const isUser = async (server, cookie, expected) => {
    for (const end = Date.now() + patience; ; await sleep(5)) {
      const matches = (await server.get("/user", cookie)).text === expected;
      if (matches || Date.now() >= end) return matches;
    }
  };
  const seen = { logins: 0, logouts: 0 };
  for (let i = 0; i < 50; i++) {
    const [here, there] = [i, i + 1].map((n) => servers[n % servers.length]);
    const { cookie } = await here.get("/login");
    if (await isUser(there, cookie, "ada")) seen.logins++;
    await there.get("/logout", cookie);
    if (await isUser(here, cookie, "nobody")) seen.logouts++;
  }
  await Promise.all(servers.map((server) => server.stop()));
  return seen;
}

const uses = {
  "redlock-4": () => contest(withRedlock4),
  "redlock-5": () => contest(withRedlock5),
  "connect-redis": () => sessions(0),
  "connect-redis-later": () => sessions(60_000),
};
console.log(JSON.stringify(await uses[use]()));
