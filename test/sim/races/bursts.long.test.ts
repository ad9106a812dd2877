// Many calls in one turn, through the whole SDK on virtual time. The nodes are so slow that a burst of a few
// thousand calls takes several timeouts.

import { describe, expect, test } from "vitest";
import type { CacheError } from "../../../src/base/errors.ts";
import type { Cache } from "../../../src/client/cache.ts";
import { SimulatedApplication } from "../virtual/application.ts";
import { complete, enter } from "../virtual/runtime.ts";
import { nextTurn, sleep } from "../virtual/timers.ts";
import { Processors } from "../world/processors.ts";
import { startScene } from "./client-scene.ts";

const COUNT = 4_000;
const SLOWNESS = 20;

type Make = (cache: Cache, index: number) => Promise<unknown>;

const times = <T>(count: number, make: (index: number) => T) =>
  Array.from({ length: count }, (_, index) => make(index));

async function failuresOf(calls: readonly Promise<unknown>[]): Promise<CacheError[]> {
  const results = await Promise.allSettled(calls);
  return results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
}

async function startSlowScene() {
  const scene = await startScene();
  scene.world.connections.processors = new Processors(scene.world.queue, 2, SLOWNESS);
  return scene;
}

const sets = (cache: Cache, count = COUNT, prefix = "k") =>
  times(count, (n) => cache.set(`${prefix}${n}`, n));

test.each<[string, Make]>([
  ["set", (c, n) => c.set(`k${n % 200}`, n)],
  ["increment", (c, n) => c.increment(`k${n % 200}`)],
  ["hash.increment", (c, n) => c.hash(`k${n % 200}`).increment("field")],
])("a burst of %s takes about as long as a tenth of it if it repeats 200 keys", async (_name, make) => {
  const { own, msOf } = await startSlowScene();
  const burstMs = (count: number) =>
    own((cache) => msOf(() => Promise.all(times(count, (n) => make(cache, n)))));

  const [shortMs, longMs] = [await burstMs(1_000), await burstMs(10_000)];

  expect(longMs).toBeLessThan(2 * shortMs);
});

