// The order of one client's calls, through the whole SDK on virtual time.

import { describe, expect, test, vi } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { ClientDriver } from "../../../src/client/driver/client-driver.ts";
import { budget, firstIfQuick } from "../../support/budget.ts";
import { runProgram } from "../../support/call-order-model.ts";
import { advance } from "../virtual/runtime.ts";
import { sleep } from "../virtual/timers.ts";
import { prngFor } from "../world/randomness.ts";
import { startScene } from "./client-scene.ts";

const FIRST_SEED = Number(process.env.SEED ?? 1);
const ROUNDS = Number(process.env.ROUNDS ?? budget(8, 1));

const times = <T>(count: number, make: (index: number) => T) =>
  Array.from({ length: count }, (_, index) => make(index));

test.each(times(ROUNDS, (index) => FIRST_SEED + index))(
  "unawaited calls give the results of a plain map when nodes are killed, seed %i",
  async (seed) => {
    const { world, own, wait } = await startScene({ seed, nodes: seed % 2 === 0 ? 3 : 4 });
    const prng = prngFor(seed, "program");
    const options = { callCount: budget(400), bulkSize: budget(700), pause: () => sleep(prng.below(8)) };
    const run = () => own((cache) => runProgram(cache, prng, { ...options, near: prng.chance(0.3) }));

    for (const id of firstIfQuick(["n1", "n2", "n3"])) {
      world.queue.after(prng.below(150), () => world.crash(id));
      expect(await run()).toEqual([]);
      await wait(200);
      world.restart(id);
      expect(await run()).toEqual([]);
      await advance(world.queue, 30_000, () => world.isSettled);
      await wait(3_000);
    }
  },
);

describe("a popular key", () => {
  test("counts each increment of a large sorted set's members once when two clients send lists", async () => {
    const { own, other } = await startScene();
    await own((cache) =>
      cache.sortedSet("k").add(times(3_000, (n) => ({ member: `m${n}`, score: n + 1_000 }))),
    );
    const burst = (cache: Cache) =>
      Promise.all(
        times(300, (n) =>
          Promise.all([cache.sortedSet("k").increment(`new${n % 3}`), cache.sortedSet("k").size()]),
        ),
      );

    const [begun] = await other(async (cache) => [burst(cache)]);
    const results = [...(await own(burst)), ...(await other(() => begun!))];

    expect(new Set(results.map(([score], index) => `${index % 3} ${score}`)).size).toBe(600);
    expect(results.at(-1)![1]).toBe(3_003);
    expect(await own((cache) => cache.sortedSet("k").range(0, 3))).toEqual([
      ...times(3, (n) => ({ member: `new${n}`, score: 200 })),
      { member: "m0", score: 1_000 },
    ]);
  });

  test("fails only the increments of a list that overflow", async () => {
    const { own } = await startScene();

    const results = await own((cache) => {
      const set = cache.set("k", Number.MAX_SAFE_INTEGER - 2);
      return set.then(() => Promise.all(times(4, () => cache.increment("k").catch(({ code }) => code))));
    });

    expect(results).toEqual([2 ** 53 - 2, 2 ** 53 - 1, "ERR_NOT_A_NUMBER", "ERR_NOT_A_NUMBER"]);
  });
});

test("invalidateTags holds only the calls that it concerns while it waits for a paused node", async () => {
  const { world, own, msOf } = await startScene();

  const ms = await own(async (cache) => {
    const [plain, tagged, counter, absent] = times(99, String).filter(
      (key) => cache.locate(key).replicas[0] === "n1",
    );
    await cache.set(plain!, 1, { tags: ["other"] });
    await cache.set(tagged!, 1, { tags: ["t"] });
    await cache.increment(counter!);
    world.pause("n3", 200);
    const invalidation = msOf(() => cache.invalidateTags("t"));
    const unconcerned = msOf(() =>
      Promise.all([cache.get(plain!), cache.increment(counter!), cache.getOrSet(absent!, () => 1)]),
    );
    expect(await cache.get(tagged!)).toBeUndefined();
    return { invalidation: await invalidation, unconcerned: await unconcerned };
  });

  expect(ms.invalidation).toBeGreaterThan(190);
  expect(ms.unconcerned).toBeLessThan(100);
});

