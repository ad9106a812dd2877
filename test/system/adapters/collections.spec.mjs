// Tests unmodified libraries that keep their state in hashes, sets and sorted sets, with a client at each of
// two nodes. Each library must work on a healthy cluster, and again while the third node is killed.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { promisify } from "node:util";
import createNextHandler from "@fortedigital/nextjs-cache-handler/redis-strings";
import { Ratelimit } from "@upstash/ratelimit";
import apicache from "apicache";
import { createCache } from "async-cache-dedupe";
import RateLimiter from "async-ratelimiter";
import Bottleneck from "bottleneck";
import express from "express";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { Semaphore } from "redis-semaphore";
import { IORedisRateLimiter } from "rolling-rate-limiter";
import { afterAll, expect, test, vi } from "vitest";

const urls = process.env.REDIS_ADDRESSES.split(",").map((address) => `redis://${address}`);
const clients = urls.slice(0, 2).map((url) => new Redis(url));
const nodeRedis = await createClient({ url: urls[0] }).connect();
afterAll(() => {
  for (const client of clients) client.disconnect();
  nodeRedis.destroy();
});

const command = join(import.meta.dirname, "../../../dist/src/cli/main.js");
const cluster = (...args) =>
  promisify(execFile)(process.execPath, [command, "cluster", ...args, "--state", process.env.RINGHOLD_STATE]);

/** Makes 12 concurrent calls, alternating between two subjects, and counts those that return true. */
async function countPassed(subjects, call) {
  const results = await Promise.all(Array.from({ length: 12 }, (_, index) => call(subjects[index % 2])));
  return results.filter(Boolean).length;
}

/** One check for each library. Each check receives a key name that no earlier run has used. */
const LIBRARIES = {
  async "redis-semaphore"(name) {
    const options = { acquireAttemptsLimit: 1, lockTimeout: 600_000, refreshInterval: 0, retryInterval: 1 };
    const held = [];
    const acquire = async (client) => {
      const semaphore = new Semaphore(client, name, 3, options);
      return (await semaphore.tryAcquire()) && held.push(semaphore);
    };
    expect(await countPassed(clients, acquire)).toBe(3);
    await held[0].release();
    expect(await countPassed(clients, acquire)).toBe(1);
  },
  async "async-ratelimiter"(id) {
    const limiters = clients.map((db) => new RateLimiter({ db, max: 5, duration: 600_000 }));
    const results = [];
    // The library identifies calls by timestamp, so these calls must not be concurrent.
    for (let call = 0; call < 8; call++) results.push((await limiters[call % 2].get({ id })).remaining);
    expect(results).toEqual([5, 4, 3, 2, 1, 0, 0, 0]);
  },
  async "rolling-rate-limiter"(id) {
    const options = { namespace: "rolling:", interval: 600_000, maxInInterval: 5 };
    const limiters = clients.map((client) => new IORedisRateLimiter({ client, ...options }));
    expect(await countPassed(limiters, async (limiter) => !(await limiter.limit(id)))).toBe(5);
  },
  async "@upstash/ratelimit"(id) {
    // The library expects the calling convention of Upstash's HTTP client.
    const limiters = clients.map((client) => {
      const run = (name) => (script, keys, args) => client[name](script, keys.length, ...keys, ...args);
      const redis = { eval: run("eval"), evalsha: run("evalsha") };
      return new Ratelimit({
        redis,
        limiter: Ratelimit.tokenBucket(5, "1 h", 5),
        ephemeralCache: false,
        timeout: 0,
      });
    });
    expect(await countPassed(limiters, async (limiter) => (await limiter.limit(id)).success)).toBe(5);
  },
  async bottleneck(id) {
    const limiters = clients.map(
      (client) =>
        new Bottleneck({
          id,
          maxConcurrent: 2,
          connection: new Bottleneck.IORedisConnection({ client: client.duplicate() }),
        }),
    );
    let [running, most] = [0, 0];
    const job = async () => {
      most = Math.max(most, ++running);
      await clients[0].ping();
      return running--;
    };
    expect(await countPassed(limiters, (limiter) => limiter.schedule(job))).toBe(12);
    expect(most).toBeLessThanOrEqual(2);
    for (const limiter of limiters)
      await Promise.all([limiter.disconnect(), limiter.connection.disconnect()]);
  },
  async "async-cache-dedupe"(name) {
    let loads = 0;
    const [first, second] = clients.map((client) =>
      createCache({ ttl: 600, storage: { type: "redis", options: { client, invalidation: true } } }).define(
        "load",
        { references: () => [`user:${name}`] },
        async () => ++loads,
      ),
    );
    expect([await first.load(name), await second.load(name)]).toEqual([1, 1]);
    await second.invalidateAll([`user:${name}`]);
    expect(await first.load(name)).toBe(2);
  },
  async "@fortedigital/nextjs-cache-handler"(name) {
    const handler = createNextHandler({ client: nodeRedis, keyPrefix: `${name}:`, timeoutMs: 60_000 });
    const read = (key) => handler.get(key, { implicitTags: [] });
    for (const tag of ["a", "b"])
      await handler.set(tag, { value: null, tags: [tag], lastModified: 1, lifespan: null });
    await handler.revalidateTag("a");
    expect([await read("a"), await read("b")]).toMatchObject([null, { tags: ["b"] }]);
  },
  async apicache(name) {
    // The library looks for the `connected` property of node-redis 3.
    const redisClient = Object.assign(clients[1], { connected: true });
    let calls = 0;
    const app = express().get(
      `/${name}`,
      apicache.newInstance({ redisClient }).middleware("10 minutes"),
      (_, response) => response.json(++calls),
    );
    const server = app.listen(0, "127.0.0.1");
    await once(server, "listening");
    const get = async () => (await fetch(`http://127.0.0.1:${server.address().port}/${name}`)).json();
    expect(await get()).toBe(1);
    await vi.waitFor(async () => expect(await clients[0].ttl(`/${name}`)).toBeGreaterThan(0), 60_000);
    expect(await get()).toBe(1);
    server.close();
  },
};

/** Runs a check, and restarts it if a command times out (after two seconds) with an unknown outcome. */
async function run(check, name) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await check(`${name}-${attempt}`);
    } catch (error) {
      if (attempt === 3 || !/^TIMEOUT /.test(error.message)) throw error;
    }
  }
}

test.each(Object.keys(LIBRARIES))(
  "%s keeps its promise across nodes",
  (name) => run(LIBRARIES[name], "healthy"),
  120_000,
);

test(
  "All keep their promises while a node is killed",
  { tags: "soak" },
  async () => {
    let isKilled = false;
    const callers = Object.values(LIBRARIES).map(async (check) => {
      for (let round = 0, after = 0; after < 1; round++) {
        if (isKilled) after++;
        await run(check, `fault${round}`);
      }
    });
    const kill = cluster("kill", "node-3").finally(() => {
      isKilled = true;
    });

    const results = await Promise.allSettled([kill, ...callers]);
    await cluster("restart", "node-3");

    expect(results.filter(({ status }) => status === "rejected").map(({ reason }) => reason.stack)).toEqual(
      [],
    );
  },
  180_000,
);
