// The lists in which a client sends a key's waiting calls, through the whole SDK on virtual time.

import { afterEach, expect, test, vi } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { ClientCore } from "../../../src/client/core/client-core.ts";
import { ClientDriver } from "../../../src/client/driver/client-driver.ts";
import { LIST_BYTES_MAX } from "../../../src/core/messages/limits.ts";
import { KeptResults } from "../../../src/core/replica/kept-results.ts";
import { budget, firstIfQuick, IS_QUICK_TIER } from "../../support/budget.ts";
import { advance } from "../virtual/runtime.ts";
import { sleep } from "../virtual/timers.ts";
import { prngFor } from "../world/randomness.ts";
import { WIRE_CODEC } from "../world/subjects.ts";
import { type Scene, startScene } from "./client-scene.ts";
import {
  CALLS,
  type Call,
  checkLostAsyncReply,
  checkLostReply,
  checkPair,
  checkVersions,
  times,
} from "./list-checks.ts";

const NAMED: readonly [string, Call][] = Object.entries(CALLS);

afterEach(() => vi.restoreAllMocks());

/** Returns a function that tells the sizes of the frames sent since its last call. */
function watchFrames(): () => number[] {
  const encode = vi.spyOn(WIRE_CODEC, "encode");
  return () => encode.mock.results.splice(0).map(({ value }) => value.length);
}

/** Returns a function that tells how many writes the clients have started. */
function watchWrites(): () => number {
  const start = vi.spyOn(ClientDriver.prototype, "start");
  return () => start.mock.calls.filter(([{ kind }]) => kind === "write").length;
}

/** Restarts these nodes with the previous protocol, and returns a key with the replicas n1, n2, n3. */
async function rollBack({ world, own, wait }: Scene, ids: readonly string[]): Promise<string> {
  for (const id of ids) {
    world.crash(id);
    world.node(id).protocol = 2;
    world.restart(id);
    await advance(world.queue, 30_000, () => world.isSettled);
    await wait(3_000);
  }
  return own(
    async (cache) => times(99, String).find((key) => `${cache.locate(key).replicas}` === "n1,n2,n3")!,
  );
}

const LARGE = { storeBytesMax: 64 * 1024 * 1024 };

const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0);

test.each(firstIfQuick(["quorum", "async"] as const))(
  "every pair of calls on a key shares rounds, and returns what it does one by one, in mode %s",
  async (defaultWrite) => {
    const scene = await startScene({ node: { defaultWrite } });
    const pairs = NAMED.flatMap((one, index) => NAMED.slice(index).map((other) => [one, other] as const));
    const step = Math.round(pairs.length / budget(pairs.length));

    for (const [[first, one], [second, other]] of pairs.filter((_, index) => index % step === 0))
      await checkPair(scene, `${first}, ${second}`, [one, other]);
  },
);

test("a retried list reports its first results when its coordinator has died", checkLostReply);

test.each(times(budget(6, 2), (index) => [index + 1, index % 2 === 1] as const))(
  "a retried async list reports its first results, seed %i, missed by its new coordinator: %s",
  checkLostAsyncReply,
);

test("a retried list fails as maybe when no replica has its results", async () => {
  vi.spyOn(KeptResults.prototype, "keep").mockReturnValue();

  await expect(checkLostReply()).rejects.toMatchObject({
    message: expect.stringContaining("had its result are gone"),
    applied: "maybe",
  });
});

test("getEntry has a version that matches only for the last set of a list", async () => {
  await checkVersions(await startScene());
});

test.each(times(12, (index) => index + 1))(
  "lists of two clients count each increment once when nodes are killed, seed %i",
  { skip: IS_QUICK_TIER },
  async (seed) => {
    const replicas = seed % 3 === 0 ? 5 : 3;
    const { world, own, other, wait } = await startScene({
      seed,
      nodes: replicas + (seed % 2),
      node: { replicas },
    });
    const prng = prngFor(seed, "kills");
    const counts: number[] = [];
    const caller = async (cache: Cache) => {
      for (let left = 30; left > 0; left--) {
        const [count, read] = await Promise.all([cache.increment("k"), cache.get<number>("k")]);
        expect(read).toBeGreaterThanOrEqual(count);
        counts.push(count);
      }
    };
    const run = (cache: Cache) => Promise.all(times(4, () => caller(cache)));
    const victims = await own(async (cache) => cache.locate("k").replicas);

    for (const id of [victims[0]!, victims[1]!, victims[0]!]) {
      world.queue.after(5 + 20 * prng.float(), () => world.crash(id));
      const [begun] = await other(async (cache) => [run(cache)]);
      await own(run);
      await other(() => begun!);
      await wait(200);
      world.restart(id);
      await advance(world.queue, 30_000, () => world.isSettled);
      await wait(3_000);
    }

    expect(counts.sort((a, b) => a - b)).toEqual(times(720, (n) => n + 1));
  },
);

