// Tests the near cache's staleness bound on real processes. No value may be older than allowed, measured by
// the test's own clock, whatever happens to the nodes.

import { expect, test, vi } from "vitest";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { drive } from "../../../src/benchmarks/load/load-driver.ts";
import { type Cache, CacheError, connect } from "../../../src/index.ts";
import { startCluster } from "../../../src/testing/index.ts";

const STALE_MS = 500;
const KEYS = 500;
const WRITES_A_SECOND = 250;
const READS_A_SECOND = 500;
const RUN_MS = 9_000;
const HITS_MIN = 450;

/** Each key is written with the numbers 0, 1, 2 and so on. This records when each write was acknowledged. */
class Written {
  readonly #sinceMs = Array.from({ length: KEYS }, () => [0]);
  readonly #open = new Set<number>();
  readonly failures: string[] = [];
  unanswered = 0;

  /** Writes the key's next number, unless a write to that key is in flight. */
  async write(cache: Cache, key: number): Promise<void> {
    if (this.#open.has(key)) return;
    this.#open.add(key);
    const since = this.#sinceMs[key]!;
    const number = since.length;
    since.push(Number.POSITIVE_INFINITY);
    try {
      await cache.set(`near:${key}`, number);
      since[number] = performance.now();
    } catch (error) {
      this.#failed(error);
    } finally {
      this.#open.delete(key);
    }
  }

  /** Reads a key, and checks the value against the writes that were acknowledged before the read began. */
  async read(cache: Cache, key: number): Promise<void> {
    const begunMs = performance.now();
    try {
      const number = (await cache.get<number>(`near:${key}`)) ?? 0;
      const excessMs = this.#excessMs(key, number, begunMs);
      if (excessMs > 0) {
        const since = this.#sinceMs[key]!.map((ms) => Math.round(ms - begunMs)).join(" ");
        this.failures.push(`near:${key} was ${Math.round(excessMs)} ms too old: ${number}, since ${since}`);
      }
    } catch (error) {
      this.#failed(error);
    }
  }

  #failed(error: unknown): void {
    if (error instanceof CacheError) this.unanswered++;
    else this.failures.push(String(error));
  }

  /**
   * Returns by how many ms a read that began at `begunMs` exceeded the staleness bound, or 0 if it did not.
   */
  #excessMs(key: number, number: number, begunMs: number): number {
    const replacedMs = Math.min(...this.#sinceMs[key]!.slice(number + 1), Number.POSITIVE_INFINITY);
    return Math.max(0, begunMs - STALE_MS - replacedMs);
  }
}

/** Warms up the JIT compiler. Nodes that have just started would shed load at the test's call rate. */
async function warmUp(cache: Cache): Promise<void> {
  const keys = Array.from({ length: KEYS }, (_, key) => `warm:${key}`);
  for (let index = 0; index < 20 * KEYS; index += 25) {
    const some = Array.from({ length: 25 }, (_, each) => keys[(index + each) % KEYS]!);
    await Promise.all(some.map((key) => cache.set(key, index)));
    await Promise.all(some.map((key) => cache.get(key)));
  }
}

test("ten clients read nothing older than allowed while a node is paused and another one killed", async () => {
  await using cluster = await startCluster({ nodes: 5, relays: false });
  const cache = await cluster.connect({ timeout: 5_000 });
  const url = cluster.url;
  const readers = await Promise.all(
    Array.from({ length: 10 }, () => connect(url, { near: { staleFor: STALE_MS }, timeout: 5_000 })),
  );
  await warmUp(cache);
  const written = new Written();
  const prng = new Prng(1);
  const faults = [
    { atMs: 2_000, make: () => cluster.pause("node-2") },
    { atMs: 5_000, make: () => cluster.resume("node-2") },
    { atMs: 6_000, make: () => cluster.kill("node-4") },
  ];
  let reads = 0;
  // Some keys are read all the time, others now and then.
  const read = () => written.read(readers[reads++ % readers.length]!, Math.floor(KEYS ** prng.float()) - 1);
  const runLoad = () =>
    Promise.all([
      drive({ ms: RUN_MS, rate: READS_A_SECOND, make: read }),
      drive({ ms: RUN_MS, rate: WRITES_A_SECOND, make: (index) => written.write(cache, index % KEYS) }),
    ]);
  const hits = () => readers.reduce((sum, reader) => sum + reader.stats().near.hits, 0);
  const [, broken] = await Promise.all([
    runLoad(),
    drive({
      ms: RUN_MS,
      rate: 1,
      make: async (second) => faults.find(({ atMs }) => atMs === second * 1_000)?.make(),
    }),
  ]);
  const unansweredShare = written.unanswered / reads;
  // A slow machine has fewer hits, because the time that a read takes counts against `staleFor`.
  if (hits() <= HITS_MIN) await runLoad();
  const checkedHits = hits();
  await Promise.all(readers.map((reader) => reader.close()));

  expect(broken.failures).toEqual({});
  expect(written.failures.slice(0, 10)).toEqual([]);
  // Make sure that the test proved something: a stale read needs both writes and near cache hits.
  expect(unansweredShare).toBeLessThan(0.05);
  expect(checkedHits).toBeGreaterThan(HITS_MIN);
});

test("get returns the new value after the event loop was blocked for longer than staleFor", async () => {
  await using cluster = await startCluster({ nodes: 3, relays: false });
  const cache = await cluster.connect({ timeout: 2_000 });
  await using reader = await connect(cluster.url, { near: { staleFor: STALE_MS } });
  await cache.set("key", 0);

  for (let round = 1; round <= 4; round++) {
    const { hits } = reader.stats().near;
    await vi.waitFor(async () => {
      await reader.get("key");
      expect(reader.stats().near.hits).toBeGreaterThan(hits + 5);
    });
    await cache.set("key", round);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STALE_MS + 1);

    expect(await reader.get("key")).toBe(round);
  }
});
