// With the option `waitUntil`, all that a `getOrSet` leaves running is covered by the promises that it hands
// over before it returns. So a platform may freeze the process once those have resolved.

import { AsyncLocalStorage } from "node:async_hooks";
import { afterAll, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { type Cache, connect } from "../../../../src/index.ts";
import { start, stopNodes } from "../../../support/redis-nodes.ts";

let cache: Cache;
let other: Cache;
let pending: Promise<void>[];

beforeAll(async () => {
  const { url } = await start();
  cache = await connect(url, { timeout: 20_000, waitUntil: (work) => pending.push(work) });
  other = await connect(url, { timeout: 20_000 });
});
beforeEach(() => {
  pending = [];
});
afterAll(async () => {
  await Promise.all([cache.close(), other.close()]);
  await stopNodes();
});

/** Waits for the promises that were handed over so far, as a platform does. There must be exactly one. */
async function finish(): Promise<void> {
  expect(pending).toHaveLength(1);
  expect(await pending[0]).toBeUndefined();
  expect(pending).toHaveLength(1);
}

async function storeStale(key: string): Promise<void> {
  await other.set(key, "old", { ttl: 1, staleFor: "1h" });
  await vi.waitFor(async () => expect(await other.has(key)).toBe(false));
}

/** Returns a loader that takes longer than a read. */
const slowly = (value: string) => () => new Promise<string>((resolve) => setTimeout(resolve, 20, value));

test("getOrSet hands over the store of a loaded value, and nothing for a hit", async () => {
  await cache.getOrSet("miss", () => "loaded");
  await finish();

  expect(await other.get("miss")).toBe("loaded");
  expect(await cache.getOrSet("miss", () => "again")).toBe("loaded");
  expect(pending).toHaveLength(1);
});

test("getOrSet hands over the refresh of a stale value, up to its store", async () => {
  await storeStale("stale");

  expect(await cache.getOrSet("stale", slowly("new"))).toBe("old");
  await finish();

  expect(await other.get("stale")).toBe("new");
});

test("getOrSet hands over an early refresh, up to its store", async () => {
  await other.getOrSet("early", slowly("old"), "10s");
  await vi.waitFor(async () => expect(await other.get("early")).toBe("old"));
  await cache.getOrSet("early", () => "unused");
  // An early refresh is drawn at random. This makes it certain.
  using _ = vi.spyOn(Math, "random").mockReturnValue(0);

  expect(await cache.getOrSet("early", slowly("new"))).toBe("old");
  await finish();

  expect(await other.get("early")).toBe("new");
});

test("getOrSet hands over a load that goes on after its call is aborted", async () => {
  const abort = new AbortController();
  const load = () => {
    abort.abort();
    return slowly("late")();
  };

  await expect(cache.getOrSet("aborted", load, { signal: abort.signal })).rejects.toThrow("aborted");
  await finish();

  expect(await other.get("aborted")).toBe("late");
});

test("The promise resolves when a load or a refresh fails", async () => {
  const fail = () => Promise.reject(new Error("down"));
  await expect(cache.getOrSet("failing", fail)).rejects.toThrow("down");
  await finish();
  pending = [];
  await storeStale("failing");

  expect(await cache.getOrSet("failing", fail)).toBe("old");
  await finish();
});

test("A call's own waitUntil replaces the client's, and runs in the caller's asynchronous context", async () => {
  const request = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const waitUntil = () => seen.push(request.getStore());
  await storeStale("own:2");

  await Promise.all(
    ["1", "2"].map((id) => request.run(id, () => cache.view("own:").getOrSet(id, () => id, { waitUntil }))),
  );

  expect(seen.sort()).toEqual(["1", "2"]);
  expect(pending).toEqual([]);
});

test("getOrSet stores and returns its value when waitUntil throws, and tells onError", async () => {
  const onError = vi.fn();
  const waitUntil = () => {
    throw new Error("outside a request");
  };

  expect(await cache.getOrSet("thrown", () => "loaded", { waitUntil, onError })).toBe("loaded");

  await vi.waitFor(async () => expect(await other.get("thrown")).toBe("loaded"));
  expect(onError.mock.calls).toEqual([[new Error("outside a request"), { key: "thrown" }]]);
});