test("a list changes and reads a large collection at the cost of what it touches", async () => {
  const { own } = await startScene();
  await own((cache) => cache.sortedSet("k").add(times(20_000, (n) => ({ member: `m${n}`, score: n + 100 }))));
  const frames = watchFrames();

  const results = await own((cache) => {
    const set = cache.sortedSet("k");
    const round = (n: number) => [
      set.add("low", n),
      cache.touch("k", "1h"),
      set.range(0, 0),
      cache.set("k", 1, { ifAbsent: true }),
    ];
    return Promise.all(times(20, (n) => Promise.all(round(n))));
  });

  expect(results).toEqual(
    times(20, (score) => [Number(score === 0), true, [{ member: "low", score }], false]),
  );
  expect(sum(frames())).toBeLessThan(30_000);
});

test("a list reads only the selected members of a collection, also with a near cache", async () => {
  const { own } = await startScene();
  await own((cache) => cache.sortedSet("v:k").add(times(5_000, (n) => ({ member: `m${n}`, score: n }))));
  const frames = watchFrames();

  const scores = await own((cache) => {
    const set = cache.view("v:", { near: true }).sortedSet("k");
    return Promise.all(times(20, () => [set.increment("m0"), set.score("m0")]).flat());
  });

  expect(scores).toEqual(times(20, (n) => [n + 1, n + 1]).flat());
  // The first read goes by itself, and gets all 80 kB.
  expect(sum(frames())).toBeLessThan(110_000);
});

test("a list ends before its values or its results exceed their bound", async () => {
  const { own } = await startScene(LARGE);
  const value = (n: number) => `${n % 10}`.repeat(LIST_BYTES_MAX / 5);
  const frames = watchFrames();

  const reads = await own((cache) => {
    const hash = cache.hash("k");
    return Promise.all(times(12, (n) => [hash.set("f", value(n)), hash.get("f"), hash.getAll()]).flat());
  });

  expect(reads.filter((_, index) => index % 3 === 1)).toEqual(times(12, value));
  // A proposal carries a value and the results.
  expect(Math.max(...frames())).toBeLessThan(2 * LIST_BYTES_MAX);
});

test.each([300_000, 700_000])(
  "a list sends only the last of its values of %i bytes, although each is read",
  { skip: IS_QUICK_TIER },
  async (size) => {
    const { own } = await startScene(LARGE);
    const value = (n: number) => `${n % 10}`.repeat(size);
    const [frames, writes] = [watchFrames(), watchWrites()];

    const results = await own((cache) => {
      const round = (n: number) => [
        cache.set("k", value(n), { ttl: "1m", staleFor: "1h", tags: [`t${n}`] }),
        cache.get("k"),
        cache.touch("k", "10m"),
        cache.set("k", "other", { ifAbsent: true }),
        cache.getEntry("k").then((entry) => [entry!.value, entry!.tags, minutesTo(entry!.expiresAt!)]),
        n % 2 === 0 ? cache.take("k") : cache.get("k"),
      ];
      const minutesTo = (atMs: number) => Math.round((atMs - startMs) / 60_000);
      let startMs = 0;
      return cache.set("clock", 1, "1h").then(async () => {
        startMs = (await cache.getEntry("clock"))!.expiresAt! - 3_600_000;
        return Promise.all(times(20, (n) => Promise.all(round(n))));
      });
    });

    expect(results).toEqual(
      times(20, (n) => [true, value(n), true, false, [value(n), [`t${n}`], 10], value(n)]),
    );
    expect(await own((cache) => cache.get("k"))).toBe(value(19));
    expect(writes()).toBeLessThanOrEqual(4);
    // The first set and the first and last reads go by themselves.
    expect(sum(frames())).toBeLessThan(14 * size);
  },
);

test.each([{ ifAbsent: true }, { ifPresent: true }])(
  "a list of sets with %j sends one value",
  async (options) => {
    const { own } = await startScene();
    const value = (n: number) => `${n % 10}`.repeat(50_000);
    if (options.ifPresent) await own((cache) => cache.set("k", 1));
    const frames = watchFrames();

    await own((cache) => Promise.all(times(100, (n) => cache.set("k", value(n), options))));

    expect(sum(frames())).toBeLessThan(8 * 50_000);
    expect(await own((cache) => cache.get("k"))).toBe(value(options.ifPresent ? 99 : 0));
  },
);