describe("a burst that takes longer than the timeout succeeds", () => {
  const KINDS: Record<string, Make> = {
    set: (c, n) => c.set(`k${n}`, n),
    "get with a signal": (c, n) => c.get(`k${n}`, { read: "quorum", signal: new AbortController().signal }),
    increment: (c, n) => c.increment(`k${n}`),
    take: (c, n) => c.take(`k${n}`),
    rateLimit: (c, n) => c.rateLimit(`k${n}`, { limit: 5, per: "1m" }),
    "hash.set": (c, n) => c.hash(`k${n}`).set("field", n),
    "lock and release": (c, n) => c.lock(`k${n}`).then((lock) => lock.release()),
    transaction: (c, n) => c.transaction(async (tx) => n % 4 === 0 && tx.set(`k${n}`, n)),
    "get and then two writes": (c, n) =>
      c.get(`k${n}`).then(() => Promise.all([c.set(`k${n}`, n), c.increment(`n${n}`)])),
    "set and invalidateTags": (c, n) =>
      n % 500 ? c.set(`k${n}`, n, { tags: ["t"] }) : c.invalidateTags("t"),
  };

  test.each(Object.keys(KINDS))("with %s", async (name) => {
    const { own, msOf } = await startSlowScene();
    const burst = async (cache: Cache) =>
      expect(await failuresOf(times(COUNT, (n) => KINDS[name]!(cache, n)))).toEqual([]);

    expect(await own((cache) => msOf(() => burst(cache)))).toBeGreaterThan(1_000);
  });

  test("with getOrSet, which loads each key once", async () => {
    const { own, other, wait } = await startSlowScene();
    let loads = 0;
    const burst = (cache: Cache) => Promise.all(times(COUNT, (n) => cache.getOrSet(`k${n}`, () => ++loads)));

    const first = await own(burst);
    await wait(1_000);

    expect(await other(burst)).toEqual(first);
    expect(loads).toBe(COUNT);
  });

  test("with getOrSet, which loads under a lease although single claims take over a second", async () => {
    const { world, own } = await startScene();
    const processors = new Processors(world.queue, 2, SLOWNESS / 4);
    world.connections.processors = processors;
    world.queue.after(300, () => {
      processors.runQueueMs = (process) =>
        process instanceof SimulatedApplication || world.nowMs > endMs ? 0 : 150;
    });
    const endMs = world.nowMs + 3_300;

    const { loadsAlone } = await own(async (cache) => {
      await Promise.all(times(COUNT / 2, (n) => cache.getOrSet(`k${n}`, () => n)));
      return cache.stats();
    });

    expect(loadsAlone).toBe(0);
  });

  test.each([
    ["while it holds calls back", COUNT / 2],
    ["after its last call has started", 260],
  ])(
    "with locks that must ask again %s, although single requests take over a second",
    async (_when, count) => {
      const { world, own } = await startScene();
      const processors = new Processors(world.queue, 2, SLOWNESS / 4);
      world.connections.processors = processors;
      const endMs = world.nowMs + 6_000;
      processors.runQueueMs = (process) =>
        process instanceof SimulatedApplication || world.nowMs > endMs ? 0 : 100;

      const failures = await own((cache) =>
        failuresOf(times(count, (n) => cache.lock(`k${n}`, { lease: "1s" }).then((lock) => lock.release()))),
      );

      expect(failures.map(({ message }) => message)).toEqual([]);
    },
  );

  test("with locks whose lease is shorter than their wait in the burst", async () => {
    const { own } = await startSlowScene();

    const isLost = await own(async (cache) => {
      const earlier = sets(cache, 2 * COUNT);
      const lock = await cache.lock("job", { lease: "2s" });
      await Promise.all(earlier);
      return [
        lock.signal.aborted,
        (await cache.getEntry(`k${2 * COUNT - 1}`))!.version < lock.token - 2 ** 20,
      ];
    });

    expect(isLost).toEqual([false, false]);
  });

  test("when a node is killed meanwhile, and each increment counts once", async () => {
    const { world, own } = await startSlowScene();
    world.queue.after(700, () => world.crash("n2"));

    const counts = await own((cache) => Promise.all(times(COUNT, (n) => cache.increment(`k${n}`))));

    expect(new Set(counts)).toEqual(new Set([1]));
  });

  test("before the client has connected, and when it is closed at once", async () => {
    const { world } = await startSlowScene();
    const application = new SimulatedApplication("new", world);

    const failures = await complete(application, async () => {
      const cache = application.connect();
      const [failed] = await Promise.all([failuresOf(sets(cache)), cache.close()]);
      return failed;
    });

    expect(failures).toEqual([]);
  });

  test("beside eleven others that began in other turns", async () => {
    const { own } = await startSlowScene();

    const failures = await own((cache) =>
      Promise.all(
        times(12, async (caller) => {
          await sleep(caller);
          return await failuresOf(sets(cache, 800, `${caller}:`));
        }),
      ),
    );

    expect(failures.flat()).toEqual([]);
  });
});

test.each([
  { action: "then aborts some calls", atMs: [2_000], aborts: true },
  { action: "then reads a held key", atMs: [2_000], aborts: false },
  { action: "keeps reading a held key", atMs: times(20, (n) => 100 * (n + 1)), aborts: false },
])("a burst succeeds when its application blocks for two seconds, and $action", async ({ atMs, aborts }) => {
  const { world } = await startScene();
  const application = new SimulatedApplication("new", world);
  const controller = new AbortController();

  const failures = await complete(application, async () => {
    const cache = application.connect();
    await sleep(100);
    const reads = times(1_500, (n) => cache.get(`k${n}`, n < 1_000 ? { signal: controller.signal } : {}));
    const burst = failuresOf([...reads, cache.take("last")]);
    await nextTurn();
    const act = () => (aborts ? controller.abort() : void failuresOf([cache.get("last")]));
    application.loop.hold();
    for (const ms of atMs) world.queue.after(ms, () => enter(application, act));
    world.queue.after(2_001, () => application.loop.release(() => {}));
    return await burst;
  });

  expect(failures.filter((error) => error !== controller.signal.reason)).toEqual([]);
});

test("a burst succeeds when the garbage collector pauses its client while it handles replies", async () => {
  const { world } = await startScene();

  for (let pauseAt = 1; pauseAt < 4_000; pauseAt += 197) {
    const application = new SimulatedApplication(`new${pauseAt}`, world);
    let clockReads = Number.NEGATIVE_INFINITY;
    Object.defineProperty(application.loop, "now", {
      get: () => application.loop.clock.now(world.nowMs + (++clockReads < pauseAt ? 0 : 1_500)),
    });

    const failures = await complete(application, async () => {
      const cache = application.connect();
      await sleep(100);
      const burst = failuresOf(times(1_200, (n) => cache.hash(`k${n}`).get("field")));
      clockReads = 0;
      return await burst;
    });

    expect(failures.length, `paused at reading ${pauseAt} of the clock`).toBe(0);
  }
});

