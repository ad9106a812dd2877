// What the adapters' entries become on a full node: pinned (never evicted), or evicted last.

import { promisify } from "node:util";
import { BentoCache, bentostore } from "bentocache";
import * as flexible from "rate-limiter-flexible";
import { connect } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { RingholdStore } from "ringhold/express-session";
import { KeyvRinghold } from "ringhold/keyv";
import { componentCacheHandler, pageCacheHandler } from "ringhold/next";
import { fastifyStore, flexibleLimiter, RateLimitStore } from "ringhold/rate-limit";
import unstorageDriver from "ringhold/unstorage";
import { afterAll, expect, test } from "vitest";
import { fillPinnedQuota, smallCache } from "./support.mjs";

const root = await connect(process.env.RINGHOLD_URL);
afterAll(() => root.close());

const call = (store, name, ...args) => promisify(store[name]).call(store, ...args);

test.each([
  ["sessions", (cache) => call(new RingholdStore({ cache }), "set", "a", { cookie: {} })],
  ["keyv", (cache) => new KeyvRinghold(cache).setMany([{ key: "a", value: 1 }])],
  ["unstorage", (cache) => unstorageDriver({ cache, base: "base" }).setItem("a", "1")],
  ["bentocache", (cache) => ringholdDriver({}).factory({ cache }).set("a", "1")],
  ["apollo", (cache) => new ApolloCache(cache).set("a", "1")],
  ["next", (cache) => new (pageCacheHandler(cache))({}).set("/", null)],
  ["express-rate-limit", (cache) => new RateLimitStore({ cache }).increment("a")],
  ["fastify", (cache) => new Promise((done) => new (fastifyStore(cache))({}).incr("a", done, 60_000, 1))],
  [
    "flexible",
    (storeClient) => new (flexibleLimiter(flexible))({ storeClient, points: 1, duration: 60 }).consume("a"),
  ],
])("The adapter for %s pins what it writes to a pinned view", async (name, write) => {
  const view = root.view(`${name}:`, { pinned: true });

  await write(view);

  const { value: key } = await view.keys().next();
  expect(await view.getEntry(key, { read: "quorum" })).toMatchObject({ pinned: true });
});

test("Sessions, counters and the records of invalidated tags outlast cached values in a full node", async () => {
  const cache = await smallCache();
  const stores = { shared: bentostore().useL2Layer(ringholdDriver({ cache })) };
  await new RingholdStore({ cache }).set("ada", { cookie: {} });
  await new RateLimitStore({ cache }).increment("ada");
  await new (flexibleLimiter(flexible))({ storeClient: cache, points: 1, duration: 600 }).block("ada", 600);
  await componentCacheHandler(cache).updateTags(["_N_T_/prices"]);
  await new BentoCache({ default: "shared", stores }).deleteByTag({ tags: ["prices"] });
  const kept = [];
  for await (const key of cache.keys()) kept.push(key);
  await cache.set("control", 1);

  // Write four times the node's memory. Each entry is also read, so eviction prefers the idle ones.
  for (let index = 0; index < 1024; index++) {
    await cache.set(`filler:${index}`, "x".repeat(64 * 1024));
    await cache.has(`filler:${index}`);
  }

  expect(await cache.has("control")).toBe(false);
  expect((await cache.getMany(kept)).map((value) => value !== undefined)).toEqual(Array(6).fill(true));
});

test.each([
  ["Pinned sessions fail with ERR_FULL at half of a node", true, "ERR_FULL"],
  ["Other sessions never fail, and leave room for pinned entries", false, true],
])("%s", async (_, pinned, expected) => {
  const cache = await smallCache();
  const store = new RingholdStore({ cache, pinned });
  const session = { cookie: {}, data: "x".repeat(64 * 1024) };

  const fill = async () => {
    for (let id = 0; id < 400; id++) await store.set(`${id}`, session);
    return cache.set("pinned", session, { pinned: true });
  };

  expect(await fill().catch(({ code }) => code)).toBe(expected);
});

test.each([
  ["set", (store, session) => call(store, "set", "ada", session)],
  ["compareAndSet", (store, session) => call(store, "compareAndSet", "ada", "ada", session)],
])(
  "A session store's %s saves a logout that grows the session when the quota is used up",
  async (_, save) => {
    const cache = await smallCache();
    const store = new RingholdStore({ cache, pinned: true });
    await call(store, "set", "ada", { cookie: {}, user: 1 });
    await fillPinnedQuota(cache);
    const loggedOut = { cookie: {}, user: null, flash: "You have logged out. ".repeat(20) };

    await expect(call(store, "set", "new", loggedOut)).rejects.toMatchObject({ code: "ERR_FULL" });
    await save(store, loggedOut);

    expect(await call(store, "all")).toEqual([{ ...loggedOut, id: "ada" }]);
    await call(store, "destroy", "ada");
    expect(await call(store, "get", "ada")).toBeNull();
  },
);
