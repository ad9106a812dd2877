import { createServer } from "node:http";
import { type AddressInfo, createServer as createTcpServer, Socket } from "node:net";
import { afterAll, afterEach, describe, expect, test, vi } from "vitest";
import { CacheError } from "../../../src/base/errors.ts";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Cache } from "../../../src/client/cache.ts";
import { connect } from "../../../src/client/connect.ts";
import { wallMsOf } from "../../../src/core/cluster/hybrid-clock.ts";
import type { Failure } from "../../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import { createCache } from "../../../src/create-cache.ts";
import { IS_QUICK_TIER } from "../../support/budget.ts";
import { closedAddress, NO_SUCH_HOST } from "../../support/closed-address.ts";
import { FakeCluster, type FakeClusterOptions } from "./fake-node.ts";

/** Long timeouts, because a busy machine can stall this process. No test waits for them to expire. */
const PATIENT = { timeout: 20_000, connectTimeout: 20_000 } as const;

const openClusters: FakeCluster[] = [];
const openCaches: Cache[] = [];

afterEach(async () => {
  await Promise.all(openCaches.splice(0).map((cache) => cache.close()));
  await Promise.all(openClusters.splice(0).map((cluster) => cluster.stop()));
});

async function startCluster(options: FakeClusterOptions = {}): Promise<FakeCluster> {
  const cluster = await FakeCluster.start(options);
  openClusters.push(cluster);
  return cluster;
}

async function start(options: FakeClusterOptions = {}): Promise<{ cluster: FakeCluster; cache: Cache }> {
  const cluster = await startCluster(options);
  const cache = await connect(cluster.url, PATIENT);
  openCaches.push(cache);
  return { cluster, cache };
}

function waitFor(isTrue: () => boolean): Promise<void> {
  return vi.waitFor(() => expect(isTrue()).toBe(true), { timeout: 20_000, interval: 5 });
}

async function failureOf(promise: Promise<unknown>): Promise<CacheError> {
  const result = await promise.then(
    (value) => value,
    (error: unknown) => error,
  );
  if (!(result instanceof CacheError)) throw new Error(`expected a CacheError, received ${String(result)}`);
  return result;
}

/** Returns the key and sequence number of a write, whether it was sent to a coordinator or to a replica. */
function writtenBy(request: ClientRequest): { readonly key: string; readonly opSeq: number } | undefined {
  if (request.kind === "replicate") return request.entry;
  return request.kind === "write" ? request : undefined;
}

/** Returns the TTL that a write request sets, or 0 if it sets none. */
function ttlOf(request: ClientRequest): number | undefined {
  if (request.kind === "replicate") {
    const { expiresAt, version } = request.entry;
    return expiresAt === 0 ? 0 : expiresAt - wallMsOf(version);
  }
  return request.kind === "write" && "ttlMs" in request.change ? request.change.ttlMs : undefined;
}

