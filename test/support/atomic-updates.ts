// Checks that conditional writes stay atomic when two clients use different coordinators. The key's first
// replica is paused briefly, so that one client fails over to another node.

import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { type Cache, CacheError, connect } from "../../src/index.ts";
import { startCluster, type TestCluster } from "../../src/testing/index.ts";

const STILL_MS = 300;
/** The number of concurrent calls per client. `CALLS` is each client's total per round. */
const CALLERS = 10;
const CALLS = 300;

/**
 * Runs `work` in rounds. Each round briefly pauses a different node, so that the first client starts to avoid
 * it. Then both clients work concurrently.
 */
async function inRounds(
  rounds: number,
  { cluster, cache }: { cluster: TestCluster; cache: Cache },
  work: (client: Cache, calls: number) => Promise<void>,
): Promise<void> {
  const other = await connect(cluster.url, { timeout: 10_000 });
  try {
    for (let round = 0; round < rounds; round++) {
      const name = cluster.names[round % 3]!;
      await cluster.pause(name);
      const around = work(cache, CALLERS);
      await sleep(STILL_MS);
      await cluster.resume(name);
      await Promise.all([around, work(cache, CALLS), work(other, CALLS)]);
    }
  } finally {
    await other.close();
  }
}

/** Runs `call` the given number of times, with up to {@link CALLERS} calls in flight. */
async function repeat(calls: number, call: () => Promise<void>): Promise<void> {
  let left = calls;
  const caller = async () => {
    while (left-- > 0) await call();
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
}

/** Asserts that no increment is lost, and that no two increments return the same number. */
export async function expectAtomicIncrements(rounds: number): Promise<void> {
  await using cluster = await startCluster({ nodes: 3, relays: false });
  const cache = await cluster.connect({ timeout: 10_000 });
  const numbers: number[] = [];

  await inRounds(rounds, { cluster, cache }, (client, calls) =>
    repeat(calls, async () => void numbers.push(await client.increment("visits"))),
  );

  expect(numbers).toHaveLength(rounds * (CALLERS + 2 * CALLS));
  expect(new Set(numbers).size).toBe(numbers.length);
  expect(await cache.get("visits")).toBe(numbers.length);
}

/**
 * Asserts that no compare-and-set overwrites another. A set with an unknown outcome may count as applied or
 * as not applied.
 */
export async function expectAtomicConditions(rounds: number): Promise<void> {
  await using cluster = await startCluster({ nodes: 3, relays: false });
  const cache = await cluster.connect({ timeout: 10_000 });
  await cache.set("stock", 0);
  let successes = 0;
  let unknown = 0;
  const noteFailure = (error: unknown): false => {
    if (!(error instanceof CacheError)) throw error;
    if (error.applied !== "no") unknown++;
    return false;
  };

  await inRounds(rounds, { cluster, cache }, (client, calls) =>
    repeat(calls, async () => {
      const { value, version } = (await client.getEntry<number>("stock"))!;
      const set = client.set("stock", value + 1, { ifVersion: version });
      if (await set.catch(noteFailure)) successes++;
    }),
  );

  const stock = await cache.get<number>("stock");
  expect(successes).toBeGreaterThan(rounds);
  expect(stock).toBeGreaterThanOrEqual(successes);
  expect(stock).toBeLessThanOrEqual(successes + unknown);
}
