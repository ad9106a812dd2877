// Tests the unstorage driver. The cases follow unstorage's own driver suite, which is not published, and add
// Ringhold's options, such as TTLs and URLs.

import { connect, startNode } from "ringhold";
import ringholdDriver from "ringhold/unstorage";
import { afterAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { AWKWARD_KEYS, isPrevious } from "./support.mjs";

// Version 0 is installed under an alias, because the manual's example needs the types of version 1.
const { createStorage, restoreSnapshot, snapshot } = await (isPrevious
  ? import("unstorage0")
  : import("unstorage"));
/** For tests of features that unstorage 0 lacks: raw values, batches, per-item TTLs, strict serialization. */
const testSinceVersion1 = test.skipIf(isPrevious);

const url = process.env.RINGHOLD_URL;
const cache = await connect(url);
afterAll(() => cache.close());

describe.each([
  ["a cache", { cache, base: "given" }],
  ["createCache", { base: "created" }],
  ["a URL", { url, base: "own", connect: { lazy: false } }],
])("The driver with %s", (_kind, options) => {
  const driver = ringholdDriver(options);
  const storage = createStorage({ driver });
  beforeEach(() => storage.clear());
  afterAll(() => storage.dispose());

  test("begins empty, and clears what is empty", async () => {
    expect(await storage.hasItem("a:b")).toBe(false);
    expect(await storage.getItem("a:b")).toBeNull();
    expect(await storage.getKeys()).toEqual([]);
    await storage.clear();
  });

  test("stores, lists and removes items", async () => {
    await restoreSnapshot(storage, { "s1:a": "one", "s2:a": "two", "s1:deep:b": "three" });

    expect(await storage.hasItem("s1:a")).toBe(true);
    expect((await storage.getKeys()).sort()).toEqual(["s1:a", "s1:deep:b", "s2:a"]);
    expect((await storage.getKeys("s1")).sort()).toEqual(["s1:a", "s1:deep:b"]);
    if (!isPrevious) expect((await storage.getKeys("", { maxDepth: 1 })).sort()).toEqual(["s1:a", "s2:a"]);
    expect(await snapshot(storage, "s1")).toEqual({ a: "one", "deep:b": "three" });
    await storage.removeItem("s1:a");
    expect(await storage.getItem("s1:a")).toBeNull();
    await driver.clear("s1:");
    expect(await storage.getKeys()).toEqual(["s2:a"]);
  });

  test.each([
    ["an object", { json: "works" }],
    ["0", 0],
    ["false", false],
    ["a text", "text"],
    ["what has toJSON", { toJSON: () => "short" }, "short"],
  ])("gives back %s", async (_what, value, expected = value) => {
    await storage.setItem("/data/value.json", value);
    expect(await storage.getItem("data:value.json")).toEqual(expected);
  });

  testSinceVersion1("refuses what cannot be written as JSON", async () => {
    class Odd {}
    await expect(storage.setItem("odd", new Odd())).rejects.toThrow("Cannot stringify value");
  });

  testSinceVersion1("keeps bytes", async () => {
    await storage.setItemRaw("raw", new Uint8Array([1, 2, 255]));
    expect([...(await storage.getItemRaw("raw"))]).toEqual([1, 2, 255]);
  });

  testSinceVersion1("returns raw bytes as a Buffer", async () => {
    await storage.setItemRaw("raw", Buffer.from("hi"));

    expect(await storage.getItemRaw("raw")).toStrictEqual(Buffer.from("hi"));
    expect(await storage.getItemRaw("none")).toBeNull();
  });

  testSinceVersion1(
    "takes keys that the cluster would refuse, and lists them as they were written",
    async () => {
      const deep = "d".repeat(200);
      const keys = AWKWARD_KEYS.map((key) => `${deep}:${key}`);
      await storage.setItems(keys.map((key, value) => ({ key, value })));
      await storage.setItemRaw(`${deep}s:${AWKWARD_KEYS[1]}`, Buffer.from("hi"));

      expect(await storage.getItems(keys)).toEqual(keys.map((key, value) => ({ key, value })));
      expect((await driver.getKeys(deep)).sort()).toEqual(keys.toSorted());
      await driver.clear(deep);
      expect(await storage.getKeys()).toEqual([`${deep}s:${AWKWARD_KEYS[1]}`]);
      expect(await storage.getItemRaw(`${deep}s:${AWKWARD_KEYS[1]}`)).toStrictEqual(Buffer.from("hi"));
    },
  );

  testSinceVersion1("keeps an item with a ttl of 0, and drops one whose ttl has passed", async () => {
    await storage.setItem("passed", "old");

    await storage.setItem("zero", "kept", { ttl: 0 });
    await storage.setItem("passed", "new", { ttl: -1 });

    expect(await storage.getKeys()).toEqual(["zero"]);
  });

  testSinceVersion1("takes many at once", async () => {
    await storage.setItems([
      { key: "t:1", value: "one" },
      { key: "t:2", value: { n: 2 } },
    ]);
    expect(await storage.getItems([{ key: "t:1" }, "t:2", "t:none"])).toEqual([
      { key: "t:1", value: "one" },
      { key: "t:2", value: { n: 2 } },
      { key: "t:none", value: null },
    ]);
  });

  testSinceVersion1("counts a ttl in seconds", async () => {
    await storage.setItem("a", "x", { ttl: 60 });
    await storage.setItems([{ key: "b", value: "x", options: { ttl: 120 } }], { ttl: 30 });

    const left = async (key) => (await cache.getEntry(`${options.base}:${key}`)).expiresAt - Date.now();
    expect([await left("a"), await left("b")].map((ms) => Math.round(ms / 1000))).toEqual([60, 120]);
  });
});

test("ringholdDriver throws when it has no cache, URL or base", () => {
  expect(() => ringholdDriver({})).toThrow("needs either the `cache` or the `url` option");
});

test("The driver connects again after its first attempt has failed", async () => {
  const secret = "the secret of this one node";
  const node = await startNode({ listen: "127.0.0.1:0", secret });
  onTestFinished(() => node.stop());
  let known = "not the secret of this node";
  const driver = ringholdDriver({ url: node.url, connect: { lazy: false, secret: () => known } });
  onTestFinished(() => driver.dispose());
  await expect(driver.getItem("a")).rejects.toMatchObject({ code: "ERR_UNAUTHORIZED" });

  known = secret;

  expect(await driver.getItem("a")).toBeNull();
});