describe("Cache calls", () => {
  test("set is written to the socket at once if the application has blocked the event loop turn", async () => {
    const { cache } = await start();
    await cache.get("a");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    using write = vi.spyOn(Socket.prototype, "write");

    const stored = cache.set("a", 1);

    expect(write).toHaveBeenCalled();
    await stored;
  });

  test("get succeeds when a set follows it and the turn then blocks for longer than the timeout", {
    skip: IS_QUICK_TIER,
  }, async () => {
    const { cache } = await start();
    await cache.set("a", 1);

    const read = cache.get("a", { timeout: 1_000 });
    const stored = cache.set("b", 2).catch(() => {});
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100);

    expect(await read).toBe(1);
    await stored;
  });

  test("Cache stores, reads, describes and removes values", async () => {
    const { cache } = await start();

    expect(await cache.get("a")).toBeUndefined();
    expect(await cache.getEntry("a")).toBeUndefined();
    expect(await cache.has("a")).toBe(false);
    expect(await cache.set("a", { name: "Ada" })).toBe(true);
    expect(await cache.get("a")).toEqual({ name: "Ada" });
    expect(await cache.has("a")).toBe(true);
    const entry = await cache.getEntry<{ name: string }>("a");
    expect(entry).toEqual({ value: { name: "Ada" }, version: expect.any(Number) });
    expect(await cache.delete("a")).toBe(true);
    expect(await cache.delete("a")).toBe(false);
  });

  test("Cache passes ttl on, as a number, a text, or an option, rounded up", async () => {
    const { cache, cluster } = await start();
    const before = Date.now();

    await cache.set("a", 1, { ttl: 60_000 });
    await cache.set("b", 1, 1_500.2);
    await cache.set("c", 1, "2m");
    await cache.touch("a", "1h");
    await cache.increment("d", 5, { ttl: "30s" });
    await cache.increment("e", 5, "31s");
    await cache.setMany({ f: 1 }, "32s");

    expect((await cache.getEntry("a"))?.expiresAt).toBeGreaterThanOrEqual(before + 3_600_000);
    expect(await cache.touch("a", Number.POSITIVE_INFINITY)).toBe(true);
    expect(await cache.getEntry("a")).not.toHaveProperty("expiresAt");
    const ttls = cluster.requests.flatMap((request) => ttlOf(request) ?? []);
    expect(ttls).toEqual(expect.arrayContaining([60_000, 1_501, 120_000, 3_600_000, 30_000, 31_000, 32_000]));
  });

  test("Cache.set returns whether its condition was met", async () => {
    const { cache } = await start();

    expect(await cache.set("a", 1, { ifPresent: true })).toBe(false);
    expect(await cache.set("a", 1, { ifAbsent: true })).toBe(true);
    expect(await cache.set("a", 2, { ifAbsent: true })).toBe(false);
    const entry = await cache.getEntry("a");
    expect(await cache.set("a", 3, { ifVersion: entry!.version })).toBe(true);
    expect(await cache.set("a", 4, { ifVersion: entry!.version })).toBe(false);
    expect(await cache.set("a", 5, { ifAbsent: false, ifPresent: undefined })).toBe(true);
  });

  test("Cache deletes one version, and gives what is taken to one caller", async () => {
    const { cache } = await start();
    await cache.set("a", 1);
    const { version } = (await cache.getEntry("a"))!;
    await cache.set("a", 2);

    expect(await cache.delete("a", { ifVersion: version })).toBe(false);
    const taken = await Promise.all([1, 2, 3, 4].map(() => cache.take("a")));
    expect(taken.filter((value) => value !== undefined)).toEqual([2]);
    expect(await cache.has("a")).toBe(false);
    await cache.set("a", 3);
    expect(await cache.delete("a", { ifVersion: (await cache.getEntry("a"))!.version })).toBe(true);
  });

  test("Cache answers from near what it read a moment ago, for every kind of read, unless told otherwise", async () => {
    const cluster = await startCluster();
    const cache = await connect(cluster.url, { ...PATIENT, near: { memory: "1mb", staleFor: "1m" } });
    openCaches.push(cache);
    const readsSoFar = () => cluster.requests.filter(({ kind }) => kind === "get").length;
    await cache.set("a", { n: 1 }, "1h");
    const first = await cache.get<{ n: number }>("a");
    first!.n = 5;
    const reads = readsSoFar();

    const again = await Promise.all([
      cache.get("a"),
      cache.getEntry("a"),
      cache.getMany(["a"]),
      cache.has("a"),
    ]);
    expect(again).toMatchObject([
      { n: 1 },
      { value: { n: 1 }, version: expect.any(Number) },
      [{ n: 1 }],
      true,
    ]);
    expect(await cache.getOrSet("a", () => 7)).toEqual({ n: 1 });
    expect(readsSoFar()).toBe(reads);
    expect(cache.stats().near).toMatchObject({ hits: 5, entries: 1 });

    await cache.get("a", { near: false });
    await cache.get("a", { read: "quorum" });
    expect(readsSoFar()).toBe(reads + 2);
    await cache.set("a", { n: 2 });
    expect(await cache.get("a")).toEqual({ n: 2 });
    await cache.clear();
    expect(await cache.get("a")).toBeUndefined();
  });

  test("Cache leaves alone when an entry expires, if that is what is asked for", async () => {
    const { cache } = await start();
    const expiryOf = async (key: string) => (await cache.getEntry(key))?.expiresAt;
    await cache.set("a", 1, "1h");
    await cache.set("b", 1);
    await cache.set("f", 1, { ttl: "1h", staleFor: "3h" });
    const staleAt = await expiryOf("f");
    const { expiresAt, version } = (await cache.getEntry("a"))!;

    expect(await cache.set("a", 2, { ifVersion: version, keepTtl: true })).toBe(true);
    expect(await cache.set("a", 3, { ifVersion: version, keepTtl: true })).toBe(false);
    expect(await cache.set("a", 4, { ifPresent: true, ttl: "2h", keepTtl: true })).toBe(true);
    expect(await cache.set("b", 2, { ttl: "2h", keepTtl: true })).toBe(true);
    expect(await cache.set("c", 2, { ifPresent: true, keepTtl: true })).toBe(false);
    expect(await cache.set("c", 2, { ifAbsent: true, ttl: "2h", keepTtl: true })).toBe(true);
    expect(await cache.set("d", 2, { ttl: "2h", keepTtl: true })).toBe(true);
    expect(await cache.set("e", 2, { keepTtl: true })).toBe(true);
    expect(await cache.set("f", 2, { ttl: "2h", staleFor: "2h", keepTtl: true })).toBe(true);

    expect(await cache.getMany(["a", "b", "c", "d", "e"])).toEqual([4, 2, 2, 2, 2]);
    expect(await expiryOf("a")).toBe(expiresAt);
    expect(await expiryOf("f")).toBe(staleAt);
    expect(await expiryOf("b")).toBeUndefined();
    for (const key of ["c", "d"]) expect(await expiryOf(key)).toBeGreaterThan(expiresAt!);
    expect(await expiryOf("e")).toBeUndefined();
  });

  test("Cache.set with keepTtl keeps the current expiry despite concurrent writes and stale replicas", async () => {
    const { cache, cluster } = await start();
    await cache.set("a", 1, "1h");
    let isFirst = true;
    let isOld = true;
    for (const node of cluster.nodes) {
      node.answer = (request) => {
        if (request.kind === "get" && isOld) {
          isOld = false;
          const nothing = { value: new Uint8Array(0), format: 0, version: 0, expiresAt: 0 } as const;
          return { kind: "got", id: request.id, found: false, ...nothing };
        }
        if (request.kind === "write" && request.change.type === "put" && isFirst) {
          isFirst = false;
          cluster.plant("a", 2, new Uint8Array(1), 5_000_000_000_000);
        }
        return "usual";
      };
    }

    expect(await cache.set("a", 2, { keepTtl: true })).toBe(true);

    expect(await cache.getEntry("a")).toMatchObject({ value: 2, expiresAt: 5_000_000_000_000 });
    const reads = cluster.requests.flatMap((request) => (request.kind === "get" ? [request.read] : []));
    expect(reads.slice(0, 3)).toEqual(["one", "quorum", "quorum"]);
  });

  test("Cache.set with keepTtl rejects with applied: no when it cannot read the expiry", async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes)
      node.answer = (request) => ({ ...refusal(request.id), elsewhere: false });

    const error = await failureOf(cache.set("a", 2, { keepTtl: true }));

    expect(error).toMatchObject({ code: "ERR_NO_QUORUM", applied: "no" });
  });

  test("Cache increments from 0, by 1 or by what is said", async () => {
    const { cache } = await start();

    expect(await cache.increment("n")).toBe(1);
    expect(await cache.increment("n", 2.5)).toBe(3.5);
    expect(await cache.increment("n", -4)).toBe(-0.5);
    expect(await cache.get("n")).toBe(-0.5);
    await cache.set("text", "x");
    expect(await failureOf(cache.increment("text"))).toMatchObject({
      code: "ERR_NOT_A_NUMBER",
      applied: "no",
    });
  });

  test("Cache passes modes on: the call's, else the client's, else the cluster's", async () => {
    const cluster = await startCluster({ nodes: 1 });
    const cache = await connect(cluster.url, { ...PATIENT, write: "all", read: "quorum" });
    openCaches.push(cache);

    await cache.set("a", 1);
    await cache.set("a", 1, { write: "async" });
    await cache.get("a");
    await cache.get("a", { read: "one" });

    const modes = cluster.requests.map((request) =>
      request.kind === "write" ? request.write : request.kind === "get" ? request.read : "",
    );
    expect(modes).toEqual(["all", "async", "quorum", "one"]);
  });

  test("Cache gives the calls of one task the results of the order in which they were made", async () => {
    const { cache } = await start({ nodes: 1 });

    const ends = await Promise.all([
      cache.get("a"),
      cache.set("a", 1),
      cache.get("a"),
      cache.get("b", { read: "quorum" }),
      cache.delete("a"),
      cache.get("a"),
      cache.get("a", { signal: new AbortController().signal }),
      cache.getMany(["a", "b"]),
      cache.has("a"),
    ]);

    expect(ends).toEqual([
      undefined,
      true,
      1,
      undefined,
      true,
      undefined,
      undefined,
      [undefined, undefined],
      false,
    ]);
  });

  test("Cache gives each of many reads of one task its own value", async () => {
    const { cache } = await start();
    const keys = Array.from({ length: 1_500 }, (_, index) => `key:${index}`);
    await cache.setMany(keys.map((key, index) => [key, index] as const));

    const values = await Promise.all(
      keys.map((key, index) => cache.get(key, index % 3 === 0 ? { read: "quorum" } : undefined)),
    );

    expect(values).toEqual(keys.map((_, index) => index));
  });

  test("Cache gives up all parts of a read of many keys that is aborted, and goes on with others", async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes) node.answer = () => undefined;
    const abort = new AbortController();
    const keys = Array.from({ length: 700 }, (_, index) => `key:${index}`);
    const read = cache.getMany(keys, { signal: abort.signal, timeout: 60_000 });
    await waitFor(() => cluster.requests.length >= 30);

    abort.abort(new Error("enough"));
    await expect(read).rejects.toThrow("enough");

    for (const node of cluster.nodes) node.answer = () => "usual";
    expect(await cache.getMany(keys.slice(0, 10))).toEqual(new Array(10).fill(undefined));
    // close() would hang here if parts of the aborted read were still in flight.
    await cache.close();
  });

  test("Cache reads, writes and deletes many keys at once, in their order", async () => {
    const { cache } = await start();
    const keys = Array.from({ length: 3_000 }, (_, index) => `key:${index}`);

    await cache.setMany(keys.map((key, index) => [key, index] as const));
    expect(await cache.getMany(["none", ...keys])).toEqual([undefined, ...keys.map((_, index) => index)]);
    expect(await cache.deleteMany(["none", ...keys.slice(0, 10)])).toBe(10);
    expect(await cache.getMany([])).toEqual([]);
    expect(await cache.deleteMany([])).toBe(0);
  });

  test("Cache takes entries for setMany in every usual form", async () => {
    const { cache, cluster } = await start();

    await cache.setMany([["a", 1], { key: "b", value: 2, ttl: 5_000 }]);
    await cache.setMany(new Map([["c", 3]]), { ttl: "1s" });
    await cache.setMany({ d: 4 });
    await cache.setMany([]);

    expect(await cache.getMany(["a", "b", "c", "d"])).toEqual([1, 2, 3, 4]);
    const ttls = cluster.requests.flatMap((request) => {
      const ttlMs = ttlOf(request);
      return ttlMs === undefined ? [] : [[writtenBy(request)?.key, ttlMs]];
    });
    expect(Object.fromEntries(ttls)).toEqual({ a: 0, b: 5_000, c: 1_000, d: 0 });
  });

  test("Cache reports the number of failed writes in the error of a bulk call", async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes) {
      node.answer = (request) =>
        writtenBy(request)?.key.startsWith("bad") === true
          ? { ...refusal(request.id), code: "ERR_TOO_LARGE", message: "too large", elsewhere: false }
          : "usual";
    }

    const error = await failureOf(
      cache.setMany([
        ["good", 1],
        ["bad1", 2],
        ["bad2", 3],
      ]),
    );

    expect(error).toMatchObject({
      code: "ERR_TOO_LARGE",
      applied: "maybe",
      details: { failed: 2, total: 3 },
    });
    expect(await cache.get("good")).toBe(1);
    expect(await failureOf(cache.deleteMany(["bad1"]))).toMatchObject({
      applied: "no",
      details: { failed: 1 },
    });
    expect(await failureOf(cache.setMany([["bad1", 2]]))).toMatchObject({ applied: "no" });
  });

  test("Cache rejects with ERR_OVERLOADED and retryAfterMs when too many calls are in flight", {
    skip: IS_QUICK_TIER,
  }, async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes) node.answer = () => undefined;

    const calls = Array.from({ length: 100_001 }, (_, n) => cache.set(`key:${n}`, 1, { timeout: 1_000 }));
    const ends = await Promise.allSettled(calls);

    const last = ends.at(-1);
    expect(last).toMatchObject({
      reason: { code: "ERR_OVERLOADED", applied: "no", details: { retryAfterMs: expect.any(Number) } },
    });
  });

  test("Cache lets the event loop run when rejected calls are retried in a tight loop", {
    skip: IS_QUICK_TIER,
  }, async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes) node.answer = () => undefined;
    const calls = Array.from({ length: 100_000 }, (_, n) => cache.set(`key:${n}`, 1, { timeout: 1_000 }));
    const ends = Promise.allSettled(calls);
    const tryUntilLater = async (): Promise<boolean> => {
      let isLater = false;
      setImmediate(() => {
        isLater = true;
      });
      for (let tries = 0; !isLater && tries < 10_000; tries++) {
        await failureOf(cache.set("a", 1));
        await failureOf(cache.get("a"));
        await failureOf(cache.getMany(["a"]));
      }
      return isLater;
    };

    expect(await tryUntilLater()).toBe(true);
    await ends;
    await cache.close();
    expect(await tryUntilLater()).toBe(true);
  });

  test("Cache names the timeout in the error of a bulk call that timed out", async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes) node.answer = () => undefined;
    const keys = Array.from({ length: 300 }, (_, index) => `key:${index}`);

    const entries = keys.map((key) => [key, 1] as const);
    const write = await failureOf(cache.setMany(entries, { timeout: 50 }));
    const read = await failureOf(cache.getMany(keys, { timeout: 50 }));

    expect(write).toMatchObject({ code: "ERR_TIMEOUT", details: { failed: 300, total: 300 } });
    expect(write.message).toMatch(
      /^300 of 300 writes were not acknowledged within 50 ms; the first: Timed out/,
    );
    expect(read.code).toBe("ERR_TIMEOUT");
    expect(read.message).toMatch(/^Not all of 300 keys were read within 50 ms; the first failure: Timed out/);
  });

  test("Cache counts the time for a page of keys from when it is asked for, however slowly the last one was read", async () => {
    const { cache } = await start();
    const keys = Array.from({ length: 300 }, (_, index) => `key:${index}`);
    await cache.setMany(keys.map((key) => [key, 1] as const));
    const found: string[] = [];

    for await (const key of cache.keys({ timeout: 500 })) {
      found.push(key);
      const startMs = performance.now();
      if (found.length === 2) await waitFor(() => performance.now() - startMs > 600);
    }

    expect(found.sort()).toEqual([...keys].sort());
  });

  test("Cache lists each key once also when it has just been made", async () => {
    const { cache, cluster } = await start();
    const keys = Array.from({ length: 200 }, (_, index) => `key:${index}`);
    await cache.setMany(keys.map((key) => [key, 1] as const));
    const firstReplicas = new Map(keys.map((key) => [slotOfKey(key), cache.locate(key).replicas[0]]));
    for (const node of cluster.nodes) {
      // Like a real node, reject a single-replica scan of a hash slot unless this is its first replica.
      node.answer = (request) =>
        request.kind === "scan" &&
        request.isAlone &&
        request.slots.some((slot) => (firstReplicas.get(slot) ?? node.id) !== node.id)
          ? refusal(request.id)
          : "usual";
    }

    for (let round = 0; round < 5; round++) {
      const fresh = await connect(cluster.url, PATIENT);
      openCaches.push(fresh);
      const found: string[] = [];
      for await (const key of fresh.keys()) found.push(key);
      expect(found.sort()).toEqual([...keys].sort());
    }
  });

  test("Cache lists keys, counts them and clears everything", async () => {
    const { cache, cluster } = await start();
    const keys = Array.from({ length: 500 }, (_, index) => `user:${index}`);
    await cache.setMany(keys.map((key) => [key, 1] as const));
    await cache.set("other", 1);

    const found: string[] = [];
    for await (const key of cache.keys({ prefix: "user:" })) found.push(key);
    expect(found.sort()).toEqual([...keys].sort());
    expect(await cache.size()).toBe(501);
    expect(cluster.nodes.every(({ requests }) => requests.some(({ kind }) => kind === "count"))).toBe(true);

    await cache.clear();
    expect(await cache.size()).toBe(0);
    const left: string[] = [];
    for await (const key of cache.keys()) left.push(key);
    expect(left).toEqual([]);
  });

  test("Cache asks another replica about slots that a node cannot answer for", async () => {
    const { cache, cluster } = await start();
    await cache.setMany(Array.from({ length: 100 }, (_, index) => [`key:${index}`, index] as const));
    cluster.nodes[1]!.answer = (request) =>
      request.kind === "scan" || request.kind === "count" || request.kind === "clear"
        ? refusal(request.id)
        : "usual";

    const found: string[] = [];
    for await (const key of cache.keys()) found.push(key);
    expect(new Set(found).size).toBe(100);
    expect(await cache.size()).toBe(100);
    await cache.clear();
    expect(await cache.size()).toBe(0);
  });

  test("Cache fails a scan that makes no progress instead of asking for ever", async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes) {
      node.answer = (request) => ({ kind: "scanned", id: request.id, keys: [], slotsDone: 0, after: "" });
    }

    const iterate = async (): Promise<void> => {
      for await (const _ of cache.keys());
    };

    expect(await failureOf(iterate())).toMatchObject({ code: "ERR_PROTOCOL" });
  });

  test("Cache knows where keys live and who the members are", async () => {
    const { cache, cluster } = await start();

    const { slot, replicas } = cache.locate("{user}:1");
    expect(slot).toBe(cache.locate("{user}:2").slot);
    expect([...replicas].sort()).toEqual(["n0", "n1", "n2"]);

    const topology = cache.topology();
    expect(topology).toMatchObject({ ringId: cluster.topology().ringId, replicas: 3 });
    expect(topology.members.map(({ id }) => id)).toEqual(["n0", "n1", "n2"]);
    expect(topology.members[0]).toMatchObject({
      address: cluster.nodes[0]!.address,
      state: "active",
      liveness: "alive",
      zone: "",
      weight: 1,
    });
    expect(topology.members.reduce((sum, { share }) => sum + share, 0)).toBeCloseTo(1);
  });

  test("Cache fails a read of bytes that are no value with ERR_PROTOCOL", async () => {
    const { cache, cluster } = await start();
    cluster.plant("evil", 0, new Uint8Array([0xdd, 0xff, 0xff, 0xff, 0xff]));

    expect(await failureOf(cache.get("evil"))).toMatchObject({ code: "ERR_PROTOCOL" });
    expect(await failureOf(cache.getMany(["evil"]))).toMatchObject({ code: "ERR_PROTOCOL" });
    expect(await cache.has("evil")).toBe(true);
  });
});

