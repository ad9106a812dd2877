// `getOrSetMany` through the whole SDK, on virtual time.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { loaded } from "../../../src/client/features/loading/options.ts";
import { LoadLeases } from "../../../src/core/loading/load-leases.ts";
import { firstIfQuick, IS_QUICK_TIER } from "../../support/budget.ts";
import { byKey } from "../../support/by-key.ts";
import { sleep } from "../virtual/timers.ts";
import { prngFor } from "../world/randomness.ts";
import { startScene } from "./client-scene.ts";

const keysOf = (count: number, from = 0) => Array.from({ length: count }, (_, index) => `k${from + index}`);
const upper = (keys: readonly string[]) => keys.map((key) => key.toUpperCase());
const never = () => new Promise<never>(() => {});

/** A data source that records its queries. A key's row is the key in upper case. */
function source(delayMs = 0) {
  const queries: string[][] = [];
  const load = async (keys: string[]) => {
    queries.push(keys);
    await sleep(delayMs);
    return upper(keys);
  };
  return { queries, load };
}

test("getOrSetMany loads each missing key once, in one call, and returns the values in order", async () => {
  const { own, other, wait } = await startScene();
  const { queries, load } = source();

  const values = await own(async (cache) => {
    void cache.set("v:b", "cached");
    return cache.view("v:").getOrSetMany(["c", "b", "a", "c"], byKey(load));
  });
  await wait(50);
  const again = await other((cache) => cache.view("v:").getOrSetMany(new Set(["a", "c"]), byKey(load)));

  expect([values, again, queries]).toEqual([["C", "cached", "A", "C"], ["A", "C"], [["c", "a"]]]);
  expect(await own(async (cache) => cache.stats())).toMatchObject({ hits: 1, misses: 3, loads: 1 });
});

test("getOrSetMany does not call load when the list is empty", async () => {
  const { own } = await startScene();

  expect(await own((cache) => cache.getOrSetMany([], never))).toEqual([]);
});

test("getOrSetMany gives each place of a repeated key its own copy", async () => {
  const { own } = await startScene();

  const [first, second] = await own((cache) =>
    cache.getOrSetMany(
      ["a", "a"],
      byKey(() => [{ at: new Date(0) }]),
    ),
  );

  expect(first).toEqual(second);
  expect(first).not.toBe(second);
});

test("getOrSetMany stores a Map's rows with their own options, absences for emptyFor, and no other key", async () => {
  const { own } = await startScene();
  const rows = new Map([
    ["a", loaded(1, { ttl: "1h", tags: ["own"] })],
    ["b", 2],
    ["foreign", 3],
  ]);

  await own(async (cache) => {
    const options = { tags: ["all"], emptyFor: 500 };
    expect(await cache.getOrSetMany(["a", "b", "none"], () => rows, options)).toEqual([1, 2, undefined]);
    expect(await cache.getEntry("a")).toMatchObject({ tags: ["all", "own"], expiresAt: expect.any(Number) });
    expect(await cache.getEntry("b")).toEqual({ value: 2, tags: ["all"], version: expect.any(Number) });
    expect(await cache.has("foreign")).toBe(false);
    expect(await cache.getOrSetMany(["none"], never)).toEqual([undefined]);
    await sleep(600);
    expect(await cache.getOrSetMany(["none"], byKey(upper))).toEqual(["NONE"]);
  });
});

test.each<[string, (keys: string[]) => unknown]>([
  ["an array", () => [1, 2]],
  ["a Map with a key that is not a string", () => new Map([[1, "one"]])],
  ["something other than a Map", () => ({ 1: "one" })],
  ["something other than a Map", () => undefined],
])("getOrSetMany rejects, stores nothing and frees the keys when load returns %s", async (text, load) => {
  const { own, other, msOf } = await startScene();

  const error = await own((cache) =>
    cache.getOrSetMany(["2", "1"], load as never, { emptyFor: "1h" }).catch((thrown) => thrown),
  );
  const ms = await other((cache) =>
    msOf(async () =>
      expect(
        await cache.getOrSetMany(
          ["2", "1"],
          byKey(() => ["b", "a"]),
        ),
      ).toEqual(["b", "a"]),
    ),
  );

  expect(error).toMatchObject({ code: "ERR_INVALID_ARGUMENT", details: { operation: "getOrSetMany" } });
  expect(error.message).toContain(text);
  expect(ms).toBeLessThan(200);
});