test("invalidateTags of one tag overlaps with the next when sets, reads and loads with that tag lie between", async () => {
  const { own, msOf } = await startScene();
  const tags = ["t"];
  await own((cache) =>
    cache.setMany(
      times(50, (n) => [`old${n}`, n] as const),
      { tags },
    ),
  );
  const round = (cache: Cache, n: number) =>
    Promise.all([
      cache.invalidateTags(tags),
      cache.get(`old${n}`),
      cache.set(`set${n}`, n, { tags }),
      cache.getOrSet(`loaded${n}`, () => n, { tags }),
    ]);

  const burstMs = await own((cache) => msOf(() => Promise.all(times(50, (n) => round(cache, n)))));
  const stored = await own((cache) => cache.getMany(times(50, (n) => `set${n}`)));
  const oneMs = await own((cache) => msOf(() => round(cache, 50)));

  expect(stored).toEqual(times(50, (n) => (n === 49 ? n : undefined)));
  expect(burstMs).toBeLessThan(8 * oneMs);
});

test("a call that waits for an earlier one fails as not applied at its own deadline", async () => {
  const { own, msOf, cutOwn } = await startScene();
  cutOwn();

  const ms = await own((cache) => {
    cache.increment("k", 1, { timeout: 5_000 }).catch(() => undefined);
    return msOf(() =>
      expect(cache.set("k", 1, { timeout: 200 })).rejects.toMatchObject({
        code: "ERR_TIMEOUT",
        applied: "no",
      }),
    );
  });

  expect(ms).toBeLessThan(220);
});

test("invalidateTags calls of one turn share their requests, and each removes its entries", async () => {
  const { own, other } = await startScene();
  const keys = times(64, (n) => `k${n}`);
  await own((cache) => Promise.all([...keys, "kept"].map((key) => cache.set(key, 1, { tags: [key] }))));
  const call = vi.spyOn(ClientDriver.prototype, "call");

  await own((cache) => Promise.all(keys.map((key) => cache.invalidateTags(key))));

  expect(call).toHaveBeenCalledTimes(2);
  call.mockRestore();
  expect(await other((cache) => cache.getMany([...keys, "kept"]))).toEqual([...keys.map(() => undefined), 1]);
});

test("a write that times out after its turn has come says that it waited", async () => {
  const { own, cutOwn } = await startScene();
  cutOwn();

  const messages = await own((cache) =>
    Promise.all([200, 210].map((timeout) => cache.set("k", 1, { timeout }).catch(({ message }) => message))),
  );

  expect(messages.map((message) => message.includes("waited for an earlier call"))).toEqual([false, true]);
});

test("an aborted call that waits is not applied, and the next one runs", async () => {
  const { own } = await startScene();
  const abort = new AbortController();

  const results = await own((cache) => {
    const calls = [
      cache.set("k", 1),
      cache.set("k", 2, { signal: abort.signal }).catch((reason) => reason),
      cache.get("k"),
    ];
    abort.abort("aborted");
    return Promise.all(calls);
  });

  expect(results).toEqual([true, "aborted", 1]);
});

test("a set replaces the effect of an aborted increment that has been sent", async () => {
  const { own, other, wait } = await startScene();
  const keys = times(20, (n) => `k${n}`);

  await own(async (cache) => {
    for (const key of keys) {
      await cache.set(key, 1);
      const abort = new AbortController();
      const aborted = cache.increment(key, 1, { signal: abort.signal }).catch((reason) => reason);
      abort.abort("aborted");
      expect(await aborted).toBe("aborted");
      await cache.set(key, 10);
    }
  });
  await wait(2_000);

  expect(await other((cache) => cache.getMany(keys))).toEqual(keys.map(() => 10));
});

test("close waits for the calls that wait for their turn", async () => {
  const { own, other } = await startScene();

  await own(async (cache) => {
    const calls = [cache.set("k", 1), cache.take("k"), cache.invalidateTags("t"), cache.increment("k", 5)];
    await Promise.all([cache.close(), ...calls]);
  });

  expect(await other((cache) => cache.get("k"))).toBe(5);
});

test("lock acquires a lock whose release is not awaited", async () => {
  const { own } = await startScene();

  await own(async (cache) => {
    let lock = await cache.lock("job");
    for (let count = 0; count < 10; count++) {
      const { token } = lock;
      void lock.release();
      lock = await cache.lock("job");
      expect(lock.token).toBeGreaterThan(token);
    }
  });
});

test("getOrSet does not accept a load that began before its client's unawaited invalidateTags", async () => {
  const { world, own } = await startScene();
  let row = "old";
  const load = () => {
    const read = row;
    return sleep(100).then(() => read);
  };

  const value = await own(async (cache) => {
    const [key, slow] = ["n1", "n3"].map(
      (id) => times(99, String).find((each) => cache.locate(each).replicas[0] === id)!,
    );
    const first = cache.getOrSet(key!, load, { tags: ["t"] });
    await sleep(50);
    row = "new";
    world.pause("n3", 200);
    const earlier = [first, cache.get(slow!), cache.invalidateTags("t")];
    const second = cache.getOrSet(key!, load, { tags: ["t"] });
    await Promise.all(earlier);
    return second;
  });

  expect(value).toBe("new");
});
