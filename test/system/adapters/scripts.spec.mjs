// Tests unmodified rate limiter and lock libraries that use Lua scripts. Clients on different nodes share
// each limit and lock.

import fastifyRateLimit from "@fastify/rate-limit";
import { Redlock } from "@sesamecare-oss/redlock";
import express from "express";
import { rateLimit } from "express-rate-limit";
import Fastify from "fastify";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createClient } from "redis";
import { Mutex } from "redis-semaphore";
import { afterAll, describe, expect, test, vi } from "vitest";

const addresses = process.env.REDIS_ADDRESSES.split(",");
const clients = addresses.map((address) => new Redis(`redis://${address}`));
afterAll(() => {
  for (const client of clients) client.disconnect();
});

/** Sends requests to the servers in turn, ten at a time, and returns how many the rate limit allowed. */
async function countOfPassed(urls, requests) {
  const statuses = [];
  for (let sent = 0; sent < requests; sent += 10) {
    const batch = Array.from({ length: 10 }, (_, index) => fetch(urls[(sent + index) % urls.length]));
    statuses.push(...(await Promise.all(batch)).map(({ status }) => status));
  }
  expect(new Set(statuses)).toEqual(new Set([200, 429]));
  return statuses.filter((status) => status === 200).length;
}

describe("Rate limits", () => {
  test("RateLimiterRedis lets through what it may, over all nodes", async () => {
    const limiters = clients.map(
      (storeClient) => new RateLimiterRedis({ storeClient, points: 20, duration: 60, keyPrefix: "flexible" }),
    );

    const results = await Promise.allSettled(
      Array.from({ length: 60 }, (_, index) => limiters[index % limiters.length].consume("ip")),
    );

    const passed = results.filter(({ status }) => status === "fulfilled");
    expect(passed.map(({ value }) => value.remainingPoints).sort((a, b) => a - b)).toEqual(
      Array.from({ length: 20 }, (_, index) => index),
    );
    expect(results.find(({ status }) => status === "rejected").reason.msBeforeNext).toBeGreaterThan(50_000);
    expect((await limiters[0].get("ip")).consumedPoints).toBe(60);
  });

  test("express-rate-limit with rate-limit-redis, on two servers", async () => {
    const servers = await Promise.all(
      addresses.slice(0, 2).map(async (address) => {
        const client = createClient({ url: `redis://${address}` });
        await client.connect();
        afterAll(() => client.destroy());
        const store = new RedisStore({
          sendCommand: (...args) => client.sendCommand(args),
          prefix: "express:",
        });
        const app = express();
        app.use(
          rateLimit({ windowMs: 60_000, limit: 15, store, validate: false, keyGenerator: () => "one" }),
        );
        app.get("/", (_request, response) => response.send("hello"));
        return new Promise((resolve) => {
          const server = app.listen(0, "127.0.0.1", () => resolve(server));
        });
      }),
    );
    const urls = servers.map((server) => `http://127.0.0.1:${server.address().port}/`);

    expect(await countOfPassed(urls, 40)).toBe(15);
    for (const server of servers) server.close();
  });

  test("@fastify/rate-limit, on two servers", async () => {
    const servers = clients.slice(0, 2).map(async (redis) => {
      const server = Fastify();
      await server.register(fastifyRateLimit, {
        ...{ max: 15, timeWindow: "1 minute", redis, keyGenerator: () => "one", nameSpace: "fastify:" },
      });
      server.get("/", () => "hello");
      await server.listen({ port: 0, host: "127.0.0.1" });
      return server;
    });
    const started = await Promise.all(servers);
    const urls = started.map((server) => `http://127.0.0.1:${server.server.address().port}/`);

    expect(await countOfPassed(urls, 40)).toBe(15);
    for (const server of started) await server.close();
  });
});

describe("Locks that compare and delete", () => {
  /** Runs `hold` repeatedly on all nodes at once, and expects at most one lock holder at a time. */
  async function expectAlone(hold) {
    let inside = 0;
    let most = 0;
    let times = 0;
    const work = async () => {
      most = Math.max(most, ++inside);
      // Stay in the critical section long enough for another client to enter if the lock were broken.
      await Promise.all(clients.map((client) => client.ping()));
      inside--;
      times++;
    };
    await Promise.all(clients.flatMap((client) => [hold(client, work), hold(client, work)]));
    expect([most, times]).toEqual([1, 2 * clients.length]);
  }

  test("the recipe of Redis' manual", async () => {
    const release = `
      if redis.call("get",KEYS[1]) == ARGV[1] then
          return redis.call("del",KEYS[1])
      else
          return 0
      end`;

    await expectAlone(async (client, work) => {
      const token = String(Math.random());
      await vi.waitFor(async () => expect(await client.set("recipe", token, "NX", "PX", 30_000)).toBe("OK"), {
        timeout: 30_000,
        interval: 5,
      });
      expect(await client.eval(release, 1, "recipe", "another's")).toBe(0);
      await work();
      expect(await client.eval(release, 1, "recipe", token)).toBe(1);
    });
  });

  test("redlock", async () => {
    await expectAlone(async (client, work) => {
      const redlock = new Redlock([client], { retryCount: 1_000, retryDelay: 5, retryJitter: 5 });
      const lock = await redlock.acquire(["redlock"], 30_000);
      await lock.extend(30_000);
      await work();
      await lock.release();
    });
  });

  test("redis-semaphore", async () => {
    await expectAlone(async (client, work) => {
      const mutex = new Mutex(client, "semaphore", { acquireTimeout: 20_000, retryInterval: 5 });
      await mutex.acquire();
      await work();
      await mutex.release();
    });
  });
});
