// Checks of the lists in which a client sends a key's waiting calls. Tests and mutants share them.

import { inspect } from "node:util";
import { expect, vi } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { ClientDriver } from "../../../src/client/driver/client-driver.ts";
import { sleep } from "../virtual/timers.ts";
import { type Scene, startScene } from "./client-scene.ts";

export type Call = (cache: Cache, key: string, n: number) => Promise<unknown>;

export const times = <T>(count: number, make: (index: number) => T) =>
  Array.from({ length: count }, (_, index) => make(index));

/** Every call on one key, except loads and locks, whose callers wait for each other. */
export const CALLS = {
  get: (c, k) => c.get(k),
  has: (c, k) => c.has(k),
  getEntry: (c, k) => c.getEntry(k).then((e) => e && [e.value, e.tags, e.pinned, e.expiresAt !== undefined]),
  set: (c, k, n) => c.set(k, n),
  "set with attributes": (c, k, n) => c.set(k, n, { ttl: "1h", tags: [`t${n}`], pinned: true }),
  "async set": (c, k, n) => c.set(k, n, { write: "async" }),
  "set to all": (c, k, n) => c.set(k, n, { write: "all" }),
  ifAbsent: (c, k, n) => c.set(k, n, { ifAbsent: true }),
  ifPresent: (c, k, n) => c.set(k, `v${n}`, { ifPresent: true }),
  ifVersion: (c, k, n) => c.set(k, n, { ifVersion: 5 }),
  keepTtl: (c, k, n) => c.set(k, n, { keepTtl: true }),
  delete: (c, k) => c.delete(k),
  "delete ifVersion": (c, k) => c.delete(k, { ifVersion: 5 }),
  take: (c, k) => c.take(k),
  touch: (c, k) => c.touch(k, "1h"),
  increment: (c, k, n) => c.increment(k, n % 2 === 0 ? 0.25 : -3, { ttl: 60_000 - n }),
  withExpiry: (c, k) => c.increment(k, 1, { withExpiry: true }).then((r) => [r.value, "expiresAt" in r]),
  rateLimit: (c, k, n) => c.rateLimit(k, { limit: 5 + (n % 2), per: "1000h" }).then((r) => r.remaining),
  "hash increment": (c, k, n) => c.hash(k).increment(`f${n % 3}`),
  "hash getAll": (c, k) => c.hash(k).getAll(),
  "sorted add": (c, k, n) => c.sortedSet(k).add(`m${n}`, n % 4),
  "sorted range": (c, k) => c.sortedSet(k).range(0, 2),
  "sorted trim": (c, k) => c.sortedSet(k).trim(2),
} satisfies Record<string, Call>;

const REPEATS = 8;
/** The first call goes alone, and so does one before a call of a stronger mode. */
const WRITES_MAX = 3;
/** The death of a node whose links are cut is noticed late. */
const PATIENT = { timeout: 5_000 };

/** Expects alternating calls to return what they do one by one, with only a few writes. */
export async function checkPair({ own }: Scene, name: string, pair: readonly Call[]): Promise<void> {
  const calls = [...times(2 * REPEATS, (n) => pair[n % 2]!), CALLS.getEntry];
  const make = (cache: Cache, key: string, n: number) =>
    calls[n]!(cache, key, n).then(
      // A token bucket holds the time of its last change.
      (result) => (inspect(result).includes("bucket:") ? "a bucket" : result),
      ({ code, message, applied }) => ({ code, message, applied }),
    );
  const expected: unknown[] = [];
  await own(async (cache) => {
    for (const n of calls.keys()) expected.push(await make(cache, `${name} serial`, n));
  });
  const start = vi.spyOn(ClientDriver.prototype, "start");

  const results = await own((cache) => Promise.all(calls.map((_, n) => make(cache, `${name} open`, n))));

  const writes = start.mock.calls.filter(([{ kind }]) => kind === "write");
  start.mockRestore();
  expect(results, name).toEqual(expected);
  expect(writes.length, name).toBeLessThanOrEqual(WRITES_MAX);
}

/**
 * The first replica applies a list on itself and the third, and dies before its reply. Another client then
 * changes the key. Expects the retry at the second replica to report the results of the first attempt.
 */
export async function checkLostReply(): Promise<void> {
  const { world, own, other } = await startScene();
  const [first, second] = await own(async (cache) => cache.locate("k").replicas);
  for (const client of [own, other]) await client((cache) => cache.hash("k").increment("n"));
  const [open] = await own(async (cache) => {
    const hash = cache.hash("k");
    const read = hash.get("n");
    const calls = times(5, () => [hash.increment("n", 1, PATIENT), hash.get("n", PATIENT)]).flat();
    const all = Promise.all(calls);
    all.catch(() => undefined);
    await read;
    world.cut([first!], ["own", second!], true);
    await sleep(20);
    world.crash(first!);
    return [all];
  });

  expect(await other((cache) => cache.hash("k").increment("n", 100, PATIENT))).toBe(107);
  expect(await own(() => open!)).toEqual([3, 3, 4, 4, 5, 5, 6, 6, 7, 7]);
  expect(await own((cache) => cache.hash("k").get("n"))).toBe(107);
}

/**
 * The first replica applies an `async` list and replicates it, but dies before its reply. Expects the retry
 * to report the results of the first attempt.
 *
 * @param isMissed Whether the second replica, which gets the retry, has missed the list.
 */
export async function checkLostAsyncReply(seed: number, isMissed: boolean): Promise<void> {
  const { world, own } = await startScene({ seed, node: { defaultWrite: "async" } });
  const [first, second] = await own(async (cache) => cache.locate("k").replicas);
  await own((cache) => cache.increment("k"));

  const results = await own(async (cache) => {
    const read = cache.get("k");
    const round = () => [cache.increment("k", 0.5, PATIENT), cache.touch("k", "1h", PATIENT)];
    const all = Promise.all([...times(3, round).flat(), cache.get("k", PATIENT)]);
    all.catch(() => undefined);
    await read;
    world.cut([first!], isMissed ? ["own", second!] : ["own"], true);
    await sleep(20);
    world.crash(first!);
    return all;
  });

  expect(results).toEqual([1.5, true, 2, true, 2.5, true, 2.5]);
  expect(await own((cache) => cache.get("k", { read: "quorum" }))).toBe(2.5);
}

/** Expects that only the last value of a list is read with a version that the entry has. */
export async function checkVersions({ own }: Scene): Promise<void> {
  const matches = await own(async (cache) => {
    const pairs = times(5, (n) => Promise.all([cache.set("k", n), cache.getEntry("k")]));
    const results = [];
    for (const [, entry] of await Promise.all(pairs))
      results.push(await cache.set("k", entry!.value, { ifVersion: entry!.version }));
    return results;
  });

  expect(matches).toEqual([false, false, false, false, true]);
}
