// Rate limiters, set up as their libraries' manuals describe, shared by two servers with one client each.

import { once } from "node:events";
import fastifyRateLimit from "@fastify/rate-limit";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { slowDown } from "express-slow-down";
import Fastify from "fastify";
import * as flexible from "rate-limiter-flexible";
import { connect } from "ringhold";
import { fastifyStore, flexibleLimiter, RateLimitStore } from "ringhold/rate-limit";
import { afterAll, describe, expect, test, vi } from "vitest";
import { AWKWARD_KEYS, isPrevious } from "./support.mjs";

const caches = await Promise.all([1, 2].map(() => connect(process.env.RINGHOLD_URL)));
const undo = [];
afterAll(async () => {
  for (const step of undo) await step();
  for (const cache of caches) await cache.close();
});

async function startExpress(cache) {
  const app = express();
  const store = new RateLimitStore({ cache, prefix: "own-express:" });
  app.use(rateLimit({ windowMs: 60_000, limit: 15, store, validate: false, keyGenerator: () => "one" }));
  app.get("/", (_request, response) => response.send("hello"));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  undo.push(() => server.close());
  return `http://127.0.0.1:${server.address().port}/`;
}

async function startFastify(cache) {
  const app = Fastify();
  await app.register(fastifyRateLimit, {
    ...{ max: 15, timeWindow: "1 minute", store: fastifyStore(cache), keyGenerator: () => "one" },
  });
  app.get("/", () => "hello");
  app.get("/strict", { config: { rateLimit: { max: 2, timeWindow: 60_000 } } }, () => "hello");
  await app.listen({ port: 0, host: "127.0.0.1" });
  undo.push(() => app.close());
  return `http://127.0.0.1:${app.server.address().port}/`;
}

test.each([
  ["Express", startExpress, "ratelimit-reset"],
  ["Fastify", startFastify, "x-ratelimit-reset"],
])("%s lets through what it may, over all servers", async (_kind, start) => {
  const urls = await Promise.all(caches.map(start));

  const responses = await Promise.all(Array.from({ length: 40 }, (_, index) => fetch(urls[index % 2])));

  const statuses = responses.map(({ status }) => status);
  expect(statuses.filter((status) => status === 200)).toHaveLength(15);
  expect(statuses.filter((status) => status === 429)).toHaveLength(25);
  for (const { headers } of responses) {
    const seconds = Number(headers.get("x-ratelimit-reset"));
    // Express reports the reset as a Unix time, and Fastify as the seconds that remain.
    const left = seconds > 1e6 ? seconds - Date.now() / 1000 : seconds;
    expect(Math.abs(left - 57)).toBeLessThan(5);
  }
});

test("Fastify's routes have limits of their own", async () => {
  const url = await startFastify(caches[0]);
  const statuses = [];
  for (let times = 0; times < 3; times++) statuses.push((await fetch(`${url}strict`)).status);
  expect(statuses).toEqual([200, 200, 429]);
});

/** Creates a Fastify application that allows one request, and a function that sends it a request. */
async function newFastify(prefix, options) {
  const app = Fastify();
  undo.push(() => app.close());
  const store = fastifyStore(caches[0], { prefix });
  await app.register(fastifyRateLimit, { max: 1, timeWindow: 100_000, store, ...options });
  app.get("/", () => "hello");
  app.get("/own", { config: { rateLimit: { max: 1 } } }, () => "hello");
  // Added in version 10.3.
  const limit = app.createRateLimit?.();
  for (const [path, call] of [
    ["/refund", { refund: true }],
    ["/peek", { increment: false }],
  ]) {
    app.get(path, { config: { rateLimit: false } }, (request) => limit(request, call));
  }
  return (path = "/") => app.inject(path);
}

test.each(["/", "/own"])("Fastify applications count %s apart when their prefixes differ", async (path) => {
  const [shop, blog] = [await newFastify("shop:"), await newFastify("blog:")];

  const responses = [await shop(path), await blog(path), await shop(path), await blog(path)];

  expect(responses.map(({ statusCode }) => statusCode)).toEqual([200, 200, 429, 429]);
});

