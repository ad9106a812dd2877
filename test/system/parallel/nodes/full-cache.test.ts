// Tests eviction on real nodes in this process: entries that are in use or pinned stay on every replica.

import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type Cache, connect, type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";

const MEMORY_BYTES = 8 * 2 ** 20;
const FILLER = "x".repeat(4_000);
const PATIENT = { timeout: 20_000 };

let nodes: EmbeddedNode[];
let cache: Cache;
let fillers = 0;

const start = (name: string, join?: string) =>
  startNode({ name, listen: "127.0.0.1:0", memory: MEMORY_BYTES, ...(join === undefined ? {} : { join }) });

const addressOf = (node: EmbeddedNode) => new URL(node.url).host;

async function untilSafe(): Promise<void> {
  const isSafe = async () => (await fetch(`http://${addressOf(nodes[0]!)}/safez`)).ok;
  await waitFor(isSafe, { what: "/safez", timeoutMs: 60_000 });
}

beforeAll(async () => {
  nodes = [await start("n0")];
  for (const name of ["n1", "n2"]) nodes.push(await start(name, addressOf(nodes[0]!)));
  await untilSafe();
  cache = await connect(nodes[0]!.url, PATIENT);
});

afterAll(async () => {
  await cache?.close();
  await Promise.all(nodes.map((node) => node.stop()));
});

const keysOf = (prefix: string, count = 20) =>
  Array.from({ length: count }, (_, index) => `${prefix}:${index}`);

/** Writes `times` the memory limit. Each value is read once, so that both eviction queues are cycled. */
async function fill(times: number, between: () => Promise<unknown> = async () => {}): Promise<void> {
  for (let bytes = 0; bytes < times * MEMORY_BYTES; bytes += 20 * FILLER.length) {
    const keys = keysOf(`filler${fillers++}`);
    await Promise.all([cache.setMany(keys.map((key) => [key, FILLER] as const)), pace()]);
    await cache.getMany(keys);
    await between();
  }
}

/** Limits writes to 2 MB/s, so that a near cache can report its reads before their entries are evicted. */
const pace = () => new Promise((resolve) => setTimeout(resolve, 40));

describe("A full cache", () => {
  test("keeps keys that are only read, in whichever way, and all calls find them after a node is replaced", {
    tags: "soak",
  }, async () => {
    const near = await connect(nodes[0]!.url, { ...PATIENT, near: true });
    onTestFinished(() => near.close());
    const reads = {
      one: (keys: string[]) => cache.getMany(keys),
      quorum: (keys: string[]) => cache.getMany(keys, { read: "quorum" }),
      near: (keys: string[]) => near.getMany(keys),
    };
    const hot = Object.keys(reads).flatMap((way) => keysOf(way));
    await cache.setMany(hot.map((key) => [key, 100] as const));

    await fill(3, () => Promise.all(Object.entries(reads).map(([way, read]) => read(keysOf(way)))));
    await nodes[2]!.stop();
    nodes[2] = await start("n2", addressOf(nodes[0]!));
    await untilSafe();

    expect(nodes[0]!.status().store.evictionsTotal).toBeGreaterThan(3_000);
    expect(await Promise.all(hot.map((key) => cache.increment(key)))).toEqual(hot.map(() => 101));
  });

  test("keeps pinned entries and locks that are never used, however they were written", async () => {
    const lock = await cache.lock("job", { lease: "10m" });
    await cache.set("set", 1, { pinned: true });
    await cache.increment("counter", 1, { pinned: true });
    await cache.increment("counter");
    await cache.view("view:", { pinned: true }).increment("counter", 3);
    await cache.transaction(async (tx) => {
      await tx.set("tx:set", 4, { pinned: true });
      await tx.increment("tx:counter", 5, { pinned: true });
    });
    await cache.set("plain", 6);

    await fill(2);

    const keys = ["set", "counter", "view:counter", "tx:set", "tx:counter", "plain"];
    expect(await cache.getMany(keys)).toEqual([1, 2, 3, 4, 5, undefined]);
    expect(await cache.getEntry("counter")).toMatchObject({ pinned: true });
    await expect(cache.lock("job")).rejects.toMatchObject({ code: "ERR_LOCKED" });
    await lock.release();
  });

  test("keeps unused entries with evictLast, however they were written, also on a node that has copied them", async () => {
    const last = cache.view("last:", { evictLast: true });
    await cache.set("last:set", 1, { evictLast: true });
    await cache.set("last:set", 1, { keepTtl: true });
    await last.set("conditional", 2, { ifAbsent: true, ttl: "1h" });
    await cache.touch("last:conditional", "2h");
    await cache.increment("last:counter", 1, { evictLast: true });
    await cache.increment("last:counter", 2);
    await last.transaction((tx) => tx.increment("tx", 4));
    await last.hash("hash").set("a", 1);
    await cache.hash("last:hash").set("b", 2);
    await last.set("unmarked", 5, { evictLast: false });
    await nodes[2]!.stop();
    nodes[2] = await start("n2", addressOf(nodes[0]!));
    await untilSafe();

    await fill(2);

    const keys = ["set", "conditional", "counter", "tx", "unmarked"];
    expect(await last.getMany(keys)).toEqual([1, 2, 3, 4, undefined]);
    expect(await last.hash("hash").get("a")).toBe(1);
    expect(await last.getEntry("counter")).toMatchObject({ evictLast: true });
  });

  test("refuses pinned writes past half of the memory, loses nothing, and takes them again after a delete", async () => {
    const pinned = cache.view("pinned:", { pinned: true });
    await pinned.increment("balance", 10);
    const keys = keysOf("value", 1_500);

    // Retry on overload: load shedding may reject part of this burst before the pinned quota is checked.
    const set = (key: string): Promise<unknown> =>
      pinned.set(key, FILLER).catch(async (error) => {
        if (error.code !== "ERR_OVERLOADED") return error;
        await sleep(error.details.retryAfterMs);
        return set(key);
      });

    const outcomes = await Promise.all(keys.map(set));

    const stored = keys.filter((_, index) => outcomes[index] === true);
    for (const error of outcomes.filter((outcome) => outcome !== true))
      expect(error).toMatchObject({ code: "ERR_FULL" });
    expect(stored.length * FILLER.length).toBeGreaterThan(0.45 * MEMORY_BYTES);
    for (const node of nodes) expect(node.status().store.pinnedBytes).toBeLessThan(0.505 * MEMORY_BYTES);
    await expect(pinned.set("more", FILLER)).rejects.toMatchObject({ code: "ERR_FULL" });
    expect(await pinned.get("more", { read: "quorum" })).toBeUndefined();

    await expect(pinned.transaction((tx) => tx.set("more", FILLER))).rejects.toMatchObject({
      code: "ERR_FULL",
    });
    expect(await pinned.increment("balance")).toBe(11);
    expect(await pinned.set(stored[0]!, FILLER)).toBe(true);
    await fill(1);
    expect(await pinned.getMany(stored)).toEqual(stored.map(() => FILLER));
    await pinned.deleteMany(stored);
    await expect.poll(() => pinned.set("more", FILLER).catch(() => false), PATIENT).toBe(true);
  });
});