test("getOrSetMany stores no row that was written, deleted or invalidated during its load", async () => {
  const { own, other, wait } = await startScene();
  const keys = ["set", "deleted", "tagged", "view:cleared", "kept"];
  const load = () => sleep(500).then(() => keys.map((key) => loaded("old", { tags: [key] })));

  const [call] = await own(async (cache) => [cache.getOrSetMany(keys, byKey(load))]);
  await wait(50);
  await other((cache) =>
    Promise.all([
      cache.set("set", "new"),
      cache.delete("deleted"),
      cache.invalidateTags("tagged"),
      cache.view("view:").clear(),
    ]),
  );
  await own(() => call!);
  await wait(50);

  expect(await other((cache) => cache.getMany(keys))).toEqual([
    "new",
    undefined,
    undefined,
    undefined,
    "old",
  ]);
});

test("getOrSetMany does not return a row that was loaded before its client's delete", async () => {
  const { own } = await startScene();

  const values = await own(async (cache) => {
    void cache.getOrSetMany(
      ["a", "b"],
      byKey(async () => {
        await sleep(100);
        return ["old", "old"];
      }),
    );
    await sleep(50);
    void cache.delete("a");
    return cache.getOrSetMany(
      ["a", "b"],
      byKey((keys) => keys.map(() => "new")),
    );
  });

  expect(values).toEqual(["new", "old"]);
});

describe("getOrSetMany with stale rows", { skip: IS_QUICK_TIER }, () => {
  const KEEP = { ttl: 100, staleFor: "1h" };
  async function startStale() {
    const scene = await startScene();
    await scene.own((cache) => cache.setMany({ a: "stale", b: "stale" }, KEEP));
    await scene.wait(200);
    return scene;
  }

  test("returns them at once, and refreshes them in one load for all clients", async () => {
    const { own, other, wait, msOf } = await startStale();
    const { queries, load } = source(300);
    const read = (cache: Cache) =>
      msOf(async () => expect(await cache.getOrSetMany(["a", "b"], byKey(load))).toEqual(["stale", "stale"]));

    const ms = [await own(read), await other(read)];
    await wait(2_000);

    expect(Math.max(...ms)).toBeLessThan(100);
    expect([queries, await other((cache) => cache.getMany(["a", "b"]))]).toEqual([[["a", "b"]], ["A", "B"]]);
  });

  test("refreshes them in the load of the missing rows", async () => {
    const { own } = await startStale();
    const { queries, load } = source();

    const values = await own((cache) => cache.getOrSetMany(["a", "c"], byKey(load)));

    expect([values, queries]).toEqual([["stale", "C"], [["a", "c"]]]);
  });

  test("passes them to load in the caller's order, among the missing rows", async () => {
    const { own } = await startStale();
    const { queries, load } = source();

    await own((cache) => cache.getOrSetMany(["d", "b", "c", "a", "d"], byKey(load)));

    expect(queries).toEqual([["d", "b", "c", "a"]]);
  });

  test("keeps a row whose refresh gives an Error, and reports it to onError", async () => {
    const { own, wait } = await startStale();
    const [error, onError] = [new Error("no row"), vi.fn()];
    const load = byKey(() => [error, "new"]);

    await own((cache) => cache.getOrSetMany(["a", "b"], load, { onError }));
    await wait(100);

    expect(onError.mock.calls).toEqual([[error, { key: "a" }]]);
    expect(await own((cache) => cache.getOrSetMany(["a", "b"], never))).toEqual(["stale", "new"]);
  });

  test("reports each key of a failed refresh to onError, and keeps the rows", async () => {
    const { own, wait } = await startStale();
    const failed: string[] = [];
    const options = { onError: (_: unknown, { key }: { key: string }) => failed.push(key) };
    const read = (cache: Cache) =>
      cache.getOrSetMany(
        ["a", "b"],
        byKey(() => Promise.reject(new Error())),
        options,
      );

    await own(read);
    await wait(100);

    expect([failed, await own(read)]).toEqual([
      ["a", "b"],
      ["stale", "stale"],
    ]);
  });
});