test("A Fastify store that the application constructs itself takes a nameSpace", async () => {
  const store = new (fastifyStore(caches[0]))({ nameSpace: "direct:" });

  await new Promise((done) => store.incr("one", done, 60_000, 1));

  expect(await caches[0].get("direct:one")).toBe(1);
});

test.each([
  [{ continueExceeding: true }, [10, 10, 10, 10]],
  [{ exponentialBackoff: true }, [10, 10, 20, 40]],
])("Fastify's %o locks out for longer", async (options, expected) => {
  const prefix = `${Object.keys(options)}:`;
  const call = await newFastify(prefix, options);

  const seen = [];
  for (const _ of expected) seen.push(Math.round((await call()).headers["x-ratelimit-reset"] / 10));

  expect(seen).toEqual(expected);
  const { value, expiresAt } = await caches[0].getEntry(`${prefix}127.0.0.1`);
  expect([value, Math.round((expiresAt - Date.now()) / 10_000)]).toEqual([4, expected.at(-1)]);
});

describe.skipIf(isPrevious)("@fastify/rate-limit 11", () => {
  test("reads a window without counting", async () => {
    const call = await newFastify("peek:");
    expect((await call("/peek")).json()).toMatchObject({ remaining: 1, ttl: 0 });

    expect((await call()).statusCode).toBe(200);

    const { remaining, ttl } = (await call("/peek")).json();
    expect([remaining, Math.round(ttl / 10_000)]).toEqual([0, 10]);
  });

  test("refunds a call, and leaves the end of its window", async () => {
    const call = await newFastify("refund:");
    await call();
    const { expiresAt } = await caches[0].getEntry("refund:127.0.0.1");

    expect((await call("/refund")).json()).toMatchObject({ remaining: 1, isExceeded: false });

    expect(await caches[0].getEntry("refund:127.0.0.1")).toMatchObject({ value: 0, expiresAt });
    expect([(await call()).statusCode, (await call()).statusCode]).toEqual([200, 429]);
  });

  test("refunds no more than was counted, and starts no window", async () => {
    const call = await newFastify("surplus:");
    expect((await call("/refund")).json()).toMatchObject({ remaining: 1, ttl: 0 });
    expect(await caches[0].has("surplus:127.0.0.1")).toBe(false);
    await call();

    const refunds = await Promise.all(Array.from({ length: 10 }, () => call("/refund")));

    expect(refunds.map((response) => response.json().remaining)).toEqual(Array(10).fill(1));
    expect(await caches[0].get("surplus:127.0.0.1")).toBe(0);
  });
});

describe.each([
  [
    "express-rate-limit",
    async (key, windowMs) => {
      const store = new RateLimitStore({ cache: caches[0], prefix: `any-express-${windowMs}:` });
      store.init({ windowMs });
      return (await store.increment(key)).totalHits;
    },
  ],
  [
    "@fastify/rate-limit",
    async (key, timeWindow) => {
      const call = await newFastify(`any-fastify-${timeWindow}:`, {
        max: 1000,
        timeWindow,
        keyGenerator: () => key,
      });
      return 1000 - (await call()).headers["x-ratelimit-remaining"];
    },
  ],
  [
    "rate-limiter-flexible",
    async (key, windowMs) => {
      const options = { storeClient: caches[0], points: 1000, duration: windowMs / 1000, keyPrefix: "" };
      return (await new (flexibleLimiter(flexible))(options).consume(key)).consumedPoints;
    },
  ],
])("The counters of %s", (library, count) => {
  test("take keys that the cluster would refuse, and numbers", async () => {
    for (const key of [...AWKWARD_KEYS, "", 42]) {
      expect([await count(key, 60_000), await count(key, 60_000)]).toEqual([1, 2]);
    }
  });

  test("take a window beyond the cluster's longest ttl", async () => {
    expect([await count("ever", 2 ** 50), await count("ever", 2 ** 50)]).toEqual([1, 2]);
  });

  // Skipped for rate-limiter-flexible, where a duration of 0 means a window that never ends.
  test.skipIf(library === "rate-limiter-flexible")("do not add up in a window of 0 ms", async () => {
    await count("none", 0);

    await vi.waitFor(async () => expect(await count("none", 0)).toBe(1), 20_000);
  });
});