test("invalidateTags sends the batches of a burst one after another", async () => {
  const { own, msOf } = await startScene();
  const burst = (count: number) =>
    own((cache) => msOf(() => Promise.all(times(count, (n) => cache.invalidateTags(`t${n}`)))));

  const [oneMs, fiveMs] = [await burst(1_000), await burst(5_000)];

  expect(fiveMs).toBeGreaterThan(3 * oneMs);
});

test("a later get takes turns with a burst, and sees its write of the same key", async () => {
  const { own, msOf } = await startSlowScene();

  await own(async (cache) => {
    const burst = Promise.all(sets(cache));
    await sleep(5);

    const ms = await msOf(async () => expect(await cache.get(`k${COUNT - 1}`)).toBe(COUNT - 1));

    expect(ms).toBeLessThan(700);
    await burst;
  });
});

test("the calls of a burst on one key keep their order", async () => {
  const { own } = await startSlowScene();

  const counts = await own((cache) => Promise.all(times(COUNT, () => cache.increment("k"))));

  expect(counts).toEqual(times(COUNT, (n) => n + 1));
});

test("publish does not overtake the messages that a burst holds back", async () => {
  const { own } = await startSlowScene();

  const received = await own(async (cache) => {
    const messages: unknown[] = [];
    const reading = (async () => {
      for await (const message of cache.subscribe("news")) if (messages.push(message) > COUNT) break;
    })();
    await sleep(200);
    const burst = times(COUNT, (n) => cache.publish("news", n));
    await sleep(5);
    await Promise.all([...burst, cache.publish("news", COUNT, { timeout: 30_000 }), reading]);
    return messages;
  });

  expect(received).toEqual(times(COUNT + 1, (n) => n));
});

test("an aborted burst does not send the writes that it has held back", async () => {
  const { own } = await startSlowScene();
  const controller = new AbortController();

  const stored = await own(async (cache) => {
    const burst = failuresOf(times(COUNT, (n) => cache.set(`k${n}`, n, { signal: controller.signal })));
    await sleep(1);
    controller.abort();
    expect(await burst).toHaveLength(COUNT);
    await sleep(2_000);
    return await cache.size();
  });

  expect(stored).toBeLessThan(600);
});

test("a timeout that the user has set limits each call of a burst, even if it equals the default", async () => {
  const { own, msOf } = await startSlowScene();
  const burst = async (cache: Cache) =>
    expect(await failuresOf(times(COUNT, (n) => cache.set(`k${n}`, n, { timeout: 1_000 })))).not.toEqual([]);

  expect(await own((cache) => msOf(() => burst(cache)))).toBeLessThan(1_050);
});

test.each(["killed", "silent"])(
  "a burst fails a second after its last answer when all nodes are %s",
  async (how) => {
    const { world, own, msOf } = await startSlowScene();
    world.queue.after(500, () => {
      for (const id of ["n1", "n2", "n3"]) world.crash(id, how === "silent");
    });
    let failures: CacheError[] = [];

    const ms = await own((cache) =>
      msOf(async () => {
        failures = await failuresOf(
          times(COUNT, (n) => (n % 2 ? cache.delete(`k${n}`) : cache.set(`k${n}`, n))),
        );
      }),
    );

    expect(ms).toBeLessThan(1_700);
    expect(failures.at(-2)).toMatchObject({ applied: "no" });
    expect(failures.at(-1)).toMatchObject({ details: { isRepeated: true } });
  },
);

test.each([
  { write: "all", dead: ["n1"], perKey: 1 },
  { write: "quorum", dead: ["n1", "n2"], perKey: 1 },
  { write: "quorum", dead: ["n1", "n2"], perKey: 20 },
] as const)(
  "a burst of $write writes, $perKey for each key, fails only those that need the dead nodes $dead",
  async ({ write, dead, perKey }) => {
    const { world, own, wait } = await startScene({ nodes: 5 });
    const keys = times(COUNT / 2, (n) => `k${Math.floor(n / perKey)}`);
    const isAvailable = await own(async (cache) =>
      keys.map((key) => !dead.every((id) => cache.locate(key).replicas.includes(id))),
    );
    for (const id of dead) world.crash(id);
    await wait(3_000);

    const results = await own((cache) => Promise.allSettled(keys.map((key) => cache.set(key, 1, { write }))));

    expect(results.filter(({ status }, n) => (status === "fulfilled") !== isAvailable[n]).length).toBe(0);
  },
);