test("getOrSetMany refreshes rows ahead of their expiry, so that a frequent reader never misses", {
  skip: IS_QUICK_TIER,
}, async () => {
  const { own } = await startScene();
  const { queries, load } = source(200);

  const { misses } = await own(async (cache) => {
    for (let count = 0; count < 600; count++)
      await Promise.all([cache.getOrSetMany(["a", "b"], byKey(load), "2s"), sleep(5)]);
    return cache.stats();
  });

  expect(queries.length).toBeGreaterThan(1);
  expect(misses).toBe(2);
});

test("getOrSetMany refreshes the rows of a popular list together, ahead of their expiry", {
  skip: IS_QUICK_TIER,
}, async () => {
  const { own } = await startScene();
  const { queries, load } = source(200);

  await own(async (cache) => {
    for (let count = 0; count < 150; count++)
      await Promise.all([cache.getOrSetMany(keysOf(40), byKey(load), "2s"), sleep(20)]);
  });

  expect(queries.length).toBeGreaterThan(1);
  expect(queries.map(({ length }) => length)).toEqual(queries.map(() => 40));
});

describe("getOrSetMany beside other callers", () => {
  test("shares each key's load with the lists and getOrSet calls of its client", async () => {
    const { own } = await startScene();
    const { queries, load } = source(100);
    const one = (cache: Cache, key: string) => cache.getOrSet(key, async () => (await load([key]))[0]);

    const values = await own((cache) =>
      Promise.all([
        one(cache, "a"),
        cache.getOrSetMany(["a", "b", "c"], byKey(load)),
        cache.getOrSetMany(["d", "c", "b"], byKey(load)),
        sleep(50).then(() => one(cache, "d")),
      ]),
    );

    expect(values).toEqual(["A", ["A", "B", "C"], ["D", "C", "B"], "D"]);
    expect(queries.toSorted()).toEqual([["a"], ["b", "c"], ["d"]]);
  });

  test.each(keysOf(6).map((_, index) => index + 1))(
    "loads each key once and at the same time as a client with the reversed list, seed %i",
    { skip: IS_QUICK_TIER },
    async (seed) => {
      const { own, other, msOf } = await startScene({ seed });
      const sources = [source(500), source(500)];
      const lists = [keysOf(60), keysOf(60, 20).reverse()];
      const begin = (index: number) => async (cache: Cache) => [
        msOf(async () =>
          expect(await cache.getOrSetMany(lists[index]!, byKey(sources[index]!.load))).toEqual(
            upper(lists[index]!),
          ),
        ),
      ];

      const calls = [...(await own(begin(0))), ...(await other(begin(1)))];
      const ms = await own(() => Promise.all(calls));

      expect(sources.map(({ queries }) => queries.length)).toEqual([1, 1]);
      expect(sources.flatMap(({ queries }) => queries.flat()).sort()).toEqual(keysOf(80).sort());
      expect(Math.max(...ms)).toBeLessThan(900);
    },
  );

  test("loads the keys of another client's failed load in one further call", async () => {
    const { own, other, wait } = await startScene();
    const { queries, load } = source();
    const error = new Error("no database");

    const [failed] = await other(async (cache) => [
      cache
        .getOrSetMany(
          keysOf(6),
          byKey(() => sleep(200).then(() => Promise.reject(error))),
        )
        .catch((thrown) => thrown),
    ]);
    await wait(100);
    const values = await own((cache) => cache.getOrSetMany(keysOf(8), byKey(load)));

    expect([await failed, values]).toEqual([error, upper(keysOf(8))]);
    expect(queries).toEqual([keysOf(2, 6), keysOf(6)]);
  });
});

