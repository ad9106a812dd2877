// Stores with the same prefix share their data, however they were created. One store for two users is refused.

import fastifyRateLimit from "@fastify/rate-limit";
import { BentoCache, bentostore } from "bentocache";
import { rateLimit } from "express-rate-limit";
import Fastify from "fastify";
import Keyv from "keyv";
import * as flexible from "rate-limiter-flexible";
import { connect } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { RingholdStore } from "ringhold/express-session";
import { KeyvRinghold } from "ringhold/keyv";
import { componentCacheHandler, pageCacheHandler } from "ringhold/next";
import { fastifyStore, flexibleLimiter, RateLimitStore } from "ringhold/rate-limit";
import unstorageDriver from "ringhold/unstorage";
import { createStorage } from "unstorage";
import { afterAll, beforeEach, describe, expect, test, vi } from "vitest";
import { isPrevious } from "./support.mjs";

const root = await connect(process.env.RINGHOLD_URL);
afterAll(() => root.close());
vi.spyOn(process, "emitWarning").mockImplementation(() => {});
const REFUSED = { code: "ERR_INVALID_OPTION" };
const WINDOW_MS = 600_000;

/** The same keys, as two processes see them. */
let cache;
let otherProcess;
beforeEach(() => {
  const prefix = `${crypto.randomUUID()}:`;
  [cache, otherProcess] = [root.view(prefix), root.view(prefix)];
});

/** Returns a function that sends a request through the middleware, and tells whether it passed. */
function expressLimiter(store, options) {
  const settings = { windowMs: WINDOW_MS, limit: 2, validate: false, legacyHeaders: false, ...options };
  const handler = (_request, _response, next) => next(false);
  const middleware = rateLimit({ store, keyGenerator: () => "ada", handler, ...settings });
  return () =>
    new Promise((resolve, reject) =>
      middleware({}, {}, (error) => (error ? reject(error) : resolve(error ?? true))),
    );
}

/** Each creates a limiter without a prefix. */
const LIMITERS = {
  "express-rate-limit": (cache, limit, windowMs = WINDOW_MS) =>
    expressLimiter(new RateLimitStore({ cache }), { limit, windowMs }),
  "rate-limiter-flexible": (storeClient, points, windowMs = WINDOW_MS) => {
    const limiter = new (flexibleLimiter(flexible))({ storeClient, points, duration: windowMs / 1000 });
    return () => limiter.consume("ada").then(Boolean, () => false);
  },
  "@fastify/rate-limit": (cache, max, timeWindow = WINDOW_MS) =>
    fastifyLimiter(cache, { max, timeWindow }, (scope) => scope.get("/", () => "hello")),
  "@fastify/rate-limit's preHandler": (cache, max, timeWindow = WINDOW_MS) =>
    fastifyLimiter(cache, { global: false }, (scope) =>
      scope.get("/", { preHandler: scope.rateLimit({ max, timeWindow }) }, () => "hello"),
    ),
};

function fastifyLimiter(cache, options, addRoute) {
  const app = Fastify();
  app.register(fastifyRateLimit, { ...options, keyGenerator: () => "ada", store: fastifyStore(cache) });
  app.register(async (scope) => void addRoute(scope));
  return async () => (await app.inject("/")).statusCode === 200;
}

async function passesOf(...limiters) {
  const passes = [];
  for (const limiter of limiters) passes.push(await limiter());
  return passes;
}

describe.each(Object.entries(LIMITERS))("Limiters of %s without a prefix", (_, create) => {
  test.each([
    [100, WINDOW_MS],
    [2, 2 * WINDOW_MS],
  ])("count apart from one that allows %i calls in %i ms", async (limit, windowMs) => {
    const other = create(cache, limit, windowMs);
    const login = create(cache, 2);

    await passesOf(other, other, other);

    expect(await passesOf(login, login, login)).toEqual([true, true, false]);
  });

  test("count together when they are equal, in whichever order processes create them", async () => {
    const [login] = [create(cache, 2), create(cache, 2)];
    const [, remoteLogin] = [create(otherProcess, 2), create(otherProcess, 2)];

    expect(await passesOf(login, remoteLogin, login, remoteLogin)).toEqual([true, true, false, false]);
  });

  test("count together when concurrent requests each create theirs", async () => {
    const passes = await Promise.all(Array.from({ length: 10 }, () => create(cache, 2)()));

    expect(passes.filter(Boolean)).toHaveLength(2);
  });
});

test.each([
  ["express-rate-limit", "rl:600000:2:0:ada"],
  ["rate-limiter-flexible", "rlflx:600000:2:0:ada"],
  ["@fastify/rate-limit", "fastify-rate-limit-600000:2:0:ada"],
  ["@fastify/rate-limit's preHandler", "fastify-rate-limit-60000:1000:0:600000:2:0:ada"],
])("A limiter of %s without a prefix continues the count that 0.11.0 stored at %s", async (name, key) => {
  await cache.increment(key, 1, WINDOW_MS);
  const limiter = LIMITERS[name](cache, 2);

  expect(await passesOf(limiter, limiter)).toEqual([true, false]);
});

test("Express limiters with one prefix count together, and a store without a limiter resets them", async () => {
  const store = (own) => new RateLimitStore({ cache: own, prefix: "one:" });
  expressLimiter(store(cache), { windowMs: 2 * WINDOW_MS });
  const [one, two] = [expressLimiter(store(cache)), expressLimiter(store(otherProcess))];

  expect(await passesOf(one, two, one)).toEqual([true, true, false]);
  await store(cache).resetKey("ada");
  expect(await passesOf(one)).toEqual([true]);
});

