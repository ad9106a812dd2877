// Loads and rate limiters on a real node: a loaded value is returned, and what goes wrong can be seen.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { type Cache, connect, type EmbeddedNode, loaded, startNode } from "../../../../src/index.ts";

let node: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0", memory: "8Mi" });
  cache = await connect(node.url, { timeout: 20_000 });
});
afterAll(async () => {
  await cache.close();
  await node.stop();
});

function tracedErrors(): readonly unknown[] {
  const events: unknown[] = [];
  const listen = (event: unknown) => void events.push(event);
  subscribe("tracing:ringhold:call:error", listen);
  onTestFinished(() => void unsubscribe("tracing:ringhold:call:error", listen));
  return events;
}

test.each([0, "0s", -5, Number.NaN] as const)(
  "getOrSet returns the value when loaded gives a period of %s",
  async (period) => {
    for (const name of ["ttl", "staleFor", "emptyFor"])
      expect(await cache.getOrSet(`${name}${period}`, () => loaded(1, { ttl: 60_000, [name]: period }))).toBe(
        1,
      );

    await vi.waitFor(async () => expect(await cache.get(`staleFor${period}`)).toBe(1));
    expect(await cache.get(`ttl${period}`)).toBeUndefined();
  },
);

test("getOrSet publishes key and error on the diagnostics channel when a refresh throws", async () => {
  const events = tracedErrors();
  const error = new Error("the database is down");
  await cache.set("stale", 1, { ttl: 1, staleFor: "1h" });

  await vi.waitFor(async () => {
    expect(await cache.getOrSet("stale", () => Promise.reject(error), { ttl: 1, staleFor: "1h" })).toBe(1);
    expect(events).toContainEqual({ operation: "refresh", key: "stale", error });
  });
});

test("stats counts a load error when a refresh returns a value that contains a function", async () => {
  const client = node.cache({ timeout: 20_000 });
  const options = { ttl: 1, staleFor: "1h", onError: vi.fn() } as const;
  await client.set("unstorable", 1, { ttl: 1, staleFor: "1h" });

  await vi.waitFor(async () => {
    expect(await client.getOrSet("unstorable", () => ({ run: () => 1 }), options)).toBe(1);
    expect(options.onError).toHaveBeenCalled();
    expect(client.stats().loadErrors).toBe(options.onError.mock.calls.length);
  });
});

test("Reads bypass the near cache when the cluster's read mode is quorum, unless they ask for one", async () => {
  const strict = await startNode({ listen: "127.0.0.1:0", memory: "8Mi", read: "quorum" });
  onTestFinished(() => strict.stop());
  const near = strict.cache({ near: { staleFor: 60_000 }, timeout: 20_000 });
  await near.set("a", 1);
  await vi.waitFor(async () => {
    await near.get("a", { read: "one" });
    expect(near.stats().near.hits).toBe(1);
  });

  await Promise.all([near.get("a"), near.getEntry("a"), near.has("a"), near.getMany(["a"])]);
  await near.getOrSet("a", () => 2);

  expect(near.stats().near.hits).toBe(1);
});

test("getOrSet tells onError and the diagnostics channel when a loaded value cannot be stored", async () => {
  const events = tracedErrors();
  const error = expect.objectContaining({ code: "ERR_FULL" });
  const onError = vi.fn();

  for (let index = 0; index < 9; index++)
    await cache.getOrSet(`pinned${index}`, () => new Uint8Array(1_000_000), { pinned: true, onError });

  await vi.waitFor(() => expect(onError).toHaveBeenCalledWith(error, { key: "pinned8" }));
  expect(events).toContainEqual({ operation: "store", key: "pinned8", error });
});