test("getOrSetMany passes the keys in the caller's order when some are refreshed ahead of their expiry", {
  skip: IS_QUICK_TIER,
}, async () => {
  const { own } = await startScene();
  const { queries, load } = source(200);

  await own(async (cache) => {
    for (let count = 0; count < 100; count++) {
      await Promise.all([cache.getOrSetMany(["a", "b"], byKey(load), "1s"), cache.delete("a"), sleep(5)]);
      await cache.delete("a");
    }
  });

  expect(queries.filter(({ length }) => length === 2).length).toBeGreaterThan(1);
  expect(queries).toEqual(queries.map((keys) => keys.toSorted()));
});

test.each([
  [3, "an Error", (error: Error) => error],
  [3, "an Error in loaded()", (error: Error) => loaded(error, { ttl: "1h" })],
  [1_100, "an Error", (error: Error) => error],
])(
  "getOrSetMany of %i keys rejects with %s in a row's place, and stores the other rows",
  { skip: IS_QUICK_TIER },
  async (count, _, rowOf) => {
    const { own, other, wait } = await startScene();
    const [error, keys] = [new Error("no row"), keysOf(count)];
    const load = byKey(() => [rowOf(error), ...upper(keys.slice(1))]);

    await expect(own((cache) => cache.getOrSetMany<unknown>(keys, load))).rejects.toBe(error);
    await wait(500);

    expect(await other((cache) => cache.getMany(keys))).toEqual([undefined, ...upper(keys.slice(1))]);
  },
);

describe("a failed load beside other callers of its client", { skip: IS_QUICK_TIER }, () => {
  const fail = () => sleep(200).then(() => Promise.reject(new Error("invalid id")));

  test.each<[string, (cache: Cache) => Promise<unknown>]>([
    ["a list's load throws", (cache) => cache.getOrSetMany(["a", "b", "bad"], fail)],
    ["a list's load is late", (cache) => cache.getOrSetMany(["a", "b"], never, { loadTimeout: 200 })],
    [
      "a list's load returns an array",
      (cache) => cache.getOrSetMany(["a", "b"], () => sleep(200).then(() => [1, 2] as never)),
    ],
    [
      "a list's rows are Errors",
      (cache) =>
        cache.getOrSetMany(
          ["a", "b"],
          byKey((keys) => sleep(200).then(() => keys.map(() => new Error()))),
        ),
    ],
    ["getOrSet's load throws", (cache) => cache.getOrSet("a", fail)],
  ])("getOrSetMany and getOrSet run their own load when %s", async (_, first) => {
    const { own } = await startScene();

    const results = await own(async (cache) => {
      const failed = first(cache).catch(() => "failed");
      await sleep(100);
      return Promise.all([
        failed,
        cache.getOrSetMany(["a", "c"], byKey(upper)),
        cache.getOrSet("b", () => "B"),
      ]);
    });

    expect(results).toEqual(["failed", ["A", "C"], "B"]);
  });

  test("50 equal lists fail with their own errors within the time of four loads when the source is down", async () => {
    const { own, msOf } = await startScene();
    const read = (cache: Cache, name: string) =>
      cache
        .getOrSetMany(["a", "b"], () => sleep(500).then(() => Promise.reject(name)))
        .catch((error) => error);

    const ms = await own((cache) =>
      msOf(async () =>
        expect(await Promise.all(keysOf(50).map((name) => read(cache, name)))).toEqual(keysOf(50)),
      ),
    );

    expect(ms).toBeLessThan(2_000);
  });
});