test("random lists of sets, reads and deletes return what they do one by one", async () => {
  const { own } = await startScene();
  const prng = prngFor(1, "calls");
  const kinds = NAMED.filter(([name]) => !/rateLimit|sorted|async|to all/.test(name));

  for (const round of times(budget(300, 10), String)) {
    const calls = [...times(12, () => kinds[prng.below(kinds.length)]!), ...times(2, () => NAMED[2]!)];
    const make = (cache: Cache, key: string, n: number) =>
      calls[n]![1](cache, key, n).catch(({ code }) => code);
    const expected: unknown[] = [];
    for (const n of calls.keys()) expected.push(await own((cache) => make(cache, `serial${round}`, n)));

    const results = await own((cache) => Promise.all(calls.map((_, n) => make(cache, round, n))));

    results.push(await own((cache) => make(cache, round, calls.length - 1)));
    expect(results, calls.map(([name]) => name).join()).toEqual([...expected, expected.at(-1)]);
  }
});

test("a list sends a replaced value whole if a call depends on it", async () => {
  const { own } = await startScene();

  const results = await own((cache) => {
    const round = (n: number) => [cache.set("k", 10 * n), cache.get("k"), cache.increment("k")];
    return Promise.all(times(5, round).flat());
  });

  expect(results).toEqual(times(5, (n) => [true, 10 * n, 10 * n + 1]).flat());
});

test("touch and get share a list when the stored value exceeds a list's bound", async () => {
  const { own } = await startScene(LARGE);
  const value = "x".repeat(LIST_BYTES_MAX + 1);
  await own((cache) => cache.set("k", value));
  const writes = watchWrites();

  const results = await own((cache) =>
    Promise.all(times(20, () => [cache.touch("k", "1h"), cache.get("k")]).flat()),
  );

  expect(results).toEqual(times(20, () => [true, value]).flat());
  expect(writes()).toBeLessThanOrEqual(3);
});

test.each([10, 5_000])(
  "a list is admitted to a full quota by what it adds to a hash of %i fields",
  { skip: IS_QUICK_TIER },
  async (size) => {
    const { own } = await startScene({ storeBytesMax: 4 * 1024 * 1024, eviction: "volatile" });
    await own(async (cache) => {
      await cache.hash("k").set(Object.fromEntries(times(size, (n) => [`f${n}`, 1_000])));
      const fill = (n: number) => cache.set(`filler${n}`, "x".repeat(10_000), { ifAbsent: true });
      for (let n = 0; await fill(n).catch(() => false); n++);
      await cache.delete("filler0");
    });
    const writes = watchWrites();

    await own((cache) => Promise.all(times(900, (n) => cache.hash("k").increment(`f${n % size}`))));
    expect(writes()).toBeLessThan(10);

    const added = await own((cache) =>
      Promise.allSettled(times(100, (n) => cache.hash("k").set(`new${n}`, "x".repeat(1_000)))),
    );
    expect(added.at(-1)).toMatchObject({ reason: { code: "ERR_FULL", applied: "no" } });
    expect(added.filter(({ status }) => status === "fulfilled").length).toBeLessThan(25);
  },
);

test("watch reports each of a few different calls that wait for their key", async () => {
  const { own } = await startScene();

  const types = await own(async (cache) => {
    const events = cache.watch("k")[Symbol.asyncIterator]();
    const next = times(3, () => events.next());
    await Promise.all([cache.set("k", 1), cache.delete("k"), cache.set("k", 2)]);
    return (await Promise.all(next)).map(({ value }) => value.type);
  });

  expect(types).toEqual(["set", "delete", "set"]);
});

test("a list of sets carries only the last value", async () => {
  const { own } = await startScene();
  const frames = watchFrames();

  await own((cache) => Promise.all(times(100, (n) => cache.set("k", `${n % 10}`.repeat(50_000)))));

  expect(sum(frames())).toBeLessThan(8 * 50_000);
  expect(await own((cache) => cache.get("k"))).toBe("9".repeat(50_000));
});