describe("Cache refusing bad input", () => {
  const set = (value: unknown, options?: unknown) => (cache: Cache) =>
    cache.set("k", value, options as never);
  const key = (text: unknown) => (cache: Cache) => cache.get(text as string);
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const throwing = {
    get part(): unknown {
      throw new Error("boom");
    },
  };
  const notJson = {
    toJSON: () => {
      throw new Error("no JSON");
    },
  };

  test.each<[string, (cache: Cache) => Promise<unknown>, string, string]>([
    ["an empty key", key(""), "ERR_INVALID_ARGUMENT", "Argument key must be at least one character"],
    ["a key of 1,025 bytes", key("x".repeat(1_025)), "ERR_INVALID_ARGUMENT", "received 1025"],
    ["a key of 1,026 bytes in 513 characters", key("ü".repeat(513)), "ERR_INVALID_ARGUMENT", "received 1026"],
    ["a key with a lone surrogate", key("a\ud800"), "ERR_INVALID_ARGUMENT", "surrogate"],
    ["a key that is a number", key(5), "ERR_INVALID_ARGUMENT", "Argument key must be a string, received 5"],
    ["no key", key(undefined), "ERR_INVALID_ARGUMENT", "received undefined"],
    ["a bad key among many", (c) => c.getMany(["a", ""]), "ERR_INVALID_ARGUMENT", "(keys[1])"],
    ["one key for many", (c) => c.getMany("abc" as never), "ERR_INVALID_ARGUMENT", "an array of keys"],
    ["a bad key in setMany", (c) => c.setMany([["", 1]]), "ERR_INVALID_ARGUMENT", "(entries[0])"],
    ["a bad value in setMany", (c) => c.setMany([["a", () => 1]]), "ERR_INVALID_ARGUMENT", "(entries[0])"],
    ["a triple in setMany", (c) => c.setMany([["a", 1, 2]] as never), "ERR_INVALID_ARGUMENT", "pair"],
    [
      "a bad ttl in setMany",
      (c) => c.setMany([{ key: "a", value: 1, ttl: 0 }]),
      "ERR_INVALID_ARGUMENT",
      "ttl",
    ],
    ["no entries", (c) => c.setMany(undefined as never), "ERR_INVALID_ARGUMENT", "entries"],
    ["undefined", set(undefined), "ERR_INVALID_ARGUMENT", "undefined"],
    ["a function", set(() => 1), "ERR_INVALID_ARGUMENT", "a function"],
    ["a cycle", set(cycle), "ERR_INVALID_ARGUMENT", "value[0]"],
    [
      "a value one byte over the limit",
      set(new Uint8Array(8 * 1024 * 1024 + 1)),
      "ERR_TOO_LARGE",
      "at most 8388608 bytes (8.0 MiB), received 8388609",
    ],
    ["a value whose getter throws", set({ a: throwing }), "ERR_INVALID_ARGUMENT", "threw an error (boom)"],
    ["a toJSON that throws", set([notJson]), "ERR_INVALID_ARGUMENT", "(no JSON)"],
    ["ttl 0", set(1, { ttl: 0 }), "ERR_INVALID_ARGUMENT", "Argument ttl must be"],
    ["ttl -1", set(1, { ttl: -1 }), "ERR_INVALID_ARGUMENT", "received -1"],
    ["ttl NaN", set(1, { ttl: Number.NaN }), "ERR_INVALID_ARGUMENT", "received NaN"],
    [
      "ttl -Infinity",
      set(1, { ttl: Number.NEGATIVE_INFINITY }),
      "ERR_INVALID_ARGUMENT",
      "received -Infinity",
    ],
    ["ttl abc", set(1, { ttl: "abc" }), "ERR_INVALID_ARGUMENT", 'received "abc"'],
    ["an empty ttl", set(1, { ttl: "" }), "ERR_INVALID_ARGUMENT", 'received ""'],
    ["ttl 0s", set(1, "0s"), "ERR_INVALID_ARGUMENT", 'received "0s"'],
    ["ttl null", set(1, { ttl: null }), "ERR_INVALID_ARGUMENT", "an entry that does not expire"],
    ["a ttl past all instants", set(1, { ttl: 2 ** 53 }), "ERR_INVALID_ARGUMENT", "at most 281474976710656"],
    ["a bare ttl of 0", set(1, 0), "ERR_INVALID_ARGUMENT", "ttl"],
    ["touch without ttl", (c) => c.touch("k", undefined as never), "ERR_INVALID_ARGUMENT", "ttl"],
    [
      "an unknown option",
      set(1, { tll: 5 }),
      "ERR_INVALID_ARGUMENT",
      "Unknown option tll: did you mean ttl?",
    ],
    ["an unknown option of get", (c) => c.get("k", { ttl: 5 } as never), "ERR_INVALID_ARGUMENT", "ttl"],
    [
      "an unknown option of keys",
      (c) => c.keys({ limit: 5 } as never).next(),
      "ERR_INVALID_ARGUMENT",
      "limit",
    ],
    ["an unknown option of size", (c) => c.size({ prefix: "a" } as never), "ERR_INVALID_ARGUMENT", "prefix"],
    ["options that are no object", (c) => c.get("k", 5 as never), "ERR_INVALID_ARGUMENT", "an object"],
    ["null for options", set(1, null), "ERR_INVALID_ARGUMENT", "an object"],
    [
      "contradicting conditions",
      set(1, { ifAbsent: true, ifPresent: true }),
      "ERR_INVALID_ARGUMENT",
      "at most one",
    ],
    ["three conditions", set(1, { ifAbsent: true, ifVersion: 3 }), "ERR_INVALID_ARGUMENT", "at most one"],
    ["a condition that is a text", set(1, { ifAbsent: "yes" }), "ERR_INVALID_ARGUMENT", "true or false"],
    ["ifVersion 0", set(1, { ifVersion: 0 }), "ERR_INVALID_ARGUMENT", "ifVersion"],
    ["ifVersion 1.5", set(1, { ifVersion: 1.5 }), "ERR_INVALID_ARGUMENT", "ifVersion"],
    ["an unknown write mode", set(1, { write: "most" }), "ERR_INVALID_ARGUMENT", "one of async, quorum, all"],
    [
      "an unknown read mode",
      (c) => c.get("k", { read: "all" as never }),
      "ERR_INVALID_ARGUMENT",
      "one of one",
    ],
    ["timeout 0", (c) => c.get("k", { timeout: 0 }), "ERR_INVALID_ARGUMENT", "timeout"],
    [
      "timeout Infinity",
      (c) => c.get("k", { timeout: Number.POSITIVE_INFINITY }),
      "ERR_INVALID_ARGUMENT",
      "timeout",
    ],
    [
      "a signal that is none",
      (c) => c.get("k", { signal: {} as never }),
      "ERR_INVALID_ARGUMENT",
      "AbortSignal",
    ],
    ["increment by NaN", (c) => c.increment("k", Number.NaN), "ERR_INVALID_ARGUMENT", "a finite number"],
    ["increment by a text", (c) => c.increment("k", "1" as never), "ERR_INVALID_ARGUMENT", "a finite number"],
    [
      "a prefix that is too long",
      (c) => c.keys({ prefix: "x".repeat(1_025) }).next(),
      "ERR_INVALID_ARGUMENT",
      "prefix",
    ],
  ])("Cache refuses %s, and sends nothing", async (_, call, code, message) => {
    const { cache, cluster } = await shared();
    const before = cluster.requests.length;

    const error = await failureOf(call(cache));

    expect(error).toMatchObject({ code, message: expect.stringContaining(message) });
    expect(cluster.requests).toHaveLength(before);
  });

  test("Cache takes keys and values at their limits", async () => {
    const { cache } = await shared();

    expect(await cache.set("x".repeat(1_024), 1)).toBe(true);
    expect(await cache.set("ü".repeat(512), new Uint8Array(8 * 1024 * 1024))).toBe(true);
    expect(await cache.get("ü".repeat(512))).toHaveLength(8 * 1024 * 1024);
  });

  test("Cache takes larger values where the cluster does", { skip: IS_QUICK_TIER }, async () => {
    const { cache } = await start({ nodes: 1, valueBytesMax: 20 * 1024 * 1024 });

    expect(await cache.set("big", new Uint8Array(20 * 1024 * 1024))).toBe(true);
    expect(await cache.get("big")).toHaveLength(20 * 1024 * 1024);
  });

  afterAll(async () => {
    const { cache, cluster } = await shared();
    await cache.close();
    await cluster.stop();
  });

  let sharedPair: Promise<{ cluster: FakeCluster; cache: Cache }> | undefined;
  /** Returns one cluster that all cases of the table above share. They do not change its state. */
  function shared(): Promise<{ cluster: FakeCluster; cache: Cache }> {
    sharedPair ??= (async () => {
      const cluster = await FakeCluster.start();
      const cache = await connect(cluster.url, PATIENT);
      return { cluster, cache };
    })();
    return sharedPair;
  }
});