test.each<[string, (cache: Cache, wrapped: object) => Promise<unknown>]>([
  ["set", (cache, wrapped) => cache.set("k", wrapped)],
  ["setMany", (cache, wrapped) => cache.setMany([["k", wrapped]])],
  ["a transaction", (cache, wrapped) => cache.transaction((tx) => tx.set("k", wrapped))],
  ["a hash's set", (cache, wrapped) => cache.hash("k").set("field", wrapped)],
  ["publish", (cache, wrapped) => cache.publish("k", wrapped)],
  ["getOrSet, within its value", (cache, wrapped) => cache.getOrSet("k", () => [wrapped])],
  ["getOrSet, as a copy", (cache, wrapped) => cache.getOrSet("k", () => ({ ...wrapped, more: 1 }))],
  ["getOrSet, wrapped twice", (cache, wrapped) => cache.getOrSet("k", () => loaded(wrapped, {}))],
])("the result of loaded() is refused by %s", async (_, call) => {
  const { own } = await startScene();

  await expect(own((cache) => call(cache, loaded({ id: 1 }, { ttl: "1m" })))).rejects.toMatchObject({
    code: "ERR_INVALID_ARGUMENT",
    message: expect.stringContaining("loaded()"),
  });
  expect(await own((cache) => cache.has("k"))).toBe(false);
});

describe("getOrSetMany with a load that hangs", { skip: IS_QUICK_TIER }, () => {
  test.each([
    ["loadTimeout", { code: "ERR_TIMEOUT" }],
    ["an abort", { message: "aborted" }],
  ])("rejects, aborts the load's signal and frees the keys after %s", async (how, error) => {
    const { own, other, msOf } = await startScene();
    const abort = new AbortController();
    let reason: unknown;
    const hang = (_: string[], { signal }: { signal: AbortSignal }) => {
      signal.addEventListener("abort", () => (reason = signal.reason));
      if (how === "an abort") void sleep(100).then(() => abort.abort(new Error("aborted")));
      return never();
    };

    await own((cache) => {
      const call = cache.getOrSetMany(keysOf(5), hang, { loadTimeout: 200, signal: abort.signal });
      return expect(call).rejects.toMatchObject(error);
    });
    const ms = await other((cache) => msOf(() => cache.getOrSetMany(keysOf(5), byKey(upper))));

    expect(reason).toMatchObject(error);
    expect(ms).toBeLessThan(200);
  });

  test("keeps the load running after an abort while another caller waits for one of its keys", async () => {
    const { own } = await startScene();
    const abort = new AbortController();
    const load = (keys: string[], { signal }: { signal: AbortSignal }) =>
      sleep(200).then(() => keys.map(() => signal.aborted));

    const results = await own(async (cache) => {
      const list = cache
        .getOrSetMany(["a", "b"], byKey(load), { signal: abort.signal })
        .catch((reason) => reason);
      void sleep(150).then(() => abort.abort("aborted"));
      await sleep(100);
      return Promise.all([list, cache.getOrSet("b", never)]);
    });

    expect(results).toEqual(["aborted", false]);
  });
});

test.each(firstIfQuick([2, 0, 1, 3, 4, 6, 8]))(
  "getOrSetMany frees its keys when it is aborted after %i ms",
  async (ms) => {
    const { own, other, msOf } = await startScene();
    const abort = new AbortController();

    await own((cache) => {
      void sleep(ms).then(() => abort.abort("aborted"));
      return expect(cache.getOrSetMany(keysOf(20), never, { signal: abort.signal })).rejects.toBe("aborted");
    });

    expect(await other((cache) => msOf(() => cache.getOrSetMany(keysOf(20), byKey(upper))))).toBeLessThan(
      300,
    );
  },
);