test("a list carries a value once, however often it is read, and each caller gets a copy", async () => {
  const { own } = await startScene();
  const [one, other] = [Buffer.alloc(20_000, 1), Buffer.alloc(20_000, 2)];
  await own((cache) => cache.set("k", one));
  const frames = watchFrames();

  const results = await own((cache) => {
    const reads = () => times(50, () => [cache.touch("k", "1h"), cache.has("k"), cache.get("k")]).flat();
    return Promise.all([...reads(), cache.set("k", other), ...reads()]);
  });

  const expected = (value: Buffer) => times(50, () => [true, true, value]).flat();
  expect(sum(frames())).toBeLessThan(15 * 20_000);
  expect(results).toEqual([...expected(one), true, ...expected(other)]);
  expect((results[2] as Buffer).buffer).not.toBe((results[5] as Buffer).buffer);
});

test("a list of async writes succeeds when only one replica is left", async () => {
  const { world, own, wait } = await startScene({ node: { defaultWrite: "async" } });
  for (const id of (await own(async (cache) => cache.locate("k").replicas)).slice(1)) world.crash(id);
  await wait(500);

  const results = await own((cache) =>
    Promise.all([cache.set("k", 1), cache.set("k", 2), cache.increment("k"), cache.get("k")]),
  );

  expect(results).toEqual([true, true, 3, 3]);
});

test.each(firstIfQuick(["quorum", "async"] as const))(
  "a backlog shares a list when only the first replica is upgraded, in mode %s",
  async (defaultWrite) => {
    const scene = await startScene({ node: { defaultWrite } });
    const key = await rollBack(scene, ["n2", "n3"]);
    const writes = watchWrites();

    const counts = await scene.own((cache) => {
      const tagged = cache.view("{", { tags: ["t"] });
      return Promise.all(times(50, () => tagged.increment(`${key}}`)));
    });

    expect(counts).toEqual(times(50, (n) => n + 1));
    expect(writes()).toBe(2);
    await scene.wait(20);
    scene.world.crash("n1");
    expect(await scene.own((cache) => cache.increment(`{${key}}`))).toBe(51);
  },
);

test.each([true, false])(
  "calls go one by one to a first replica of the previous release, known to the client: %s",
  async (isKnown) => {
    const scene = await startScene();
    const key = await rollBack(scene, ["n1"]);
    if (!isKnown) vi.spyOn(ClientCore.prototype, "allSpeak").mockReturnValue(true);
    const keep = vi.spyOn(KeptResults.prototype, "keep");

    const counts = await scene.own((cache) => Promise.all(times(20, () => cache.increment(key))));

    expect(counts).toEqual(times(20, (n) => n + 1));
    expect(keep).not.toHaveBeenCalled();
  },
);

test.each([
  { outdated: ["n2"], size: 20, failed: 0 },
  { outdated: ["n2", "n3"], size: 10, failed: 0 },
  { outdated: ["n2", "n3"], size: 20, failed: 20 },
])(
  "$size waiting increments fail as maybe only in a list that no node can retry, beside the old $outdated",
  { skip: IS_QUICK_TIER },
  async ({ outdated, size, failed }) => {
    const scene = await startScene();
    const { world, own } = scene;
    const key = await rollBack(scene, outdated);
    await own((cache) => cache.increment(key));

    const results = await own(async (cache) => {
      const read = cache.get(key);
      const open = times(size, () =>
        cache.increment(key, 1, { timeout: 5_000 }).catch(({ applied }) => applied),
      );
      await read;
      world.cut(["n1"], ["own"], true);
      await sleep(20);
      world.crash("n1");
      return Promise.all(open);
    });

    expect(results).toEqual(times(size, (n) => (n < failed ? "maybe" : n + 2)));
    expect(await own((cache) => cache.get(key))).toBe(size + 1);
  },
);

test("a key whose calls go one by one keeps its rate under three times that load", {
  skip: IS_QUICK_TIER,
}, async () => {
  const scene = await startScene();
  const key = await rollBack(scene, ["n1"]);
  const tripMs =
    (await scene.msOf(() => scene.own((c) => Promise.all(times(100, () => c.increment(key)))))) / 100;
  const timeout = Math.ceil(50 * tripMs);

  const results = await scene.own(async (cache) => {
    const open: Promise<unknown>[] = [];
    for (let step = 0; step < 200; step++) {
      open.push(
        ...times(Math.ceil(6 * tripMs), () => cache.increment(key, 1, { timeout }).catch((e) => e.applied)),
      );
      await sleep(2);
    }
    return Promise.all(open);
  });

  expect(results.filter((result) => typeof result === "number").length).toBeGreaterThan((0.8 * 400) / tripMs);
  expect(results.filter((result) => result === "maybe").length).toBeLessThan(0.1 * results.length);
});
