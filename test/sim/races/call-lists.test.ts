// The lists in which a client sends a key's waiting calls, through the whole SDK on virtual time.

import { afterEach, expect, test, vi } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { ClientCore } from "../../../src/client/core/client-core.ts";
import { LIST_BYTES_MAX } from "../../../src/core/messages/limits.ts";
import { KeptResults } from "../../../src/core/replica/kept-results.ts";
import { budget } from "../../support/budget.ts";
import { advance } from "../virtual/runtime.ts";
import { prngFor } from "../world/randomness.ts";
import { WIRE_CODEC } from "../world/subjects.ts";
import { startScene } from "./client-scene.ts";
import { CALLS, type Call, checkLostReply, checkPair, checkVersions, times } from "./list-checks.ts";

const NAMED: readonly [string, Call][] = Object.entries(CALLS);

afterEach(() => vi.restoreAllMocks());

/** Returns a function that tells the sizes of the frames sent since its last call. */
function watchFrames(): () => number[] {
  const encode = vi.spyOn(WIRE_CODEC, "encode");
  return () => encode.mock.results.splice(0).map(({ value }) => value.length);
}

const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0);

test.each(["quorum", "async"] as const)(
  "every pair of calls on a key shares rounds, and returns what it does one by one, in mode %s",
  async (defaultWrite) => {
    const scene = await startScene({ node: { defaultWrite } });
    const pairs = NAMED.flatMap((one, index) => NAMED.slice(index).map((other) => [one, other] as const));
    const step = Math.round(pairs.length / budget(pairs.length));

    for (const [[first, one], [second, other]] of pairs.filter((_, index) => index % step === 0))
      await checkPair(scene, `${first}, ${second}`, [one, other]);
  },
  120_000,
);

test("a retried list reports its first results when its coordinator has died", checkLostReply);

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

test.each(times(budget(12, 3), (index) => index + 1))(
  "lists of two clients count each increment once when nodes are killed, seed %i",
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
  const { own } = await startScene({ storeBytesMax: 64 * 1024 * 1024 });
  const value = (n: number) => `${n % 10}`.repeat(LIST_BYTES_MAX / 5);
  const frames = watchFrames();

  const reads = await own((cache) => {
    const pairs = times(12, (n) => [cache.set("k", value(n)), cache.get("k"), cache.get("k")]).flat();
    return Promise.all([
      ...pairs,
      cache.set("k", "x".repeat(LIST_BYTES_MAX + 1)),
      cache.take("k"),
      ...times(3, () => cache.has("k")),
    ]);
  });

  expect(reads.slice(0, 36)).toEqual(times(12, (n) => [true, value(n), value(n)]).flat());
  expect(reads.slice(36)).toEqual([true, "x".repeat(LIST_BYTES_MAX + 1), false, false, false]);
  // A proposal carries a value and the results.
  expect(Math.max(...frames())).toBeLessThan(2 * LIST_BYTES_MAX + 1_000);
});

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

test.each([true, false])(
  "calls go one by one beside a node of the previous release, known to the client: %s",
  async (isKnown) => {
    const { world, own, wait } = await startScene();
    world.crash("n3");
    world.node("n3").protocol = 2;
    world.restart("n3");
    await advance(world.queue, 30_000, () => world.isSettled);
    await wait(3_000);
    if (!isKnown) vi.spyOn(ClientCore.prototype, "allSpeak").mockReturnValue(true);
    const keep = vi.spyOn(KeptResults.prototype, "keep");

    const counts = await own((cache) => {
      const key = times(99, String).find((each) => cache.locate(each).replicas[0] === "n1")!;
      return Promise.all(times(20, () => cache.increment(key)));
    });

    expect(counts).toEqual(times(20, (n) => n + 1));
    expect(keep).not.toHaveBeenCalled();
  },
);
