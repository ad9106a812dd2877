// Deletes, invalidations and clears that fail while their client is cut off from all nodes.

import { describe, expect, test } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { sleep } from "../virtual/timers.ts";
import { startScene } from "./client-scene.ts";

const TAGGED = { tags: ["t"] };
const REMOVALS: Record<string, (cache: Cache) => Promise<unknown>> = {
  delete: (cache) => cache.delete("v:k"),
  deleteMany: (cache) => cache.deleteMany(["v:k", "v:other"]),
  invalidateTags: (cache) => cache.invalidateTags("t"),
  "a view's clear": (cache) => cache.view("v:").clear(),
  clear: (cache) => cache.clear(),
};

describe.each(Object.keys(REMOVALS))("%s that fails in an outage", (name) => {
  async function failed() {
    const scene = await startScene();
    await scene.own((cache) => cache.set("v:k", "old", TAGGED));
    const heal = scene.cutOwn();
    await scene.wait(4_000);
    await scene.own((cache) =>
      expect(REMOVALS[name]!(cache)).rejects.toMatchObject({
        applied: "maybe",
        details: { isRepeated: true },
      }),
    );
    return { ...scene, heal };
  }

  test("keeps its client's first read after the outage from returning the old value", async () => {
    const { own, heal } = await failed();
    heal();

    expect(await own((cache) => cache.get("v:k", { timeout: 10_000 }))).toBeUndefined();
  });

  test.each([1_000, 40_000])("removes the old value for other clients after %i ms more", async (ms) => {
    const { other, wait, heal } = await failed();
    await wait(ms);
    heal();
    await wait(5_000);

    expect(await other((cache) => cache.get("v:k"))).toBeUndefined();
  });

  test.each([1_000, 40_000])("keeps a value that another client stores in the next %i ms", async (ms) => {
    const { own, other, wait, heal } = await failed();
    await other((cache) => cache.set("v:k", "new", TAGGED));
    await wait(ms);
    heal();
    await wait(5_000);

    expect(await own((cache) => cache.get("v:k"))).toBe("new");
  });
});

test("delete says that it is not repeated when 100,000 failed removals wait", async () => {
  const { own, wait, cutOwn } = await startScene();
  cutOwn();
  await wait(4_000);

  await own(async (cache) => {
    await cache
      .invalidateTags(Array.from({ length: 100_000 }, (_, index) => `t${index}`))
      .catch(() => undefined);
    await expect(cache.delete("k")).rejects.toMatchObject({
      applied: "no",
      message: expect.stringContaining("will not repeat this removal"),
    });
  });
});

test("getOrSet does not join a load that began before its client's delete, in an outage", async () => {
  const { own, wait, cutOwn } = await startScene();
  cutOwn();
  await wait(4_000);
  let row = "old";
  const load = () => {
    const read = row;
    return sleep(5_000).then(() => read);
  };

  const values = await own(async (cache) => {
    const first = cache.getOrSet("k", load);
    await sleep(2_000);
    row = "new";
    await cache.delete("k").catch(() => undefined);
    return Promise.all([first, cache.getOrSet("k", load)]);
  });

  expect(values).toEqual(["old", "new"]);
});

test("delete that times out behind a slow write of its client removes that write's value", async () => {
  const { own, other, wait, cutOwn } = await startScene();
  const heal = cutOwn();

  const [calls] = await own(async (cache) => [
    Promise.all([
      cache.set("k", "old", { timeout: 20_000 }),
      cache.delete("k").catch(({ details }) => details.isRepeated),
    ]),
  ]);
  await wait(4_000);
  heal();
  expect(await own(() => calls!)).toEqual([true, true]);

  expect(await own((cache) => cache.get("k"))).toBeUndefined();
  await wait(5_000);
  expect(await other((cache) => cache.get("k"))).toBeUndefined();
});

test("delete that times out in a combined write keeps the value of the set behind it", async () => {
  const { world, own, wait } = await startScene();

  await own(async (cache) => {
    await cache.set("k", "old");
    const first = cache.set("k", "older");
    const calls = [
      cache.set("k", "oldest"),
      cache.delete("k", { timeout: 90 }).catch(({ code }) => code),
      cache.set("k", "new"),
    ];
    await first;
    for (const id of cache.locate("k").replicas.slice(1)) world.pause(id, 200);
    expect(await Promise.all(calls)).toEqual([true, "ERR_TIMEOUT", true]);
  });
  await wait(2_000);

  expect(await own((cache) => cache.get("k"))).toBe("new");
});
