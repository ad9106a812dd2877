// Every adapter while its cache is down, and after that has restarted empty. No adapter may hang, answer from
// what it remembers, or need a restart of its own.

import { promisify } from "node:util";
import * as flexible from "rate-limiter-flexible";
import { connect, startNode } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { RingholdStore } from "ringhold/express-session";
import { KeyvRinghold } from "ringhold/keyv";
import { RingholdThrottlerStorage } from "ringhold/nestjs";
import { componentCacheHandler, pageCacheHandler } from "ringhold/next";
import { fastifyStore, flexibleLimiter, RateLimitStore } from "ringhold/rate-limit";
import unstorageDriver from "ringhold/unstorage";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";

let node = await startNode({ listen: "127.0.0.1:0" });
const cache = await connect(node.url, { timeout: 3_000 });
afterAll(async () => {
  await cache.close();
  await node.stop();
});

const call = (store, name, ...args) => promisify(store[name]).call(store, ...args);
const FAILURE = { code: expect.stringMatching(/^ERR_(UNREACHABLE|TIMEOUT)$/) };
const SESSION = { cookie: {} };

const sessions = new RingholdStore({ cache });
const unstorage = unstorageDriver({ cache, base: "base" });
const plain = (store) => ({ set: () => store.set("a", "1"), get: () => store.get("a") });
const STORES = Object.entries({
  sessions: { set: () => call(sessions, "set", "a", SESSION), get: () => call(sessions, "get", "a") },
  unstorage: { set: () => unstorage.setItem("a", "1"), get: () => unstorage.getItem("a") },
  keyv: plain(new KeyvRinghold(cache.view("keyv:"))),
  bentocache: plain(ringholdDriver({}).factory({ cache, prefix: "bento" })),
  apollo: plain(new ApolloCache(cache)),
});

const [pages, components] = [new (pageCacheHandler(cache))({}), componentCacheHandler(cache)];
const HANDLERS = Object.entries({
  pages: { set: () => pages.set("/", null), get: () => pages.get("/") },
  components: {
    set: () => components.set("a", { value: new Blob([]).stream(), tags: [], timestamp: 1, expire: 600 }),
    get: () => components.get("a", []),
  },
});

const express = new RateLimitStore({ cache });
express.init({ windowMs: 600_000, limit: 1 });
const fastify = new (fastifyStore(cache))({});
const points = new (flexibleLimiter(flexible))({ storeClient: cache, points: 1, duration: 600 });
const nest = new RingholdThrottlerStorage(cache);
const LIMITERS = Object.entries({
  express: async () => (await express.increment("a")).totalHits,
  fastify: async () => (await promisify((done) => fastify.incr("a", done, 600_000, 1))()).current,
  flexible: async () => (await points.penalty("a")).consumedPoints,
  nest: async () => (await nest.increment("a", 600_000, 1, 600_000, "default")).totalHits,
});

async function flood() {
  for (const [, hit] of LIMITERS) for (let count = 0; count < 10; count++) await hit();
}

describe("While the cache is down", () => {
  beforeAll(async () => {
    for (const [, { set, get }] of [...STORES, ...HANDLERS]) expect(await set().then(get)).toBeTruthy();
    await flood();
    await node.stop();
  });

  test.each(LIMITERS)("the %s limiter soon rejects, even during a flood", async (_, hit) => {
    await vi.waitFor(() => expect(hit()).rejects.toMatchObject(FAILURE), 20_000);
  });

  test.each(STORES)("the %s store rejects reads and writes", async (_, { set, get }) => {
    for (const action of [get, set]) await expect(action()).rejects.toMatchObject(FAILURE);
  });

  test.each(HANDLERS)("the Next.js handler for %s misses", async (_, { get }) => {
    expect(await get()).toBeFalsy();
  });
});

describe("After the cache has restarted empty", () => {
  beforeAll(async () => {
    node = await startNode({ listen: new URL(node.url).host });
    await vi.waitFor(() => cache.ping(), 30_000);
  });

  test.each([...STORES, ...HANDLERS])(
    "the adapter for %s misses, and stores again",
    async (_, { set, get }) => {
      expect(await get()).toBeFalsy();
      expect(await set().then(get)).toBeTruthy();
    },
  );

  test.each(LIMITERS)("the %s limiter counts from one", async (_, hit) => {
    expect([await hit(), await hit()]).toEqual([1, 2]);
  });
});

describe("After the cache was cleared under a running application", () => {
  beforeAll(async () => {
    await call(sessions, "get", "a");
    await flood();
    await cache.clear();
  });

  test("touch does not bring back the session that a request had read", async () => {
    await call(sessions, "touch", "a", SESSION);

    expect(await call(sessions, "get", "a")).toBeNull();
  });

  test.each(LIMITERS)("the %s limiter soon forgets a flood", async (_, hit) => {
    await vi.waitFor(async () => expect(await hit()).toBe(1), 20_000);
  });
});
