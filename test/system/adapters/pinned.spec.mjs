// Tests pinned (never evicted) entries through the adapters, including pinned sessions on a full node.

import { promisify } from "node:util";
import * as flexible from "rate-limiter-flexible";
import { connect } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { RingholdStore } from "ringhold/express-session";
import { KeyvRinghold } from "ringhold/keyv";
import { pageCacheHandler } from "ringhold/next";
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

test("Pinned sessions outlive unpinned ones in a full node, and fail with ERR_FULL at half of it", {
  tags: "soak",
}, async () => {
  const cache = await smallCache();
  const [pinned, plain] = [true, false].map(
    (pinned) => new RingholdStore({ cache, prefix: `${pinned}:`, pinned }),
  );
  const session = { cookie: {}, data: "x".repeat(64 * 1024) };
  for (const store of [pinned, plain]) {
    for (let id = 0; id < 20; id++) await call(store, "set", `${id}`, session);
  }

  // Write four times the node's memory. Each entry is also read, so eviction prefers the idle sessions.
  for (let index = 0; index < 1024; index++) {
    await cache.set(`filler:${index}`, session.data);
    await cache.has(`filler:${index}`);
  }

  expect(await call(plain, "length")).toBeLessThan(20);
  expect(await call(pinned, "length")).toBe(20);
  const fill = async () => {
    for (let id = 20; id < 256; id++) await call(pinned, "set", `${id}`, session);
  };
  await expect(fill()).rejects.toMatchObject({ code: "ERR_FULL" });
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
