// The option `near.graceFor`. The clients read first, and then all tests share one outage.
// @module-tag posix

import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { type Cache, connect, loaded } from "../../../../src/index.ts";
import { startCluster, type TestCluster } from "../../../../src/testing/index.ts";

const NEAR = { graceFor: "1h" };
const WAIT = { timeout: 30_000 };
const LONG = { ttl: "1h" };

const overloaded = (): never => {
  throw new Error("The database is overloaded");
};
const rowsOf = (value: string) => vi.fn((keys: string[]) => new Map(keys.map((key) => [key, value])));

const OUTAGES: Readonly<Record<string, (cluster: TestCluster) => Promise<unknown>>> = {
  "two of three nodes are killed": (cluster) => cluster.kill(["node-1", "node-2"]),
  "all nodes are killed": (cluster) => cluster.kill(cluster.names),
  "all nodes are paused": (cluster) => Promise.all(cluster.names.map((name) => cluster.pause(name))),
};

/** Each call fails, and concerns `key` in the view that it gets, whose entries have the tag `tag`. */
const CHANGES: Readonly<Record<string, (view: Cache) => Promise<unknown>>> = {
  delete: (view) => view.delete("key"),
  deleteMany: (view) => view.deleteMany(["key"]),
  invalidateTags: (view) => view.invalidateTags(["tag"]),
  clear: (view) => view.clear(),
  set: (view) => view.set("key", "set"),
  "set with keepTtl": (view) => view.set("key", "set", { keepTtl: true }),
  take: (view) => view.take("key"),
};

describe.each(Object.keys(OUTAGES))("When %s", (outage) => {
  let cluster: TestCluster;
  let cache: Cache;
  let plain: Cache;
  const changers = new Map<string, Cache>();

  beforeAll(async () => {
    cluster = await startCluster({ relays: false });
    const writer = await cluster.connect(WAIT);
    await writer.setMany({ menu: "old", deleted: "old", row: "old" }, LONG);
    [cache, plain] = [await cluster.connect({ near: NEAR }), await cluster.connect({ near: true })];
    const reads = [cache.getMany(["menu", "deleted", "row"], WAIT), plain.get("menu", WAIT)];
    for (const name of Object.keys(CHANGES)) {
      await writer.namespace(name).set("key", "old", { tags: ["tag"] });
      changers.set(name, (await cluster.connect({ near: NEAR })).namespace(name));
    }
    await Promise.all([...reads, ...[...changers.values()].map((view) => view.get("key", WAIT))]);
    await writer.delete("deleted");
    await vi.waitFor(() => expect(cache.stats().near.entries).toBe(2), WAIT);
    // The values were read once, and longer ago than `staleFor`.
    await sleep(3_000);
    await OUTAGES[outage]!(cluster);
    await sleep(1_500);
  }, 120_000);
  afterAll(() => cluster.stop());

  test("getOrSet returns what the client had read, which other calls and clients do not", async () => {
    for (let count = 0; count < 20; count++) expect(await cache.getOrSet("menu", overloaded)).toBe("old");

    await expect(cache.get("menu")).rejects.toThrow();
    await expect(plain.getOrSet("menu", overloaded)).rejects.toThrow("overloaded");
    await expect(cache.getOrSet("menu", overloaded, { near: false })).rejects.toThrow("overloaded");
    expect(await cache.view("m", { near: false }).getOrSet("enu", () => "new")).toBe("new");
    expect(await cache.getOrSet("menu", overloaded)).toBe("old");
  });

  test("getOrSet loads a key that another client deleted before the outage", async () => {
    expect(await cache.getOrSet("deleted", () => "new")).toBe("new");
  });

  test("getOrSet keeps a loaded value and a cached miss, and returns copies that get does not see", async () => {
    const first = await cache.getOrSet("new", () => ({ items: ["tea"] }));
    await cache.getOrSet("empty", () => undefined, { emptyFor: "1h" });
    await cache.getOrSet("unkept", () => loaded(1, { ttl: 0 }));
    first.items.pop();

    expect(await cache.getOrSet("new", overloaded)).toEqual({ items: ["tea"] });
    expect(await cache.getOrSet("empty", overloaded)).toBeUndefined();
    expect(await cache.getOrSet("unkept", () => 2)).toBe(2);
    await expect(cache.get("new")).rejects.toThrow();
  });

  test("getOrSetMany loads only the keys that the near cache lacks, and keeps them", async () => {
    const load = rowsOf("new");

    for (const _ of [1, 2]) expect(await cache.getOrSetMany(["row", "other"], load)).toEqual(["old", "new"]);

    expect(load.mock.calls.map(([keys]) => keys)).toEqual([["other"]]);
  });

  test("getOrSet loads again after the TTL, and refreshes a stale value in the background", async () => {
    const [onError, options] = [vi.fn(), { ttl: 50, staleFor: "1h" }];
    await cache.getOrSet("brief", () => "old", 50);
    await cache.getOrSetMany(["stale", "stale row"], rowsOf("old"), options);
    await sleep(60);

    expect(await cache.getOrSet("brief", () => "new")).toBe("new");
    expect(await cache.getOrSet("stale", overloaded, { ...options, onError })).toBe("old");
    await vi.waitFor(() => expect(onError).toHaveBeenCalledOnce(), WAIT);
    await expect.poll(() => cache.getOrSet<string>("stale", ({ stale }) => `${stale}er`), WAIT).toBe("older");
    expect(await cache.getOrSetMany(["stale row"], rowsOf("new"))).toEqual(["old"]);
    await expect.poll(() => cache.getOrSet("stale row", overloaded), WAIT).toBe("new");
  });

  test.concurrent.for(Object.keys(CHANGES))(
    "a failed %s removes the value and a load in flight, but no later load",
    async (name, { expect }) => {
      const view = changers.get(name)!;
      const change = () => expect(CHANGES[name]!(view)).rejects.toThrow();
      const load = (value: string) => () => loaded(value, { tags: ["tag"] });
      expect(await view.getOrSet("key", overloaded)).toBe("old");

      await change();
      expect(await view.getOrSet("key", () => change().then(load("overtaken")))).toBe("overtaken");
      expect(await view.getOrSet("key", load("new"))).toBe("new");

      // The client repeats a removal meanwhile.
      await sleep(1_500);
      expect(await view.getOrSet("key", overloaded)).toBe("new");
      await change();
      expect(await view.getOrSet("key", load("newer"))).toBe("newer");
    },
  );
});

test("getOrSet loads again after graceFor, and returns the cluster's value once it answers", async () => {
  await using cluster = await startCluster({ nodes: 1, relays: false });
  const brief = await cluster.connect({ near: { staleFor: 50, graceFor: 500 } });
  const cache = await cluster.connect({ near: NEAR });
  await cache.set("menu", "stored", WAIT);
  await brief.get("menu", WAIT);
  await cluster.pause("node-1");
  await sleep(500);

  expect(await brief.getOrSet("menu", () => "first")).toBe("first");
  await sleep(500);
  expect(await brief.getOrSet("menu", () => "second")).toBe("second");
  expect(await cache.getOrSet("menu", () => "local")).toBe("local");
  await cluster.resume("node-1");

  await expect.poll(() => cache.getOrSet("menu", overloaded), WAIT).toBe("stored");
});

test.each([-1, Number.POSITIVE_INFINITY, "long", true])(
  "connect rejects near.graceFor: %s",
  async (graceFor) => {
    await expect(
      connect("ringhold://127.0.0.1:1", { near: { graceFor: graceFor as never } }),
    ).rejects.toThrow("near.graceFor");
  },
);