describe("Cache failing over", () => {
  test("Cache survives the death of a node under load without a failed call", async () => {
    const { cache, cluster } = await start();
    let isOver = false;
    let calls = 0;
    const worker = async (name: string): Promise<void> => {
      for (let index = 0; !isOver; index++) {
        const key = `${name}:${index % 50}`;
        await cache.set(key, index);
        expect(await cache.get(key)).toBe(index);
        calls++;
      }
    };
    const workers = Promise.all(Array.from({ length: 8 }, (_, index) => worker(`w${index}`)));
    await waitFor(() => calls > 100);

    await cluster.nodes[0]!.kill();
    const atDeath = calls;
    await waitFor(() => calls > atDeath + 500);
    cluster.nodes[1]!.isPaused = true;
    const atPause = calls;
    await waitFor(() => calls > atPause + 500);

    isOver = true;
    await workers;
  });

  test("Cache fails by the deadline while all nodes are dead, and works again when one returns", {
    skip: IS_QUICK_TIER,
  }, async () => {
    const { cache, cluster } = await start();
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await waitFor(() => cache.topology().members.every(({ isConnected }) => !isConnected));

    const startMs = performance.now();
    const error = await failureOf(cache.set("a", 1, { timeout: 300 }));
    expect(error).toMatchObject({ code: "ERR_UNREACHABLE", applied: "no" });
    expect(performance.now() - startMs).toBeGreaterThanOrEqual(299);
    for (const { address } of cluster.nodes) expect(error.message).toContain(address);
    for (const sweep of [cache.size({ timeout: 300 }), cache.keys({ timeout: 300 }).next()]) {
      const failure = await failureOf(sweep);
      expect(failure).toMatchObject({ code: "ERR_UNREACHABLE", details: { failures: { length: 3 } } });
      for (const { address } of cluster.nodes) expect(failure.message).toContain(address);
    }
    // These calls must fail fast. If each waited for its timeout, the loop would take minutes.
    for (let index = 0; index < 30; index++) {
      const timeout = 2_000;
      const calls = [
        cache.get("a", { timeout }),
        cache.setMany({ a: 1, b: 2 }, { timeout }),
        cache.size({ timeout }),
        cache.keys({ timeout }).next(),
      ];
      for (const error of await Promise.all(calls.map(failureOf)))
        expect(error).toMatchObject({ code: "ERR_UNREACHABLE" });
    }

    await cluster.nodes[2]!.start();
    expect(await cache.set("a", 1)).toBe(true);
  });

  test("Cache rejects an aborted call with the signal's reason", async () => {
    const { cache, cluster } = await start();
    for (const node of cluster.nodes) node.answer = () => undefined;
    const reason = new Error("the user left");
    const abort = new AbortController();

    const single = cache.get("a", { signal: abort.signal });
    const many = cache.getMany(["a", "b"], { signal: abort.signal });
    const size = cache.size({ signal: abort.signal });
    const results = Promise.allSettled([single, many, size]);
    abort.abort(reason);

    expect(await results).toEqual([
      { status: "rejected", reason },
      { status: "rejected", reason },
      { status: "rejected", reason },
    ]);
  });

  test("Cache ends a list of keys as soon as its signal is aborted", async () => {
    const { cache } = await start();
    await cache.setMany(Array.from({ length: 500 }, (_, index) => [`key:${index}`, index] as const));
    const reason = new Error("enough");
    const abort = new AbortController();
    const seen: string[] = [];

    const listing = (async () => {
      for await (const key of cache.keys({ signal: abort.signal })) {
        seen.push(key);
        if (seen.length === 3) abort.abort(reason);
      }
    })();

    await expect(listing).rejects.toBe(reason);
    expect(seen).toHaveLength(3);
  });

  test("Cache takes signals that are not Node's own", async () => {
    const { cache, cluster } = await start();
    const own = new AbortController();
    // Like the AbortSignal of a simulated browser: it has the same methods, but is not a Node EventTarget.
    const foreign = {
      get aborted() {
        return own.signal.aborted;
      },
      get reason() {
        return own.signal.reason as unknown;
      },
      addEventListener: own.signal.addEventListener.bind(own.signal),
      removeEventListener: own.signal.removeEventListener.bind(own.signal),
      throwIfAborted: () => own.signal.throwIfAborted(),
    } as unknown as AbortSignal;

    expect(await cache.set("a", 1, { signal: foreign })).toBe(true);
    expect(await cache.getMany(["a"], { signal: foreign })).toEqual([1]);
    for (const node of cluster.nodes) node.answer = () => undefined;
    const pending = cache.get("a", { signal: foreign });
    own.abort("gone");
    await expect(pending).rejects.toBe("gone");

    const half = { aborted: false, addEventListener: () => {} } as unknown as AbortSignal;
    expect(await failureOf(cache.size({ signal: half }))).toMatchObject({ code: "ERR_INVALID_ARGUMENT" });
  });

  test("Cache lets many calls share one signal without a warning", async () => {
    const { cache } = await start();
    const warnings: Error[] = [];
    const onWarning = (warning: Error) => warnings.push(warning);
    process.on("warning", onWarning);
    try {
      const { signal } = new AbortController();
      await Promise.all(Array.from({ length: 50 }, (_, index) => cache.get(`k${index}`, { signal })));
      // Node emits process warnings asynchronously.
      await new Promise((resolve) => setImmediate(resolve));
    } finally {
      process.off("warning", onWarning);
    }
    expect(warnings).toEqual([]);
  });

  test("Cache sends nothing for a signal that was aborted before", async () => {
    const { cache, cluster } = await start();
    const reason = new Error("before");
    const signal = AbortSignal.abort(reason);

    for (const call of [
      () => cache.get("a", { signal }),
      () => cache.set("a", 1, { signal }),
      () => cache.setMany([["a", 1]], { signal }),
      () => cache.keys({ signal }).next(),
      () => cache.clear({ signal }),
      () => cache.size({ signal }),
    ]) {
      await expect(call()).rejects.toBe(reason);
    }
    expect(cluster.requests).toEqual([]);
  });
});