test("a call of a turn with few calls ends at its own timeout, although another is answered late", async () => {
  const { world, own, msOf } = await startScene();
  for (const id of ["n2", "n3"]) world.pause(id, 5_000);
  world.pause("n1", 600);

  const ms = await own((cache) =>
    msOf(() => Promise.allSettled([cache.increment("k"), ...times(8, (n) => cache.publish(`c${n}`, n))])),
  );

  expect(ms).toBeLessThan(1_050);
});

describe.each([17, 200])("each of %i calls in a turn ends within its own timeout", (count) => {
  const turn = (cache: Cache) =>
    failuresOf(times(count, (n) => (n % 2 ? cache.get(`own${n}`) : cache.set(`own${n}`, n))));

  test("when the nodes answer slowly", async () => {
    const { world, own, msOf } = await startScene();
    world.connections.processors = new Processors(world.queue, 2, 60_000 / count);

    const ms = await own((cache) => msOf(async () => expect(await turn(cache)).not.toEqual([])));

    expect(ms).toBeLessThan(1_050);
  });

  test("when a burst of its client fills the queues", async () => {
    const { own, msOf } = await startSlowScene();

    const ms = await own(async (cache) => {
      const burst = Promise.all(sets(cache, 2 * COUNT));
      await sleep(1_500);
      const turnMs = await msOf(async () => expect(await turn(cache)).toEqual([]));
      await burst;
      return turnMs;
    });

    expect(ms).toBeLessThan(1_050);
  });
});

test("a burst succeeds while earlier bursts of getOrSet wait for another client's slow loads", async () => {
  const { world, own, other } = await startScene();
  world.connections.processors = new Processors(world.queue, 2, 1);
  // The first messages of a kind cost more, which would make a real overload.
  const warmUp = async (cache: Cache, prefix: string) => {
    for (let turn = 0; turn < 40; turn++) {
      await Promise.all(times(100, (n) => cache.getOrSet(`${prefix}${turn}:${n}`, () => n)));
      await Promise.all(sets(cache, 100));
    }
  };
  const ask = async (cache: Cache, load: () => Promise<string>) => {
    const calls: Promise<string>[] = [];
    for (let turn = 0; turn < 8; turn++) {
      calls.push(...times(300, (n) => cache.getOrSet(`${turn}:${n}`, load)));
      await sleep(150);
    }
    return calls;
  };
  await own((cache) => warmUp(cache, "own"));
  await other((cache) => warmUp(cache, "other"));
  await other((cache) => ask(cache, () => sleep(6_000).then(() => "other's")));

  const { failures, values } = await own(async (cache) => {
    const waiting = await ask(cache, async () => "own");
    return { failures: await failuresOf(sets(cache, 3 * COUNT)), values: await Promise.all(waiting) };
  });

  expect(failures.length).toBe(0);
  expect(new Set(values)).toEqual(new Set(["other's"]));
});

test("get takes turns with the releases of 4,000 locks", async () => {
  const { own, msOf } = await startSlowScene();

  const ms = await own(async (cache) => {
    const locks = await Promise.all(times(COUNT, (n) => cache.lock(`k${n}`, { lease: "5m" })));
    const releases = Promise.all(locks.map((lock) => lock.release()));
    await sleep(5);
    const getMs = await msOf(() => cache.get("other"));
    await releases;
    return getMs;
  });

  expect(ms).toBeLessThan(700);
});

test.each([40, 400, 800])("a lasting overload of %i calls in each turn is shed", async (perTurn) => {
  const { world, own } = await startSlowScene();
  const lateMs: number[] = [];

  const failures = await own(async (cache) => {
    const turns: Promise<CacheError[]>[] = [];
    for (let count = 0; count < 24_000; count += perTurn) {
      const startMs = world.nowMs;
      const note = () => count > 16_000 && lateMs.push(world.nowMs - startMs);
      turns.push(failuresOf(sets(cache, perTurn, `${count % 4_000}:`).map((set) => set.then(note))));
      await sleep(perTurn / 4);
    }
    return (await Promise.all(turns)).flat();
  });

  expect(failures.filter(({ code }) => code === "ERR_OVERLOADED").length).toBeGreaterThan(5_000);
  expect(Math.max(...lateMs)).toBeLessThan(1_500);
});