describe("getOrSetMany with a load that requests each row's parent", { skip: IS_QUICK_TIER }, () => {
  type Read = (
    cache: Cache,
    keys: string[],
    load: (keys: string[]) => Promise<string[]>,
  ) => Promise<(string | undefined)[]>;
  const READS: [string, Read][] = [
    ["getOrSetMany", (cache, keys, load) => cache.getOrSetMany(keys, byKey(load))],
    [
      "getOrSet",
      (cache, keys, load) =>
        Promise.all(keys.map((key) => cache.getOrSet(key, async () => (await load([key]))[0]!))),
    ],
  ];
  /** Returns the path from the root to each key. */
  function pathsOf(cache: Cache, read: Read, parents: Readonly<Record<string, string>>) {
    const load = async (keys: string[]): Promise<string[]> => {
      const children = keys.filter((key) => key in parents);
      const paths = await read(
        cache,
        children.map((key) => parents[key]!),
        load,
      );
      return keys.map((key) => `${paths[children.indexOf(key)] ?? ""}/${key}`);
    };
    return cache.getOrSetMany(["a", "b", "c"], byKey(load));
  }

  test.each(READS)("returns and stores the rows when %s requests keys of the same load", async (_, read) => {
    const { own, other, wait } = await startScene();

    const paths = await own((cache) => pathsOf(cache, read, { b: "a", c: "b" }));
    await wait(50);

    expect(paths).toEqual(["/a", "/a/b", "/a/b/c"]);
    expect(await other((cache) => cache.getMany(["a", "b", "c"]))).toEqual(paths);
  });

  describe.each(["one client", "two clients"])("when two lists of %s need each other's rows", (clients) => {
    test.each(READS)("returns both within seconds if %s requests them", async (_, read) => {
      const { own, other, msOf } = await startScene();
      const parents: Record<string, string> = { b: "x", y: "a" };
      const begin = (keys: string[]) => async (cache: Cache) => {
        const load = async (missing: string[]): Promise<string[]> => {
          await sleep(100);
          const wanted = missing.flatMap((key) => parents[key] ?? []);
          const [path] = await read(cache, wanted, load);
          return missing.map((key) => `${key in parents ? path : ""}/${key}`);
        };
        return [cache.getOrSetMany(keys, byKey(load))];
      };
      const second = clients === "one client" ? own : other;

      const calls = [...(await own(begin(["a", "b"]))), ...(await second(begin(["x", "y"])))];
      const ms = await msOf(() => own(() => Promise.all(calls)));

      expect((await Promise.all(calls)).flat()).toEqual(["/a", "/x/b", "/x", "/a/y"]);
      expect(ms).toBeLessThan(4_000);
    });
  });

  test.each(READS)("rejects when %s finds that a row is its own ancestor", async (_, read) => {
    const { own } = await startScene();

    const call = own((cache) => pathsOf(cache, read, { a: "b", b: "a", c: "b" }));

    await expect(call).rejects.toThrow("a loader requests its own key");
  });
});

describe("getOrSetMany with over a thousand keys", { skip: IS_QUICK_TIER }, () => {
  const keys = keysOf(1_100);

  test("waits for another client's load with a few hundred requests at a time, and loads no key", async () => {
    const { own, other, wait } = await startScene();
    const { queries, load } = source(800);
    const [first] = await other(async (cache) => [cache.getOrSetMany(keys, byKey(load))]);
    while (queries.length === 0) await wait(10);

    const claims = vi.spyOn(LoadLeases.prototype, "claim");
    onTestFinished(() => claims.mockRestore());
    const [second] = await own(async (cache) => [cache.getOrSetMany(keys, byKey(load))]);
    await wait(500);
    const polls = claims.mock.calls.filter(([, { waitMs }]) => waitMs > 0);
    const startMs = polls[0]![2].wallMs;

    expect(await own(() => Promise.all([first, second]))).toEqual([upper(keys), upper(keys)]);
    expect(queries).toEqual([keys]);
    expect(polls.filter(([, , { wallMs }]) => wallMs < startMs + 40).length).toBeLessThan(300);
  });

  test("loads the keys of another client's failed load in one call", async () => {
    const { own, other, wait } = await startScene();
    const { queries, load } = source();
    const failing = source(500);
    const fail = (missing: string[]) => failing.load(missing).then(() => Promise.reject(new Error()));
    await other(async (cache) => void cache.getOrSetMany(keys, fail).catch(() => {}));
    while (failing.queries.length === 0) await wait(10);

    expect(await own((cache) => cache.getOrSetMany(keys, byKey(load)))).toEqual(upper(keys));
    expect(queries.map(({ length }) => length)).toEqual([keys.length]);
  });

  test("lets the event loop turn while it encodes the rows, so that heartbeats keep its leases", async () => {
    const { own, world } = await startScene();
    const turns = new Set<number>();
    const row = {
      get id() {
        return turns.add(world.nowMs).size;
      },
    };

    await own((cache) =>
      cache.getOrSetMany(
        keys,
        byKey(() => keys.map(() => row)),
      ),
    );

    expect(turns.size).toBeGreaterThan(1);
  });
});

