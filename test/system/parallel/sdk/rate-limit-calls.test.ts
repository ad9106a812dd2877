// How many requests the rate limit stores send to a node.

import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { fastifyStore, RateLimitStore } from "../../../../src/adapters/rate-limit.ts";
import { type Cache, connect, type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { countRequests } from "../../../support/request-count.ts";

let node: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0" });
  cache = await connect(node.url, { timeout: 5_000 });
});
afterEach(() => void vi.useRealTimers());
afterAll(async () => {
  await cache.close();
  await node.stop();
});

function expressStore(options = {}): RateLimitStore {
  const store = new RateLimitStore({ cache, prefix: "calls:" });
  store.init({ windowMs: 60_000, limit: 5, ...options });
  return store;
}

/** Makes 50 calls while the adapter's clock is frozen, and returns how many requests the node got. */
async function flood(call: () => Promise<number>): Promise<number> {
  vi.useFakeTimers({ toFake: ["Date"] });
  const before = await countRequests([node]);
  for (let count = 1; count <= 50; count++) expect(await call()).toBe(count);
  return (await countRequests([node])) - before;
}

const floodExpress = (store: RateLimitStore, key: string) =>
  flood(async () => (await store.increment(key)).totalHits);

test("increment sends one request, and reports the end of a window that another process began", async () => {
  await cache.increment("calls:ada", 1, "30s");
  const { expiresAt } = (await cache.getEntry("calls:ada"))!;
  const before = await countRequests([node]);

  expect(await expressStore().increment("ada")).toEqual({ totalHits: 2, resetTime: new Date(expiresAt!) });

  expect((await countRequests([node])) - before).toBe(1);
});

test.each([
  [8, {}],
  [50, { limit: () => 5 }],
  [50, { skipFailedRequests: true }],
])("increment sends %i requests for 50 calls at a limit of 5, with %o", async (requests, options) => {
  expect(await floodExpress(expressStore(options), `flood ${Object.keys(options)}`)).toBe(requests);
});

test.each([
  [8, {}],
  [18, { ban: 10 }],
  [95, { continueExceeding: true }],
])("incr sends %i requests for 50 calls at a limit of 5, with %o", async (requests, options) => {
  const store = new (fastifyStore(cache))(options);
  const call = () =>
    new Promise<number>((resolve) =>
      store.incr(`${requests}`, (_, result) => resolve(result!.current), 60_000, 5),
    );

  expect(await flood(call)).toBe(requests);
});

test("increment sends the calls of a flood after a second, less those that were taken back", async () => {
  const store = expressStore();
  await floodExpress(store, "later");
  await store.decrement("later");
  expect(await store.get("later")).toMatchObject({ totalHits: 49 });

  vi.advanceTimersByTime(1_000);
  await store.increment("later");

  expect(await cache.get("calls:later")).toBe(50);
});

test.each([
  ["its own resetKey", 0, (store: RateLimitStore, key: string) => store.resetKey(key)],
  ["its own resetAll", 0, (store: RateLimitStore) => store.resetAll()],
  ["another process's resetKey", 1_000, (_: RateLimitStore, key: string) => expressStore().resetKey(key)],
])("increment returns 1 in a flood after %s and %i ms", async (key, ms, reset) => {
  const store = expressStore();
  await floodExpress(store, key);

  await reset(store, key);
  vi.advanceTimersByTime(ms);

  expect(await store.increment(key)).toMatchObject({ totalHits: 1 });
});