describe.each([undefined, "own:"])("A RateLimitStore with the prefix %s", (prefix) => {
  test.each([{ windowMs: 1000 }, { limit: 3 }])("refuses a second limiter with %o", async (options) => {
    vi.spyOn(console, "error").mockImplementation(() => {});
    const store = new RateLimitStore({ cache, prefix });
    expressLimiter(store);

    await expect((async () => expressLimiter(store, options)())()).rejects.toMatchObject(REFUSED);
  });

  test("counts for a second limiter that equals the first", async () => {
    const store = new RateLimitStore({ cache, prefix });
    const one = expressLimiter(store);
    const two = expressLimiter(store);

    expect(await passesOf(one, two, one)).toEqual([true, true, false]);
  });
});

describe.each([
  [
    "Keyv",
    isPrevious ? "keyv:a" : "a",
    (cache, namespace) => new Keyv({ store: new KeyvRinghold(cache), ...(namespace && { namespace }) }),
  ],
  ["ApolloCache", "apollo:a", (cache, prefix) => new ApolloCache(cache, { prefix })],
  ["unstorage", "a", (cache, base) => createStorage({ driver: unstorageDriver({ cache, base }) })],
  [
    "bentocache",
    "bentocache:a",
    (cache, prefix) => {
      const stores = { one: bentostore().useL2Layer(ringholdDriver({ cache, ...(prefix && { prefix }) })) };
      const bento = new BentoCache({ default: "one", stores });
      return { get: (key) => bento.get({ key }), set: (key, value) => bento.set({ key, value }) };
    },
  ],
])("Stores of %s", (_, key, create) => {
  test(`share the key ${key} without a prefix, when concurrent requests each create theirs`, async () => {
    await create(otherProcess).set("a", "one");

    const values = await Promise.all(Array.from({ length: 10 }, () => create(cache).get("a")));

    expect(values).toEqual(Array(10).fill("one"));
    expect(await cache.has(key)).toBe(true);
  });

  test("share a value only with those that have the same prefix", async () => {
    await create(cache, "users").set("a", "one");

    const values = await Promise.all(["users", "products"].map((prefix) => create(cache, prefix).get("a")));

    expect(values.map((value) => value ?? null)).toEqual(["one", null]);
  });
});

test("KeyvRinghold refuses a Keyv with a namespace after one without", () => {
  const store = new KeyvRinghold(cache);
  new Keyv({ store });

  expect(() => new Keyv({ store, namespace: "profiles" })).toThrow(/one for each Keyv/);
});

test("KeyvRinghold serves two Keyv instances with one namespace, whatever the text of its listeners", async () => {
  const store = new KeyvRinghold(cache).on("error", function (error) {
    this.emit("failure", error);
  });
  const [one, two] = [1, 2].map(() => new Keyv({ store, namespace: "users" }));

  await one.set("7", "Ada");

  expect(await two.get("7")).toBe("Ada");
});

test("KeyvRinghold refuses a second Keyv with another namespace, and lets the first change its own", async () => {
  const store = new KeyvRinghold(cache).on("error", () => {});
  const keyv = new Keyv({ store, namespace: "draft" });
  keyv.namespace = "cards";

  expect(() => new Keyv({ store, namespace: "profiles" })).toThrow(/one for each Keyv/);

  await keyv.set("7", 1);
  expect(await cache.has("cards:7")).toBe(true);
});

test.runIf("useKeyPrefix" in new Keyv()).each([
  ["7", "users:7"],
  ["users:7", "7"],
])("KeyvRinghold keeps the key %s and refuses %s when useKeyPrefix is off", async (first, second) => {
  const options = { namespace: "users", useKeyPrefix: false, throwOnErrors: true };
  const keyv = new Keyv({ store: new KeyvRinghold(cache), ...options });
  await keyv.set(first, "one");

  for (const call of [() => keyv.set(second, "another"), () => keyv.get(second)])
    await expect(call()).rejects.toMatchObject({ code: "ERR_INVALID_ARGUMENT" });

  expect(await keyv.get(first)).toBe("one");
});

test.runIf("useKeyPrefix" in new Keyv())(
  "KeyvRinghold deletes the keys that its iterator yields when useKeyPrefix is off",
  async () => {
    const options = { namespace: "listed", useKeyPrefix: false, throwOnErrors: true };
    const keyv = new Keyv({ store: new KeyvRinghold(cache), ...options });
    await keyv.set("listed:7", "one");
    await keyv.set("8", "another");

    for await (const [key] of keyv.iterator()) await keyv.delete(key);

    expect([await keyv.get("listed:7"), await keyv.get("8")]).toEqual([undefined, undefined]);
  },
);

test.each([
  ["serializer", (options) => new RingholdStore({ cache, ...options })],
  ["resetExpiryOnChange", (options) => new RateLimitStore({ cache, ...options })],
  ["nameSpace", (options) => fastifyStore(cache, options)],
  ["namespace", (options) => new ApolloCache(cache, options)],
  ["host", (options) => unstorageDriver({ cache, base: "a", driver: "ringhold/unstorage", ...options })],
  ["connection", (options) => ringholdDriver({ cache, ...options })],
  ["keyPrefix", (options) => pageCacheHandler(cache, options)],
  ["keepStaticPages", (options) => componentCacheHandler(cache, options)],
])("An adapter refuses the option %s of another store", (option, create) => {
  create({ [option]: undefined });

  expect(() => create({ [option]: "given" })).toThrow(`has no option ${option}`);
});
