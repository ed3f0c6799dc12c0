// Applications with the limiter libraries of Node.js: limiters.mjs LIMIT SECONDS. redis_libraries_test.go describes the protocol.
import "reflect-metadata";
import { once } from "node:events";
import { createInterface } from "node:readline";
import fastifyLimit from "@fastify/rate-limit";
import FastifyStore from "@fastify/rate-limit/store/RedisStore.js";
import { ThrottlerStorageRedisService } from "@nest-lab/throttler-storage-redis";
import { Controller, Get, Module } from "@nestjs/common";
import { APP_GUARD, NestFactory } from "@nestjs/core";
import { ThrottlerGuard, ThrottlerModule } from "@nestjs/throttler";
import express from "express";
import { rateLimit } from "express-rate-limit";
import fastify from "fastify";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { createClient } from "redis";

const [limit, seconds] = process.argv.slice(2).map(Number);
const userOf = (request) => request.headers.user;

function allowedBy(status) {
  if (status !== 200 && status !== 429) throw new Error(`status ${status}`);
  return status === 200;
}

const overHTTP = (server) => async (user) => {
  const response = await fetch(`http://127.0.0.1:${server.address().port}/`, { headers: { user } });
  await response.text();
  return allowedBy(response.status);
};

const libraries = {
  async "rate-limiter-flexible"(url) {
    const limiter = new RateLimiterRedis({ storeClient: new Redis(url), points: limit, duration: seconds });
    return {
      call: (user) => limiter.consume(user).then(() => true, (e) => (e instanceof RateLimiterRes ? false : Promise.reject(e))),
      reset: (user) => limiter.delete(user),
      refund: async (user) => (await limiter.get(user)) && limiter.reward(user), // get uses MULTI
    };
  },

  async "rate-limit-redis"(url) {
    const client = await createClient({ url }).connect();
    const store = new RedisStore({ sendCommand: (...args) => client.sendCommand(args) });
    const limiter = rateLimit({ store, limit, windowMs: seconds * 1000, keyGenerator: userOf });
    const server = express().use(limiter).get("/", (_, response) => response.end()).listen(0, "127.0.0.1");
    await once(server, "listening");
    return { call: overHTTP(server), reset: (user) => store.resetKey(user), refund: (user) => store.decrement(user) };
  },

  async "fastify-rate-limit"(url) {
    const [app, redis] = [fastify(), new Redis(url)];
    await app.register(fastifyLimit, { redis, max: limit, timeWindow: seconds * 1000, keyGenerator: userOf });
    app.get("/", async () => "");
    const store = new FastifyStore(false, false, redis);
    return {
      call: async (user) => allowedBy((await app.inject({ url: "/", headers: { user } })).statusCode),
      refund: (user) => new Promise((resolve, reject) => store.decr(user, (e) => (e ? reject(e) : resolve()), seconds * 1000)),
    };
  },

  async "nestjs-throttler"(url) {
    class Home {
      get() {}
    }
    Get()(Home.prototype, "get", Object.getOwnPropertyDescriptor(Home.prototype, "get"));
    Controller()(Home);
    class App {}
    const storage = new ThrottlerStorageRedisService(url);
    Module({
      imports: [ThrottlerModule.forRoot({ throttlers: [{ limit, ttl: seconds * 1000 }], storage, getTracker: userOf })],
      controllers: [Home],
      providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
    })(App);
    const app = await NestFactory.create(App, { logger: ["error"] });
    return { call: overHTTP(await app.listen(0, "127.0.0.1")) };
  },
};

const applications = new Map();

async function send(library, action, user, target) {
  const [count, url] = target.split("*");
  if (!applications.has(library + url)) applications.set(library + url, libraries[library](url));
  const application = await applications.get(library + url);
  return Promise.all(Array.from({ length: Number(count) }, () => application[action](user)));
}

for await (const line of createInterface({ input: process.stdin })) {
  const [library, action, user, ...targets] = line.split(" ");
  try {
    const results = await Promise.all(targets.map((target) => send(library, action, user, target)));
    console.log(action === "call" ? results.flat().filter(Boolean).length.toString() : "done");
  } catch (e) {
    console.log(`error: ${e.message}`);
  }
}
process.exit(0);
