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
