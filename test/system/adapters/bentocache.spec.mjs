// Runs bentocache's driver test suite, which is written for another test runner, and tests bentocache itself.

import { BentoCache, bentostore } from "bentocache";
import { memoryDriver } from "bentocache/drivers/memory";
import { redisBusDriver } from "bentocache/drivers/redis";
import { registerCacheDriverTestSuite } from "bentocache/test_suite";
import { connect } from "ringhold";
import { ringholdDriver } from "ringhold/bentocache";
import { afterAll, afterEach, assert, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { AWKWARD_KEYS } from "./support.mjs";

const cache = await connect(process.env.RINGHOLD_URL);
afterAll(() => cache.close());

describe("bentocache's suite", () => {
  registerCacheDriverTestSuite({
    test: (title, run) => test(title, () => run({ assert, cleanup: onTestFinished })),
    group: {
      setup: beforeAll,
      tap: () => {},
      each: { teardown: afterEach },
    },
    createDriver: (options) => ringholdDriver({}).factory({ cache, prefix: "suite", ...options }),
  });
});

describe("bentocache", () => {
  const newBento = () =>
    new BentoCache({
      default: "shared",
      stores: { shared: bentostore().useL2Layer(ringholdDriver({ cache, prefix: "bentocache" })) },
    });

  test("shares values, their tags and their times", async () => {
    const [one, two] = [newBento(), newBento()];
    let loads = 0;
    const read = (bento) =>
      bento.getOrSet({ key: "a", factory: () => ({ n: ++loads }), ttl: "1m", tags: ["numbers"] });

    expect(await read(one)).toEqual({ n: 1 });
    expect(await read(two)).toEqual({ n: 1 });
    const { expiresAt } = await cache.getEntry("bentocache:a");
    expect(Math.round((expiresAt - Date.now()) / 1000)).toBe(60);
    await one.deleteByTag({ tags: ["numbers"] });
    expect(await read(two)).toEqual({ n: 2 });
  });

  test("keeps a value with a ttl of 0, and drops one whose ttl has passed", async () => {
    const bento = newBento();
    await bento.set({ key: "passed", value: "old" });

    await bento.set({ key: "zero", value: "kept", ttl: 0 });
    await bento.set({ key: "passed", value: "new", ttl: -1 });

    expect(await bento.get({ key: "zero" })).toBe("kept");
    expect(await cache.getEntry("bentocache:zero")).not.toHaveProperty("expiresAt");
    expect(await cache.has("bentocache:passed")).toBe(false);
  });

  test("takes keys that the cluster would refuse", async () => {
    const bento = newBento();

    for (const [value, key] of AWKWARD_KEYS.entries()) await bento.set({ key, value });

    for (const [value, key] of AWKWARD_KEYS.entries()) expect(await bento.get({ key })).toBe(value);
    const driver = ringholdDriver({}).factory({ cache, prefix: "bentocache" });
    expect(JSON.parse(await driver.pull(AWKWARD_KEYS[1])).value).toBe(1);
    await bento.deleteMany({ keys: AWKWARD_KEYS });
    for (const key of AWKWARD_KEYS) expect(await bento.has({ key })).toBe(false);
  });

  test.each([5, 200, 2000])("clears a namespace of %i characters, and no other", async (length) => {
    const [one, two] = ["1", "2"].map((end) => newBento().namespace("n".repeat(length) + end));
    const keys = ["short", "k".repeat(2000)];
    for (const key of keys) for (const namespace of [one, two]) await namespace.set({ key, value: 1 });

    await one.clear();

    for (const key of keys) expect([await one.get({ key }), await two.get({ key })]).toEqual([undefined, 1]);
  });

  test("tells its instances of changes through a node's Redis port", async () => {
    const [host, port] = process.env.REDIS_ADDRESSES.split(",")[0].split(":");
    const bentos = [1, 2].map(() => {
      const store = bentostore()
        .useL1Layer(memoryDriver())
        .useL2Layer(ringholdDriver({ cache, prefix: "bentocache" }))
        .useBus(redisBusDriver({ connection: { host, port: Number(port) } }));
      const bento = new BentoCache({ default: "near", stores: { near: store } });
      onTestFinished(() => bento.disconnectAll());
      return bento;
    });
    const [one, two] = bentos;

    // An instance subscribes in the background, and misses the changes that are published before that.
    for (const [from, to] of [
      [one, two],
      [two, one],
    ]) {
      await vi.waitFor(async () => {
        const value = crypto.randomUUID();
        await to.get({ key: "near" });
        await from.set({ key: "near", value });
        await vi.waitFor(async () => expect(await to.get({ key: "near" })).toBe(value), 500);
      }, 10_000);
    }
  });
});
