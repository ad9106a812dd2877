// Tests how concurrent `getOrSet` callers share a load, and how a load ends, on real nodes in this process.

import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { type Cache, type CacheOptions, connect, type EmbeddedNode, loaded } from "../../../src/index.ts";
import { closedAddress } from "../../support/closed-address.ts";
import { start, startThree, stopNodes } from "../../support/redis-nodes.ts";
import { countRequests } from "../../support/request-count.ts";

let nodes: readonly EmbeddedNode[];
let one: Cache;
let other: Cache;

beforeAll(async () => {
  nodes = await startThree();
  [one, other] = [
    await connect(nodes[0]!.url, { timeout: 5_000 }),
    await connect(nodes[1]!.url, { timeout: 5_000 }),
  ];
});

afterAll(async () => {
  await Promise.all([one?.close(), other?.close()]);
  await stopNodes();
});

async function client(options: CacheOptions = {}, url = nodes[0]!.url): Promise<Cache> {
  const cache = await connect(url, { timeout: 5_000, ...options });
  onTestFinished(() => cache.close());
  return cache;
}

/** Creates a loader that blocks until the test releases it, or until the test ends. */
function heldLoad<T>(value: T) {
  let finish!: () => void;
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });
  onTestFinished(finish);
  const load = vi.fn(async () => {
    await finished;
    return value;
  });
  return { load, finish, begun: () => expect.poll(() => load.mock.calls.length).toBeGreaterThan(0) };
}

/** Stores a value, and waits until it is stale. */
async function storeStale(key: string, value: unknown, staleFor: string | number = "1m"): Promise<void> {
  await one.set(key, value, { ttl: 1, staleFor });
  await expect.poll(() => one.has(key), { interval: 5 }).toBe(false);
}

describe("The result of getOrSet", () => {
  test.each(["missing", "stale"])("is a copy for each caller when the value is %s", async (state) => {
    if (state === "stale") await storeStale(`price ${state}`, { price: 100 });

    const discounted = await Promise.all(
      [1, 2, 3].map(async () => {
        const product = await one.getOrSet(`price ${state}`, () => ({ price: 100 }), "1m");
        product.price -= 10;
        return product.price;
      }),
    );

    expect(discounted).toEqual([90, 90, 90]);
  });

  class Product {
    readonly image = Buffer.from("hi");
    describe(): string {
      return "a product";
    }
  }

  test("is the same on a miss, on a hit and without a cluster", async () => {
    const lone = await client({ lazy: true, timeout: 50 }, `ringhold://${await closedAddress()}`);

    const results = [];
    for (const cache of [one, other, lone]) results.push(await cache.getOrSet("class", () => new Product()));

    for (const result of results) expect(result).toStrictEqual({ image: Buffer.from("hi") });
  });

  test("has Buffers with option buffers, as every read has", async () => {
    const cache = await client({ buffers: true, near: true });
    const hi = Buffer.from("hi");
    const value = {
      hi,
      list: [hi],
      map: new Map([["hi", hi]]),
      set: new Set([hi]),
      words: Uint16Array.of(1),
    };

    const miss = await cache.getOrSet("buffers", () => value);
    await cache.set("bytes", hi);
    const reads = [miss, await cache.getOrSet("buffers", () => ({}))];
    for (let round = 0; round < 3; round++) reads.push((await cache.get("buffers"))!);
    reads.push(
      (await cache.getMany<object>(["buffers"]))[0]!,
      (await cache.getEntry<object>("buffers"))!.value,
    );
    reads.push((await cache.transaction((tx) => tx.get<object>("buffers")))!);

    for (const read of reads) expect(read).toStrictEqual(value);
    expect(await cache.take("bytes")).toStrictEqual(hi);
  });

  test.each([0, -5, "0s"])("is returned and not stored when its ttl is %s", async (ttl) => {
    const key = `max-age ${ttl}`;

    expect(await one.getOrSet(key, () => loaded(1, { ttl }))).toBe(1);
    expect(await one.getOrSet(key, () => 2)).toBe(2);
  });
});

describe("A load that hangs", () => {
  test("frees its key when its only caller aborts", async () => {
    const hung = heldLoad("late");
    const abort = new AbortController();
    const first = one.getOrSet("aborted", hung.load, { signal: abort.signal });
    await hung.begun();

    abort.abort(new Error("left"));
    const next = [one, other].map((cache) => cache.getOrSet("aborted", () => "next"));

    await expect(first).rejects.toThrow("left");
    expect(await Promise.all(next)).toEqual(["next", "next"]);
  }, 10_000);

  test("is stored all the same when it outlasts one caller after the other", async () => {
    const slow = [heldLoad("first"), heldLoad("second")];
    for (const { load, begun } of slow) {
      const abort = new AbortController();
      const call = one.getOrSet("outlasting", load, { signal: abort.signal });
      await begun();
      abort.abort();
      await expect(call).rejects.toThrow();
    }

    slow[0]!.finish();

    await expect.poll(() => other.get("outlasting")).toBe("first");
  });

  test("frees its key in every process when the key is deleted", async () => {
    const hung = heldLoad("late");
    void one.getOrSet("deleted", hung.load);
    await hung.begun();
    const joined = one.getOrSet("deleted", () => "next");

    await other.delete("deleted");

    expect(await joined).toBe("next");
  }, 10_000);

  test("holds no caller up as a renewal, once the stale value has gone", async () => {
    const hung = heldLoad("late");
    await storeStale("renewed", "old", 1_500);
    await one.getOrSet("renewed", hung.load);

    await expect.poll(() => other.getOrSet("renewed", () => "next"), { timeout: 8_000 }).toBe("next");
  }, 10_000);

  test("fails when it asks for its own key, also through another load", async () => {
    const inner = () => one.getOrSet("outer", () => 1);
    const outer = async () => {
      await one.get("anything");
      return one.view("in").getOrSet("ner", inner);
    };

    await expect(one.getOrSet("outer", outer)).rejects.toMatchObject({
      code: "ERR_INVALID_ARGUMENT",
      message: expect.stringContaining("its own key"),
    });
  });
});

