// Tests the KeyvRinghold adapter with Keyv 6 and Keyv 5: TTLs, namespaces, and libraries built on Keyv.

import { createRequire } from "node:module";
import { join } from "node:path";
import { createCache } from "cache-manager";
import Keyv from "keyv";
import { connect } from "ringhold";
import { KeyvRinghold } from "ringhold/keyv";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { AWKWARD_KEYS, isPrevious, libraries } from "./support.mjs";

const cache = await connect(process.env.RINGHOLD_URL);
afterAll(() => cache.close());
const store = () => new KeyvRinghold(cache);

/** Creates a Keyv whose `error` events fail the test. By default, Keyv only emits them. */
function newKeyv(options) {
  const keyv = new Keyv({ store: store(), ...options });
  const errors = [];
  keyv.on("error", (error) => errors.push(error));
  onTestFinished(() => expect(errors).toEqual([]));
  return keyv;
}

async function entriesOf(keyv) {
  const entries = new Map();
  for await (const [key, value] of keyv.iterator()) entries.set(key, value);
  return entries;
}

describe("KeyvRinghold", () => {
  test("runs with the intended version of Keyv", () => {
    expect("useKeyPrefix" in new Keyv()).toBe(isPrevious);
  });

  test("counts a ttl in milliseconds", async () => {
    const keyv = new Keyv({ store: store(), namespace: "times" });

    await keyv.set("a", 1, 60_000);
    await keyv.setMany([{ key: "b", value: 2, ttl: 120_000 }]);

    const left = async (key) => Math.round(((await cache.getEntry(key)).expiresAt - Date.now()) / 1000);
    expect([await left("times:a"), await left("times:b")]).toEqual([60, 120]);
  });

  test.runIf(isPrevious)(
    "setMany replaces a value when Keyv omits its prefix there, as 5.4 does",
    async () => {
      const keyv = newKeyv({ namespace: "many-bare" });
      await keyv.set("a", "old");

      await keyv.store.setMany([{ key: "a", value: '{"value":"new"}' }]);

      expect(await keyv.get("a")).toBe("new");
    },
  );

  test.each([true, false])("clears its namespace only, where useKeyPrefix is %s", async (useKeyPrefix) => {
    const [one, two] = ["one", "two"].map(
      (namespace) => new Keyv({ store: store(), namespace, useKeyPrefix }),
    );
    await one.set("a", 1);
    await two.set("a", 2);

    await one.clear();

    expect([await one.get("a"), await two.get("a")]).toEqual([undefined, 2]);
  });

  test("keeps values as they are when Keyv does not serialise them", async () => {
    const off = isPrevious ? { serialize: undefined, deserialize: undefined } : { serialization: false };
    const keyv = new Keyv({ store: store(), namespace: "raw", ...off });
    const value = { at: new Date(0), ids: new Set([1]) };

    await keyv.set("a", value);

    expect(await keyv.get("a")).toEqual(value);
  });

  test("iterates over more than it reads at a time", async () => {
    const keyv = new Keyv({ store: store(), namespace: "many" });
    await keyv.setMany(Array.from({ length: 250 }, (_, index) => ({ key: `${index}`, value: index })));

    const values = [];
    for await (const [key, value] of keyv.iterator()) {
      expect(key).toBe(String(value));
      values.push(value);
    }

    expect(values.sort((a, b) => a - b)).toEqual(Array.from({ length: 250 }, (_, index) => index));
  });

  test("stays inside a namespace when Keyv is given none", async () => {
    const keyv = newKeyv();
    await cache.set("sess:ada", "session");
    await keyv.set("a", 1);
    expect(await cache.has("keyv:a")).toBe(true);
    expect(await entriesOf(keyv)).toEqual(new Map([["a", 1]]));

    await keyv.clear();

    expect(await keyv.get("a")).toBeUndefined();
    expect(await cache.get("sess:ada")).toBe("session");
  });

  test("takes a view as the namespace when Keyv has none", async () => {
    const keyv = newKeyv({
      store: new KeyvRinghold(cache.view("shop:")),
      namespace: undefined,
      useKeyPrefix: false,
    });
    await cache.set("shopping", "other");
    await keyv.set("a", 1);
    expect(await cache.has("shop:a")).toBe(true);
    expect(await entriesOf(keyv)).toEqual(new Map([["a", 1]]));

    await keyv.clear();

    expect(await cache.getMany(["shop:a", "shopping"])).toEqual([undefined, "other"]);
  });

  test("reads what either version of Keyv has stored", async () => {
    await cache.set("stored:1", '{"value":"Ada"}');
    const keyv = newKeyv({ namespace: "stored" });

    await keyv.set("2", "Bob");

    expect(await keyv.get("1")).toBe("Ada");
    expect(await cache.get("stored:2")).toBe('{"value":"Bob"}');
  });

  // Skipped for Keyv 5, which joins the namespace and the key before it calls the store.
  test.skipIf(isPrevious)("keeps a key apart from the same key after the namespace", async () => {
    const keyv = newKeyv({ namespace: "users" });

    await keyv.set("1", "short");
    await keyv.set("users:1", "long");

    expect(await keyv.getMany(["1", "users:1"])).toEqual(["short", "long"]);
    expect(Object.fromEntries(await entriesOf(keyv))).toEqual({ 1: "short", "users:1": "long" });
  });

  test("reports what setMany and deleteMany have done, in the form of the version", async () => {
    const keyv = newKeyv({ namespace: "bulk" });

    expect(await keyv.setMany(["a", "c"].map((key) => ({ key, value: 1 })))).toEqual([true, true]);
    expect(await keyv.deleteMany(["a", "b", "c"])).toEqual(isPrevious ? true : [true, false, true]);
    expect(await keyv.deleteMany(["a"])).toEqual(isPrevious ? false : [false]);
  });

  test("answers hasMany and deleteMany in order for more keys than it has in flight", async () => {
    const keyv = newKeyv({ namespace: "order", checkExpired: false });
    const keys = Array.from({ length: 250 }, (_, index) => `${index}`);
    const present = keys.map((key) => key % 7 === 0);
    await keyv.setMany(keys.filter((key) => present[key]).map((key) => ({ key, value: 1 })));

    expect(await keyv.hasMany(keys)).toEqual(present);
    expect(await keyv.deleteMany(keys)).toEqual(isPrevious ? true : present);
  });

  test("takes keys that the cluster would refuse", async () => {
    const keyv = newKeyv({ store: new KeyvRinghold(cache.view("p".repeat(300))), namespace: "long" });
    const [first, ...others] = AWKWARD_KEYS;

    await keyv.set(first, first.length);
    await keyv.setMany(others.map((key, index) => ({ key, value: index })));

    const values = [first.length, ...others.keys()];
    expect(await keyv.getMany(AWKWARD_KEYS)).toEqual(values);
    expect(await entriesOf(keyv)).toEqual(new Map(AWKWARD_KEYS.map((key, index) => [key, values[index]])));
    expect([await keyv.has(first), await keyv.delete(first), await keyv.has(first)]).toEqual([
      true,
      true,
      false,
    ]);
    await keyv.clear();
    expect(await keyv.hasMany(others)).not.toContain(true);
  });

  test("takes a ttl that has passed, and one beyond the cluster's longest", async () => {
    const keyv = newKeyv({ namespace: "range" });
    await keyv.setMany(["a", "b"].map((key) => ({ key, value: "old" })));

    await keyv.set("a", "new", -1);
    await keyv.setMany([
      { key: "b", value: "new", ttl: -1 },
      { key: "c", value: "new", ttl: 2 ** 50 },
    ]);

    // Keyv 6 treats a negative TTL as no TTL.
    const negative = isPrevious ? undefined : "new";
    expect(await keyv.getMany(["a", "b", "c"])).toEqual([negative, negative, "new"]);
  });

  test("is a store of cache-manager", async () => {
    // Both tested versions of cache-manager need Keyv 5. With Keyv 6, `wrap` misses with every store.
    const own = createRequire(join(libraries, "node_modules/cache-manager/package.json"))("keyv");
    const manager = createCache({
      stores: [new own.Keyv({ store: store(), namespace: "manager" })],
      ttl: 60_000,
    });
    let loads = 0;

    expect(await manager.wrap("a", () => ++loads)).toBe(1);
    expect(await manager.wrap("a", () => ++loads)).toBe(1);
    await manager.del("a");
    expect(await manager.get("a")).toBe(isPrevious ? null : undefined);
  });
});
