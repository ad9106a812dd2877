// Redis takes numbers as text, so applications pass TTLs straight from environment variables. Each adapter must
// read them in the unit of its library's Redis store.

import { createRequire } from "node:module";
import { promisify } from "node:util";
import { createCache } from "cache-manager";
import * as flexible from "rate-limiter-flexible";
import { connect } from "ringhold";
import { ApolloCache } from "ringhold/apollo";
import { ringholdDriver } from "ringhold/bentocache";
import { RingholdStore } from "ringhold/express-session";
import { KeyvRinghold } from "ringhold/keyv";
import { flexibleLimiter, RateLimitStore } from "ringhold/rate-limit";
import unstorageDriver from "ringhold/unstorage";
import { afterAll, expect, test } from "vitest";

const root = await connect(process.env.RINGHOLD_URL);
afterAll(() => root.close());

const { Keyv } = createRequire(createRequire(import.meta.url).resolve("cache-manager"))("keyv");
const manager = (cache, ttl) => createCache({ stores: [new Keyv({ store: new KeyvRinghold(cache) })], ttl });
const limiter = (storeClient) => new (flexibleLimiter(flexible))({ storeClient, points: 5, duration: 600 });

function saveSession(cache, ttl) {
  const store = new RingholdStore({ cache, ttl });
  return promisify(store.set).call(store, "a", { cookie: {} });
}

function countRequest(cache, windowMs) {
  const store = new RateLimitStore({ cache });
  store.init({ windowMs });
  return store.increment("a");
}

async function entryAfter(write) {
  const view = root.view(`${crypto.randomUUID()}:`);
  await write(view);
  return view.getEntry((await view.keys().next()).value, { read: "quorum" });
}

test.each([
  ["cache-manager's set", (cache) => manager(cache, "600000").set("a", 1)],
  ["cache-manager's mset", (cache) => manager(cache).mset([{ key: "a", value: 1, ttl: "600000" }])],
  ["Keyv with a unit", (cache) => new KeyvRinghold(cache).set("a", "1", "10m")],
  ["bentocache", (cache) => ringholdDriver({}).factory({ cache }).set("a", "1", "600000")],
  ["unstorage", (cache) => unstorageDriver({ cache, ttl: "600" }).setItem("a", "1")],
  ["Apollo", (cache) => new ApolloCache(cache).set("a", "1", { ttl: "600" })],
  ["sessions", (cache) => saveSession(cache, "600")],
  ["sessions with a function", (cache) => saveSession(cache, () => "600")],
  ["express-rate-limit", (cache) => countRequest(cache, "600000")],
  ["rate-limiter-flexible's consume", (cache) => limiter(cache).consume("a", "2")],
  ["rate-limiter-flexible's set", (cache) => limiter(cache).set("a", "2", "600")],
])("A TTL of ten minutes as text is kept for %s", async (_, write) => {
  const { expiresAt } = await entryAfter(write);

  expect(Math.round((expiresAt - Date.now()) / 60_000)).toBe(10);
});

test.each(["", "0", null, Number.NaN])("KeyvRinghold stores without a TTL when given %o", async (ttl) => {
  const entry = await entryAfter((cache) => new KeyvRinghold(cache).set("a", "1", ttl));

  expect(entry).toEqual({ value: "1", version: expect.any(Number) });
});

test("KeyvRinghold refuses a TTL that is neither a number nor a duration", async () => {
  const stored = new KeyvRinghold(root.view("refused:")).set("a", "1", "soon");

  await expect(stored).rejects.toMatchObject({ code: "ERR_INVALID_ARGUMENT" });
});

test("ApolloCache refuses a TTL of NaN", async () => {
  const stored = new ApolloCache(root.view("refused:")).set("a", "1", { ttl: Number.NaN });

  await expect(stored).rejects.toMatchObject({ code: "ERR_INVALID_ARGUMENT" });
});
