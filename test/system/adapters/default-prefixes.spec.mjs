// Two adapters of one cache that were given no prefix, or one store for two users: they are kept apart or refused.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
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
import { afterAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";

const root = await connect(process.env.RINGHOLD_URL, { timeout: 10_000 });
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

const LIMITERS = {
  "express-rate-limit": (cache, limit) => expressLimiter(new RateLimitStore({ cache }), { limit }),
  "rate-limiter-flexible": (storeClient, points) => {
    const limiter = new (flexibleLimiter(flexible))({ storeClient, points, duration: WINDOW_MS / 1000 });
    return () => limiter.consume("ada").then(Boolean, () => false);
  },
  "@fastify/rate-limit": (cache, max) => {
    const app = Fastify().register(fastifyRateLimit, {
      max,
      timeWindow: WINDOW_MS,
      store: fastifyStore(cache),
    });
    app.register(async (scope) => scope.get("/", () => "hello"));
    return async () => (await app.inject("/")).statusCode === 200;
  },
};

async function passesOf(...limiters) {
  const passes = [];
  for (const limiter of limiters) passes.push(await limiter());
  return passes;
}

/** Returns a function that evaluates a module anew, after writing it with this many empty lines in front. */
function reloader() {
  const folder = mkdtempSync(join(import.meta.dirname, ".reload-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [file, require] = [join(folder, "app.cjs"), createRequire(import.meta.url)];
  return async (create, lines = 0) => {
    await new Promise(setImmediate);
    writeFileSync(file, `${"\n".repeat(lines)}exports.made = globalThis.create();`);
    globalThis.create = create;
    delete require.cache[file];
    return require(file).made;
  };
}

describe.each(Object.entries(LIMITERS))("Limiters of %s without a prefix", (_, create) => {
  test.each([2, 100])("count apart when the other's limit is %i", async (limit) => {
    const other = create(cache, limit);
    const login = create(cache, 2);

    await passesOf(other, other, other);

    expect(await passesOf(login, login, login)).toEqual([true, true, false]);
  });

  test("count apart when a loop creates them, and together with the same one of another process", async () => {
    const [[one, two], [remote]] = [cache, otherProcess].map((own) => [1, 2].map(() => create(own, 2)));

    expect(await passesOf(one, two, remote, two, one)).toEqual([true, true, true, true, false]);
  });

  test("count together when concurrent requests each create theirs", async () => {
    const request = () => create(cache, 2)();
    const requests = (length) => Promise.all(Array.from({ length }, () => Promise.resolve().then(request)));

    const passes = [await requests(1), await requests(10)].flat();

    expect(passes.filter(Boolean)).toHaveLength(2);
  });
});

test.each(["express-rate-limit", "rate-limiter-flexible"])(
  "%s keeps its count in a hot reload",
  async (name) => {
    const [load, create] = [reloader(), () => LIMITERS[name](cache, 2)];

    expect(await passesOf(await load(create), await load(create), await load(create))).toEqual([
      true,
      true,
      false,
    ]);
  },
);

test.each(["express-rate-limit", "rate-limiter-flexible"])(
  "Limiters of %s count together when the very first requests each create theirs",
  async (name) => {
    const passes = await Promise.all(Array.from({ length: 10 }, () => LIMITERS[name](cache, 2)()));

    expect(passes.filter(Boolean)).toHaveLength(2);
  },
);

test("Fastify's limiters without a route count together when concurrent requests each create theirs", async () => {
  const app = Fastify();
  await app.register(fastifyRateLimit, { global: false, store: fastifyStore(cache) });
  const request = () =>
    app.createRateLimit({ max: 2, timeWindow: WINDOW_MS })({ ip: "ada", routeOptions: {} });

  const results = await Promise.all(Array.from({ length: 10 }, request));

  expect(results.filter(({ isExceeded }) => !isExceeded)).toHaveLength(2);
});

test("Fastify's limiters without a route count apart", async () => {
  const app = Fastify();
  await app.register(fastifyRateLimit, { global: false, store: fastifyStore(cache, { prefix: "own:" }) });
  for (const path of ["/a", "/b"])
    app.get(path, { preHandler: app.rateLimit({ max: 1, timeWindow: WINDOW_MS }) }, () => "hello");

  const statuses = await passesOf(
    ...["/a", "/b", "/a"].map((path) => async () => (await app.inject(path)).statusCode),
  );

  expect(statuses).toEqual([200, 200, 429]);
});

test.each([
  ["together", WINDOW_MS, [true, true, false]],
  ["apart", 2 * WINDOW_MS, [true, true, true]],
])(
  "Express limiters with one prefix count %s when the second window is %i ms",
  async (_, windowMs, passes) => {
    const one = expressLimiter(new RateLimitStore({ cache, prefix: "one:" }));
    const two = expressLimiter(new RateLimitStore({ cache, prefix: "one:" }), { windowMs });

    expect(await passesOf(one, one, two)).toEqual(passes);
  },
);

test("RateLimitStore refuses to count for a second limiter", async () => {
  vi.spyOn(console, "error").mockImplementation(() => {});
  const store = new RateLimitStore({ cache });
  expressLimiter(store);

  await expect((async () => expressLimiter(store, { windowMs: 1000 })())()).rejects.toMatchObject(REFUSED);
});

describe.each([
  ["Keyv", (cache) => new Keyv({ store: new KeyvRinghold(cache), throwOnErrors: true })],
  ["ApolloCache", (cache) => new ApolloCache(cache)],
  ["unstorage", (cache) => ({ get: unstorageDriver({ cache }).getItem })],
  [
    "bentocache",
    (cache) => {
      const stores = { one: bentostore().useL2Layer(ringholdDriver({ cache })) };
      return { get: (key) => new BentoCache({ default: "one", stores }).get({ key }) };
    },
  ],
])("%s without a prefix", (_, create) => {
  test("is refused beside another one", async () => {
    const use = async () => {
      for (const store of [create(cache), create(cache)]) await store.get("a");
    };

    await expect(use()).rejects.toMatchObject(REFUSED);
  });

  test("works after a hot reload of an edited file", async () => {
    const load = reloader();

    for (const lines of [0, 0, 5]) await (await load(() => create(cache), lines)).get("a");
  });
});

test("ApolloCache without a prefix is refused when another file has created one earlier", async () => {
  await reloader()(Reflect.construct.bind(undefined, ApolloCache, [cache]));
  await new Promise(setImmediate);

  expect(() => new ApolloCache(cache)).toThrow(/app\.cjs: set its prefix/);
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