describe("Cache closing", () => {
  test("Cache.close waits for calls in flight, rejects new ones, and is idempotent", async () => {
    const { cache, cluster } = await start();
    const pending = cache.set("a", 1);
    const read = cache.get("b");

    const closing = cache.close();
    const late = failureOf(cache.get("a"));
    await Promise.all([closing, cache.close()]);

    expect(await pending).toBe(true);
    expect(await read).toBeUndefined();
    expect((await late).code).toBe("ERR_CLOSED");
    await waitFor(() => cluster.nodes.every(({ links }) => links === 0));
    for (const read of [cache.getMany(["a"]), cache.getMany([]), cache.keys().next(), cache.size()]) {
      expect(await failureOf(read)).toMatchObject({ code: "ERR_CLOSED", applied: undefined });
    }
    for (const write of [
      cache.set("a", 1),
      cache.setMany([["a", 1]]),
      cache.setMany([]),
      cache.deleteMany([]),
      cache.clear(),
    ]) {
      expect(await failureOf(write)).toMatchObject({ code: "ERR_CLOSED", applied: "no" });
    }
    expect(() => cache.topology()).toThrowError(expect.objectContaining({ code: "ERR_CLOSED" }));
    expect(() => cache.locate("a")).toThrowError(expect.objectContaining({ code: "ERR_CLOSED" }));
  });

  test("Cache.close waits for all parts of the bulk calls in flight", async () => {
    const { cache, cluster } = await start();
    // Far more keys than a bulk call sends at a time.
    const keys = Array.from({ length: 2_000 }, (_, index) => `key:${index}`);
    let isAsked = false;
    for (const node of cluster.nodes) {
      node.answer = (request) => {
        if (request.kind !== "count" || isAsked) return "usual";
        isAsked = true;
        return refusal(request.id);
      };
    }

    const stored = cache.setMany(keys.map((key, index) => [key, index] as const));
    const read = cache.getMany(keys);
    const size = cache.size();
    const deleted = cache.deleteMany(["key:0", "absent"]);
    await cache.close();

    await stored;
    expect(await read).toHaveLength(keys.length);
    expect(await size).toBeLessThanOrEqual(keys.length);
    expect(isAsked).toBe(true);
    expect(await deleted).toBeLessThanOrEqual(1);
    // Count distinct writes, because the client retries some on a busy machine.
    const written = cluster.requests.flatMap((request) => writtenBy(request)?.opSeq ?? []);
    expect(new Set(written).size).toBe(keys.length + 2);
    expect(await failureOf(cache.getMany(keys))).toMatchObject({ code: "ERR_CLOSED" });
  });

  test("Cache.close confirms finished sets to their replicas when no call is in flight", async () => {
    const { cache, cluster } = await start({ nodes: 3 });
    await waitFor(() => cache.topology().members.every(({ isConnected }) => isConnected));
    await cache.set("a", 1);

    await cache.close();

    await waitFor(() => cluster.nodes.every(({ links }) => links === 0));
    expect(cluster.requests.map(({ kind }) => kind)).toContain("confirm");
  });

  test("Cache closes at the end of its block", async () => {
    const cluster = await startCluster();
    {
      await using cache = await connect(cluster.url, PATIENT);
      await cache.set("a", 1);
    }

    await waitFor(() => cluster.nodes.every(({ links }) => links === 0));
  });

  test("Cache closes while all nodes are dead", async () => {
    const { cache, cluster } = await start();
    await Promise.all(cluster.nodes.map((node) => node.kill()));

    await cache.close();
  });
});

