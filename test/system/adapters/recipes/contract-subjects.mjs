// Every adapter and recipe behind one of two interfaces, for contract.spec.mjs. Each function takes a cache. A
// store has `set(key, value)` and `get(key)`; a limiter is a function that counts a call and returns the count.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { CACHE_MANAGER } from "@nestjs/cache-manager";
import { NestFactory } from "@nestjs/core";
import { ThrottlerStorage } from "@nestjs/throttler";
import { transformSync } from "esbuild";
import * as flexible from "rate-limiter-flexible";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { RingholdStore } from "ringhold/express-session";
import { KeyvRinghold } from "ringhold/keyv";
import { RingholdThrottlerStorage } from "ringhold/nestjs";
import { componentCacheHandler, pageCacheHandler } from "ringhold/next";
import { instrument } from "ringhold/opentelemetry";
import { fastifyStore, flexibleLimiter, RateLimitStore } from "ringhold/rate-limit";
import unstorageDriver from "ringhold/unstorage";

const manual = readFileSync(join(import.meta.dirname, "../../../../docs/recipes.md"), "utf8");
const WINDOW_MS = 600_000;
const BYTES = Buffer.from([0, 255, 65]);
const DATE = new Date(0);

/**
 * `sample` makes the richest value that the library passes to its store, by default a string. `goesOn` says that
 * a failure of the cache must not reject.
 */
export const STORES = {
  sessions: (cache) => {
    const store = new RingholdStore({ cache });
    const [set, get] = [store.set, store.get].map((method) => promisify(method).bind(store));
    return { set, get, sample: (text) => ({ cookie: {}, text }) };
  },
  keyv: (cache) => new KeyvRinghold(cache),
  apollo: (cache) => new ApolloCache(cache),
  opentelemetry: (cache) => new ApolloCache(instrument(cache)),
  bentocache: (cache) => ringholdDriver({}).factory({ cache, prefix: "bento" }),
  unstorage: (cache) => {
    const { setItemRaw: set, getItemRaw: get } = unstorageDriver({ cache, base: "base" });
    return { set, get, sample: (text) => Buffer.from(text) };
  },
  "Next.js pages": (cache) => {
    const Handler = pageCacheHandler(cache);
    return {
      set: (key, value) => new Handler({}).set(key, value),
      get: async (key) => (await new Handler({}).get(key))?.value,
      sample: (html) => ({ html, rscData: BYTES, pageData: { at: DATE } }),
      goesOn: true,
    };
  },
  "Next.js components": (cache) => {
    const { set, get } = componentCacheHandler(cache);
    return {
      set: (key, text) => set(key, { value: new Blob([text]).stream(), tags: [], timestamp: 1, expire: 600 }),
      get: (key) => get(key, []).then((entry) => entry && new Response(entry.value).text()),
      goesOn: true,
    };
  },
  "Better Auth": async (cache) => (await recipe("auth.ts", cache)).auth.options.secondaryStorage,
  "the NestJS recipe": async (cache) => {
    const { get, set } = (await nest(cache)).get(CACHE_MANAGER);
    return { get, set, sample: (text) => ({ text, bytes: BYTES }), goesOn: true };
  },
};

/** Each also takes the limit, unless a recipe has its own. */
export const LIMITERS = {
  express: (cache, limit) => {
    const store = new RateLimitStore({ cache });
    store.init({ windowMs: WINDOW_MS, limit });
    return async (key) => (await store.increment(key)).totalHits;
  },
  fastify: (cache, limit) => {
    const store = new (fastifyStore(cache))({});
    return async (key) => (await promisify((done) => store.incr(key, done, WINDOW_MS, limit))()).current;
  },
  flexible: (storeClient, points) => {
    const limiter = new (flexibleLimiter(flexible))({ storeClient, points, duration: WINDOW_MS / 1000 });
    return async (key) => (await limiter.penalty(key)).consumedPoints;
  },
  NestJS: (cache, limit) => throttled(new RingholdThrottlerStorage(cache), limit),
  "the NestJS recipe": async (cache, limit) =>
    Object.assign(throttled((await nest(cache)).get(ThrottlerStorage), limit), { goesOn: true }),
  "Better Auth": async (cache) => {
    const { increment } = await STORES["Better Auth"](cache);
    return Object.assign((key) => increment(`192.0.2.1|/${key}`, 600), { goesOn: true, neverPins: true });
  },
  Hono: async (cache) => {
    const { app } = await recipe("hono.ts", cache);
    app
      .get("/", (context) => context.json(context.get("rateLimit").used))
      .onError((error) => Promise.reject(error));
    return async (remoteAddress) =>
      (await app.request("/", {}, { incoming: { socket: { remoteAddress } } })).json();
  },
};

function throttled(storage, limit) {
  return async (key) => (await storage.increment(key, WINDOW_MS, limit, WINDOW_MS, "default")).totalHits;
}

async function nest(cache) {
  const { RingholdModule } = await recipe("ringhold.module.ts", cache);
  return NestFactory.createApplicationContext(RingholdModule, { logger: false, abortOnError: false });
}

/** Loads a new copy of a file of the manual, with this cache in place of its own, and without a database. */
async function recipe(name, cache) {
  const [printed] = new RegExp(`^// ${name}.*?(?=^\`\`\`)`, "ms").exec(manual);
  const text = printed
    .replace("createCache()", "globalThis.recipeCache")
    .replace("process.env.DATABASE_URL", '""');
  const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } };
  const folder = mkdtempSync(join(import.meta.dirname, "node_modules/.recipe-"));
  writeFileSync(join(folder, "main.mjs"), transformSync(text, { loader: "ts", tsconfigRaw }).code);
  globalThis.recipeCache = cache;
  return import(join(folder, "main.mjs")).finally(() => rmSync(folder, { recursive: true }));
}