test("getOrSetMany loads once within its timeout when the client is cut off, and then at once", async () => {
  const { own, cutOwn, msOf, wait } = await startScene();
  const { queries, load } = source();
  const read = (cache: Cache) =>
    msOf(async () => expect(await cache.getOrSetMany(keysOf(50), byKey(load))).toEqual(upper(keysOf(50))));
  cutOwn();

  const firstMs = await own(read);
  await wait(1_500);
  const laterMs = await own(read);

  expect(queries).toEqual([keysOf(50), keysOf(50)]);
  expect(firstMs).toBeLessThan(1_100);
  // Any call of an outage may wait 200 ms for a new connection.
  expect(laterMs).toBeLessThan(250);
  expect(await own(async (cache) => cache.stats())).toMatchObject({ loads: 2, loadsAlone: 2 });
});

test("getOrSetMany loads once when two of three nodes are down", async () => {
  const { own, world } = await startScene();
  const { queries, load } = source();
  world.crash("n1");
  world.crash("n2");

  expect(await own((cache) => cache.getOrSetMany(keysOf(50), byKey(load)))).toEqual(upper(keysOf(50)));
  expect(queries).toHaveLength(1);
});

test("close waits until the rows of getOrSetMany are stored", async () => {
  const { own, other } = await startScene();

  await own(async (cache) => {
    const call = cache.getOrSetMany(keysOf(20), byKey(source(50).load));
    await Promise.all([call, cache.close()]);
  });

  expect(await other((cache) => cache.getMany(keysOf(20)))).toEqual(upper(keysOf(20)));
});

test("getOrSetMany loads 3,000 keys in one call, and the client's other calls do not wait for them", {
  skip: IS_QUICK_TIER,
}, async () => {
  const { own, msOf } = await startScene();
  const { queries, load } = source();
  const keys = keysOf(3_000);

  const { listMs, slowestMs } = await own(async (cache) => {
    let [isDone, slowestMs] = [false, 0];
    const list = msOf(async () => {
      await cache.getOrSetMany(keys, byKey(load));
      expect(await cache.getMany(keys)).toEqual(upper(keys));
    }).finally(() => (isDone = true));
    while (!isDone) slowestMs = Math.max(slowestMs, await msOf(() => cache.get("other")));
    return { listMs: await list, slowestMs };
  });

  expect(queries).toEqual([keys]);
  expect(slowestMs).toBeLessThan(listMs / 10);
});

test.each(keysOf(12).map((_, index) => index + 1))(
  "getOrSetMany of two clients returns no row older than an invalidation when a node is killed, seed %i",
  { skip: IS_QUICK_TIER },
  async (seed) => {
    const { world, own, other } = await startScene({ seed, nodes: 3 + (seed % 2) });
    const prng = prngFor(seed, "lists");
    // The database's version, and the last one whose invalidation has ended.
    let [version, invalidated] = [0, 0];
    const load = (keys: string[]) => {
      const rows = keys.map((key) => ({ key, version }));
      return sleep(prng.below(30)).then(() => rows);
    };
    const reader = async (cache: Cache) => {
      for (let count = 0; count < 25; count++) {
        const [keys, least] = [keysOf(1 + prng.below(12), prng.below(12)), invalidated];
        const rows = await cache.getOrSetMany(keys, byKey(load), { tags: ["rows"] });
        expect(rows.map((row) => row?.key)).toEqual(keys);
        expect(Math.min(...rows.map((row) => row!.version))).toBeGreaterThanOrEqual(least);
        await sleep(prng.below(20));
      }
    };
    const writer = async (cache: Cache) => {
      while (version < 15) {
        await sleep(prng.below(60));
        version++;
        await cache.invalidateTags("rows");
        invalidated = version;
      }
    };

    world.queue.after(prng.below(300), () => world.crash("n2"));
    const [begun] = await other(async (cache) => [Promise.all([reader(cache), reader(cache)])]);
    await own((cache) => Promise.all([begun, reader(cache), reader(cache), writer(cache)]));
  },
);
