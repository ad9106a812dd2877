// Tests transactions while node processes are killed and paused.
//
// @module-tag soak

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { type Cache, CacheError, connect } from "../../../src/index.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { startCluster } from "../../../src/testing/index.ts";

const ACCOUNTS = Array.from({ length: 8 }, (_, index) => `account:${index}`);
const EACH = 100;
const CALLERS = 6;

/** Resolves to the call's result, or to `undefined` after a CacheError. Other errors are rethrown. */
async function settled<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (error instanceof CacheError) return undefined;
    throw error;
  });
}

const sumOf = (cache: Cache) =>
  cache.transaction(async (tx) => {
    const values = await Promise.all(ACCOUNTS.map((key) => tx.get<number>(key)));
    return values.reduce<number>((sum, value) => sum + Number(value), 0);
  });

test("transaction keeps the sum of the accounts while nodes are killed and paused", async () => {
  await using cluster = await startCluster({ nodes: 4, relays: false });
  const cache = await cluster.connect({ timeout: 5_000 });
  await using other = await connect(cluster.url, { timeout: 5_000 });
  await cache.setMany(ACCOUNTS.map((key) => ({ key, value: EACH })));
  const sums = new Set<number | undefined>();
  let moved = 0;
  let isOver = false;
  const move = async (caller: number) => {
    for (let round = caller; !isOver; round++) {
      const [from, to] = [ACCOUNTS[round % 8]!, ACCOUNTS[(round * 3 + 1 + caller) % 8]!];
      const done = await settled(
        [cache, other][caller % 2]!.transaction(async (tx) => {
          await tx.increment(from, -1);
          await tx.increment(to, 1);
          return true;
        }),
      );
      if (done === true) moved++;
    }
  };
  const look = async () => {
    while (!isOver) sums.add(await settled(sumOf(other)));
  };

  const working = [look(), ...Array.from({ length: CALLERS }, (_, caller) => move(caller))];
  for (const [round, name] of [...cluster.names, ...cluster.names].entries()) {
    const before = moved;
    await waitFor(() => moved >= before + 15, { what: "money to move again", timeoutMs: 60_000 });
    // The fixed sleeps below are deliberate: they set how long the node is down or paused.
    if (round % 2 === 0) {
      await cluster.kill(name);
      await sleep(500);
      await cluster.restart(name);
      await cluster.untilSafe({ timeout: 60_000 });
    } else {
      await cluster.pause(name);
      await sleep(1_500);
      await cluster.resume(name);
    }
  }
  isOver = true;
  await Promise.all(working);

  sums.delete(undefined);
  expect([...sums]).toEqual([EACH * ACCOUNTS.length]);
  expect(await sumOf(cache)).toBe(EACH * ACCOUNTS.length);
  expect(moved).toBeGreaterThan(100);
}, 300_000);