describe("connect", () => {
  test("connect needs only one of its seeds", async () => {
    const cluster = await startCluster();
    const cache = await connect({ seeds: [await closedAddress(), cluster.nodes[1]!.address], ...PATIENT });
    openCaches.push(cache);

    await waitFor(() => cache.topology().members.every(({ isConnected }) => isConnected));
  });

  test("connect waits for a node that starts a moment later", async () => {
    const cluster = await startCluster({ nodes: 1 });
    const [node] = cluster.nodes;
    await node!.kill();

    const connecting = connect(cluster.url, { connectTimeout: 20_000 });
    await node!.start();
    const cache = await connecting;
    openCaches.push(cache);

    expect(await cache.set("a", 1)).toBe(true);
  });

  test("connect proves its secret", async () => {
    const cluster = await startCluster({ secret: "a shared secret of nodes" });
    const cache = await connect(cluster.url, { ...PATIENT, secret: "a shared secret of nodes" });
    openCaches.push(cache);

    expect(await cache.set("a", 1)).toBe(true);
  });

  test("connect names every seed and why it failed", { skip: IS_QUICK_TIER }, async () => {
    const http = createServer((_, response) => response.end("hello"));
    const hello = createTcpServer((socket) => socket.on("error", () => {}).end("220 mail.example.com\r\n"));
    await Promise.all(
      [http, hello].map((server) => new Promise<void>((done) => server.listen(0, "127.0.0.1", done))),
    );
    const other = await startCluster({ nodes: 1, clusterName: "other" });
    const ports = [http, hello].map((server) => (server.address() as AddressInfo).port);
    const closed = await closedAddress();
    const seeds = [
      closed,
      `${NO_SUCH_HOST}:7400`,
      `127.0.0.1:${ports[0]}`,
      `127.0.0.1:${ports[1]}`,
      other.nodes[0]!.address,
    ];

    const error = await failureOf(connect({ seeds }, { connectTimeout: 3_000 }));
    http.close();
    hello.close();

    expect(error.code).toBe("ERR_UNREACHABLE");
    for (const seed of seeds) expect(error.message.split(seed)).toHaveLength(seed === seeds.at(-1) ? 3 : 2);
    expect(error.message).toContain(`${closed}: nothing listens there (ECONNREFUSED); `);
    const { seeds: details } = error.details as {
      seeds: { address: string; code: string; reason: string }[];
    };
    expect(details.map(({ address }) => address)).toEqual(seeds);
    expect(details.map(({ code }) => code)).toEqual([
      "ERR_UNREACHABLE",
      "ERR_UNREACHABLE",
      "ERR_PROTOCOL",
      "ERR_PROTOCOL",
      "ERR_PROTOCOL",
    ]);
  });

  test.each<[string, FakeClusterOptions, { secret?: string; cluster?: string }, string]>([
    ["the secret is missing", { secret: "a shared secret of nodes" }, {}, "ERR_UNAUTHORIZED"],
    [
      "the secret is wrong",
      { secret: "a shared secret of nodes" },
      { secret: "another secret altogether" },
      "ERR_UNAUTHORIZED",
    ],
    ["the cluster is another one", { clusterName: "other" }, {}, "ERR_PROTOCOL"],
  ])("connect fails at once when %s", async (_, clusterOptions, options, code) => {
    const cluster = await startCluster({ nodes: 1, ...clusterOptions });
    const startMs = performance.now();

    const error = await failureOf(connect(cluster.url, { ...options, connectTimeout: 20_000 }));

    expect(error.code).toBe(code);
    expect(error.message).toContain(cluster.nodes[0]!.address);
    expect(performance.now() - startMs).toBeLessThan(15_000);
  });

  test("connect rejects with ERR_UNREACHABLE and the reason when the nodes have no ring yet", async () => {
    const cluster = await startCluster({ nodes: 1 });
    cluster.hasRing = false;

    const error = await failureOf(connect(cluster.url, { connectTimeout: 300 }));

    expect(error).toMatchObject({ code: "ERR_UNREACHABLE" });
    expect(error.message).toContain("not part of a ring yet");
  });

  test.each([
    ["connect", (url: string) => connect(url, { connectTimeout: 2_000 })],
    [
      "createCache",
      (url: string) => {
        vi.stubEnv("RINGHOLD_URL", url);
        return createCache({ connectTimeout: 2_000 }).finally(() => vi.unstubAllEnvs());
      },
    ],
  ])(
    "%s waits past its timeout for a node that answers and is still starting",
    { skip: IS_QUICK_TIER },
    async (_, open) => {
      const cluster = await startCluster({ nodes: 1 });
      cluster.hasRing = false;

      const hadRing = open(cluster.url).then((cache) => {
        const { hasRing } = cluster;
        return cache.close().then(() => hasRing);
      });
      await new Promise((resolve) => setTimeout(resolve, 2_500));
      cluster.hasRing = true;
      cluster.nodes[0]!.pushTopology();

      expect(await hadRing).toBe(true);
    },
  );

  test("connect rejects, and does not throw, for bad options", async () => {
    expect((await failureOf(connect("http://x"))).code).toBe("ERR_INVALID_OPTION");
    expect((await failureOf(connect("a", { timout: 1 } as never))).code).toBe("ERR_INVALID_OPTION");
  });
});

function refusal(id: number): Failure {
  return { kind: "failed", id, code: "ERR_NO_QUORUM", message: "not here", applied: "no", elsewhere: true };
}