describe("RateLimitStore", () => {
  const store = new RateLimitStore({ cache: caches[0], prefix: "store:" });
  store.init({ windowMs: 60_000 });

  test("counts, takes back and forgets", async () => {
    expect(await store.get("a")).toBeUndefined();
    expect((await store.increment("a")).totalHits).toBe(1);
    const { totalHits, resetTime } = await store.increment("a");
    expect(totalHits).toBe(2);
    expect(Math.round((resetTime - Date.now()) / 10_000)).toBe(6);
    await store.decrement("a");
    expect((await store.get("a")).totalHits).toBe(1);
    await store.resetKey("a");
    expect(await store.get("a")).toBeUndefined();
    await store.increment("b");
    await store.resetAll();
    expect(await store.get("b")).toBeUndefined();
  });

  test("owes nothing to a window for what was taken back after the last one", async () => {
    await store.decrement("late");
    expect(await store.get("late")).toBeUndefined();
    expect((await store.increment("late")).totalHits).toBe(1);
  });

  test("begins a new window when the old one has ended", async () => {
    const brief = new RateLimitStore({ cache: caches[0], prefix: "brief:" });
    brief.init({ windowMs: 50 });
    await brief.increment("a");
    await brief.increment("a");
    await vi.waitFor(async () => expect(await brief.get("a")).toBeUndefined(), 20_000);
    expect((await brief.increment("a")).totalHits).toBe(1);
  });
});

describe("rate-limiter-flexible", () => {
  const RateLimiterRinghold = flexibleLimiter(flexible);
  const limitersOf = (options) =>
    caches.map((storeClient) => new RateLimiterRinghold({ storeClient, duration: 60, ...options }));

  test("lets through what it may, over all clients", async () => {
    const limiters = limitersOf({ points: 20, keyPrefix: "many" });

    const results = await Promise.allSettled(
      Array.from({ length: 60 }, (_, index) => limiters[index % 2].consume("ip")),
    );

    const left = results
      .filter(({ status }) => status === "fulfilled")
      .map(({ value }) => value.remainingPoints);
    expect(left.sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, index) => index));
    const { reason } = results.find(({ status }) => status === "rejected");
    expect(reason).toBeInstanceOf(flexible.RateLimiterRes);
    expect(Math.round(reason.msBeforeNext / 10_000)).toBe(6);
  });

  test("blocks, rewards, sets and deletes", async () => {
    const [limiter, other] = limitersOf({ points: 2, keyPrefix: "one" });
    expect(await limiter.get("a")).toBeNull();
    expect((await limiter.consume("a")).isFirstInDuration).toBe(true);
    expect((await limiter.penalty("a", 3)).consumedPoints).toBe(4);
    expect((await limiter.reward("a", 3)).consumedPoints).toBe(1);
    await limiter.block("a", 600);
    await expect(other.consume("a")).rejects.toMatchObject({ remainingPoints: 0 });
    expect(Math.round((await other.get("a")).msBeforeNext / 60_000)).toBe(10);
    expect(await limiter.delete("a")).toBe(true);
    expect((await other.consume("a")).consumedPoints).toBe(1);
    await limiter.set("a", 1, 0);
    expect(await limiter.get("a")).toMatchObject({ consumedPoints: 1, msBeforeNext: -1 });
  });
});

test("express-slow-down delays each request after delayAfter by its exact count, over all servers", async () => {
  const counts = [];
  const delayMs = (count) => counts.push(count) && 0;
  const servers = caches.map((cache) => {
    const store = new RateLimitStore({ cache, prefix: "slow:" });
    return slowDown({ delayAfter: 20, delayMs, store, validate: false, keyGenerator: () => "one" });
  });

  for (let index = 0; index < 40; index++) await new Promise((next) => servers[index % 2]({}, {}, next));

  expect(counts).toEqual(Array.from({ length: 20 }, (_, index) => 21 + index));
  expect(await caches[0].get("slow:one")).toBe(40);
});