describe("A renewal", () => {
  test.each([
    ["nothing", undefined],
    ["too large a value", new Uint8Array(9 * 2 ** 20)],
  ])("that returns %s removes the stale value", async (key, value) => {
    await storeStale(key, "old");

    await one.getOrSet<unknown>(key, () => value);

    await expect.poll(() => other.getOrSet<unknown>(key, () => undefined)).toBeUndefined();
  });

  test("that fails is told to onError, which may throw", async () => {
    await storeStale("view:failing", "old");
    const onError = vi.fn(() => Promise.reject(new Error("no logger")));

    const value = await one
      .view("view:")
      .getOrSet("failing", () => Promise.reject(new Error("down")), { onError });

    expect(value).toBe("old");
    await expect.poll(() => onError.mock.calls[0]).toEqual([new Error("down"), { key: "failing" }]);
  });

  test("is stored before close resolves", async () => {
    await storeStale("short-lived", "old");
    const cache = await client();
    const { load, finish } = heldLoad("new");
    await cache.getOrSet("short-lived", load, "1m");

    const closed = cache.close();
    setTimeout(finish, 50);
    await closed;

    expect(await other.get("short-lived", { read: "quorum" })).toBe("new");
  });
});

test.each(["throws", "finds nothing"])(
  "clients that wait for a load that %s load side by side",
  async (key) => {
    const clients = await Promise.all(Array.from({ length: 5 }, () => client()));
    const [first, others] = [heldLoad(undefined), heldLoad(undefined)];
    const failing = async () => {
      await first.load();
      if (key === "throws") throw new Error("down");
    };
    const calls = [one.getOrSet(key, failing).catch(() => {})];
    await first.begun();
    calls.push(...clients.map((cache) => cache.getOrSet(key, others.load)));
    // This read follows each client's lease request on the same connection, so all clients are now waiting.
    await Promise.all(clients.map((cache) => cache.has(key)));

    first.finish();

    await expect.poll(() => others.load.mock.calls.length).toBeGreaterThan(1);
    others.finish();
    await Promise.all(calls);
  },
);

test("counters that a tagged view creates end with the tag", async () => {
  const view = one.view("hits:", { tags: ["hits"] });
  await Promise.all([view.increment("a"), view.increment("a"), view.increment("b", 1, { pinned: true })]);
  await view.transaction((tx) => tx.increment("c"));
  const before = await view.getMany(["a", "b", "c"]);

  await other.invalidateTags("hits");

  expect([before, await view.getMany(["a", "b", "c"])]).toEqual([
    [2, 1, 1],
    [undefined, undefined, undefined],
  ]);
});

test("getOrSet loads by itself after its timeout, with few requests, when no majority can be read", async () => {
  // The nodes stop without handing over their data, and a long lease prevents their eviction from the ring.
  const three = await startThree({ stopTimeout: 0, membership: { leaseMs: 60_000 } });
  const cache = await client({}, three[0]!.url);
  await Promise.all([three[1]!.stop(), three[2]!.stop()]);
  await expect
    .poll(() => cache.set("probe", 1).catch(({ code }) => code), { timeout: 20_000 })
    .toBe("ERR_NO_QUORUM");
  const before = await countRequests([three[0]!]);

  const value = await cache.getOrSet("no majority", () => "loaded", { timeout: 1_000 });

  expect(value).toBe("loaded");
  expect((await countRequests([three[0]!])) - before).toBeLessThan(15);
}, 30_000);

describe("A lazy client", () => {
  test("succeeds with its first calls on a healthy cluster", async () => {
    await one.set("there", 1, { tags: ["lazy"] });
    const calls: ((cache: Cache) => Promise<unknown>)[] = [
      (cache) => cache.get("there"),
      (cache) => cache.getMany(["there"]),
      (cache) => cache.set("written lazily", 1),
      (cache) => cache.increment("counted lazily"),
      (cache) => cache.invalidateTags("lazy").then(() => one.has("there")),
    ];

    const results = [];
    for (const call of calls) results.push(await call(await client({ lazy: true })));

    expect(results).toEqual([1, [1], true, 1, false]);
  });

  test.each([
    ["wrong", "not the secret of this cluster"],
    ["missing", undefined],
  ])("names a %s secret, and getOrSet warns once and loads", async (_, secret) => {
    const { url } = await start({ secret: "the secret of this cluster, long enough" });
    const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const cache = await client({ lazy: true, secret, timeout: 1_000 }, url);

    const first = await Promise.allSettled([cache.get("k"), cache.set("k", 1), cache.invalidateTags("t")]);
    const later = await Promise.allSettled([cache.get("k"), cache.set("k", 1), cache.lock("k")]);

    for (const result of [...first, ...later])
      expect(result).toMatchObject({
        reason: { code: "ERR_UNAUTHORIZED", message: expect.stringMatching(/secret/) },
      });
    expect(await cache.getOrSet("k", () => 5)).toBe(5);
    expect(warn.mock.calls).toEqual([[expect.stringMatching(/secret/), expect.anything()]]);
  });
});
