// Deletes, invalidations and clears that fail while their client is cut off from all nodes.

import { describe, expect, test } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { firstIfQuick, IS_QUICK_TIER } from "../../support/budget.ts";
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

describe.each(firstIfQuick(Object.keys(REMOVALS)))("%s that fails in an outage", (name) => {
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

  test.each(firstIfQuick([1_000, 40_000]))(
    "removes the old value for other clients after %i ms more",
    async (ms) => {
      const { other, wait, heal } = await failed();
      await wait(ms);
      heal();
      await wait(5_000);

      expect(await other((cache) => cache.get("v:k"))).toBeUndefined();
    },
  );

  test.each(firstIfQuick([1_000, 40_000]))(
    "keeps a value that another client stores in the next %i ms",
    async (ms) => {
      const { own, other, wait, heal } = await failed();
      await other((cache) => cache.set("v:k", "new", TAGGED));
      await wait(ms);
      heal();
      await wait(5_000);

      expect(await own((cache) => cache.get("v:k"))).toBe("new");
    },
  );
});

test("delete says that it is not repeated when 100,000 failed removals wait", {
  skip: IS_QUICK_TIER,
}, async () => {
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

test.each(firstIfQuick(Object.keys(REMOVALS)))(
  "getOrSet loads at once in an outage, when %s removes its key 250 times a second",
  async (name) => {
    const { world, own, wait } = await startScene();
    await own((cache) => cache.set("v:k", "old", TAGGED));
    for (const { id } of world.running) world.crash(id);
    await own((cache) => cache.get("v:k").catch(() => undefined));
    await wait(4_000);

    const tookMs = await own(async (cache) => {
      const calls: Promise<number>[] = [];
      for (let count = 0; count < 250; count++) {
        REMOVALS[name]!(cache).catch(() => undefined);
        const startMs = world.nowMs;
        calls.push(cache.getOrSet("v:k", () => 1, TAGGED).then(() => world.nowMs - startMs));
        await sleep(4);
      }
      return Promise.all(calls);
    });

    expect(Math.max(...tookMs)).toBeLessThan(250);
  },
);

describe.each(Object.keys(REMOVALS))("%s that times out", { skip: IS_QUICK_TIER }, (name) => {
  const isRepeated = (cache: Cache) => REMOVALS[name]!(cache).catch(({ details }) => details.isRepeated);
  const PATIENT = { timeout: 20_000 };

  test.each<[string, (cache: Cache) => readonly Promise<unknown>[]]>([
    ["behind a slow read", (cache) => [cache.get("v:k", PATIENT), isRepeated(cache)]],
    ["before a slow read", (cache) => [isRepeated(cache), isRepeated(cache), cache.get("v:k", PATIENT)]],
    [
      "among many others",
      (cache) => Array.from({ length: 30 }, () => [isRepeated(cache), cache.has("v:k")]).flat(),
    ],
  ])("%s keeps a value that another client stores after the error", async (_, callsOf) => {
    const { own, other, wait, cutOwn } = await startScene();
    await own((cache) => cache.set("v:k", "old", TAGGED));
    const heal = cutOwn();
    await own(async (cache) => void Promise.allSettled(callsOf(cache)));
    await wait(1_050);

    await other((cache) => cache.set("v:k", "new", TAGGED));
    heal();
    await wait(10_000);

    expect(await other((cache) => cache.get("v:k"))).toBe("new");
  });

  test("behind a write that may yet be stored says that it is not repeated in full", async () => {
    const { own, cutOwn } = await startScene();
    cutOwn();

    const said = await own((cache) => {
      cache.set("v:k", "late", { ...TAGGED, ...PATIENT }).catch(() => undefined);
      cache.get("v:k").catch(() => undefined);
      return isRepeated(cache);
    });

    expect(said).toBe(false);
  });

  test("behind writes that have failed, and beside unrelated ones, is repeated", async () => {
    const { own, cutOwn } = await startScene();
    cutOwn();

    const said = await own((cache) => {
      for (const value of [1, 2, 3]) cache.set("v:k", value, TAGGED).catch(() => undefined);
      if (name !== "clear") cache.set("unrelated", 1, PATIENT).catch(() => undefined);
      return isRepeated(cache);
    });

    expect(said).toBe(true);
  });
});

test("clear that times out behind a slow read keeps the value of its client's next set", async () => {
  const { world, own } = await startScene();

  await own(async (cache) => {
    const slow = cache.locate("v:slow").replicas;
    const key = ["v:a", "v:b", "v:c", "v:d"].find((each) => cache.locate(each).replicas[0] !== slow[0])!;
    world.pause(slow[0]!, 100);
    const calls = [
      cache.get("v:slow"),
      cache
        .view("v:")
        .clear({ timeout: 20 })
        .catch(({ code }) => code),
    ];
    expect(await Promise.all([...calls, cache.set(key, "new")])).toEqual([undefined, "ERR_TIMEOUT", true]);
    await sleep(2_000);
    expect(await cache.get(key)).toBe("new");
  });
});

describe.each([
  ["clear", (cache: Cache) => cache],
  ["a view's clear", (cache: Cache) => cache.view("v:")],
  ["a namespace's clear", (cache: Cache) => cache.namespace("n")],
])("%s that is repeated", (_, viewOf) => {
  test.each(firstIfQuick([1_000, 40_000]))(
    "after %i ms spares a lock, even if its client reads the lock's key",
    async (ms) => {
      const { own, other, wait, cutOwn } = await startScene();
      await other((cache) =>
        Promise.all([viewOf(cache).lock("job", { lease: "10m" }), viewOf(cache).set("k", 1)]),
      );
      const heal = cutOwn();
      await own((cache) =>
        expect(viewOf(cache).clear()).rejects.toMatchObject({ details: { isRepeated: true } }),
      );
      await wait(ms);
      heal();

      expect(await own((cache) => viewOf(cache).has("lock:job", { timeout: 10_000 }))).toBe(true);
      await wait(5_000);

      expect(await other((cache) => viewOf(cache).has("k"))).toBe(false);
      await own((cache) => expect(viewOf(cache).lock("job")).rejects.toMatchObject({ code: "ERR_LOCKED" }));
    },
  );
});

test.each([
  ["before", "loaded"],
  ["after", "stale"],
])(
  "delete that is repeated finds a stale value from %s its error, and getOrSet gives the %s one",
  async (when, value) => {
    const { own, other, wait, cutOwn } = await startScene();
    const store = () => other((cache) => cache.set("k", "stale", { ttl: 10, staleFor: "1h" }));
    if (when === "before") await store();
    const heal = cutOwn();
    await own((cache) => cache.delete("k").catch(() => undefined));
    if (when === "after") await store();
    heal();
    await wait(5_000);

    expect(await other((cache) => cache.getOrSet("k", () => "loaded"))).toBe(value);
  },
);

test("deleteMany says that it is not repeated when only some of its keys find room", {
  skip: IS_QUICK_TIER,
}, async () => {
  const { own, wait, cutOwn } = await startScene();
  cutOwn();
  await wait(4_000);

  await own(async (cache) => {
    await cache
      .invalidateTags(Array.from({ length: 99_999 }, (_, index) => `t${index}`))
      .catch(() => undefined);
    await expect(cache.deleteMany(["a", "b"])).rejects.toMatchObject({
      applied: "maybe",
      details: { isRepeated: false },
    });
  });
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
