// Locks when all nodes restart empty, through the whole SDK on virtual time.

import { expect, test } from "vitest";
import { firstIfQuick, IS_QUICK_TIER } from "../../support/budget.ts";
import { startScene } from "./client-scene.ts";

const LEASE = { lease: 60_000 };

/** One client holds the lock "job". `replace` restarts all nodes as a cluster with the given ID. */
async function holding(nodes: number) {
  const scene = await startScene({ nodes });
  const { world, own, wait } = scene;
  const lock = await own((cache) => cache.lock("job", LEASE));
  const signal = await own(async () => lock.signal);
  const replace = async (clusterId: string) => {
    const [first, ...others] = world.running.map(({ id }) => id);
    for (const id of [first!, ...others]) world.crash(id);
    await wait(200);
    world.startNode(first!, { isFounder: true, clusterId });
    for (const id of others) world.restart(id);
    await wait(3_000);
  };
  return { ...scene, signal, replace };
}

test.each(firstIfQuick([1, 3]))(
  "a lock's signal aborts when its client meets a new cluster of %i",
  async (nodes) => {
    const { signal, replace } = await holding(nodes);

    await replace("0123456789abcdef");

    expect(signal.reason).toMatchObject({
      code: "ERR_LOCKED",
      message: "The lock was lost with its cluster",
    });
  },
);

test.each(firstIfQuick([1, 3]))(
  "lock waits a lease after its client has met a new cluster of %i",
  async (nodes) => {
    const { other, replace, msOf } = await holding(nodes);
    await replace("0123456789abcdef");

    await other((cache) =>
      expect(cache.lock("job", { ...LEASE, wait: 500 })).rejects.toMatchObject({
        code: "ERR_LOCKED",
        message: expect.stringContaining("may still be held"),
      }),
    );
    const tookMs = await msOf(() => other((cache) => cache.lock("job", { ...LEASE, wait: 70_000 })));

    expect(tookMs).toBeGreaterThan(56_000);
    expect(tookMs).toBeLessThan(61_000);
  },
);

test("a caller that waited in the former cluster does not get the lock from the new one at once", {
  skip: IS_QUICK_TIER,
}, async () => {
  const { other, replace, wait } = await holding(3);
  let isTaken = false;
  await other(async (cache) => {
    void cache.lock("job", { ...LEASE, wait: 120_000 }).then(() => {
      isTaken = true;
    });
  });

  await replace("0123456789abcdef");
  await wait(50_000);
  expect(isTaken).toBe(false);
  await wait(12_000);

  expect(isTaken).toBe(true);
});

test("a holder renews at once in a related cluster, and so learns that its lock is gone", {
  skip: IS_QUICK_TIER,
}, async () => {
  const { world, signal, replace, other } = await holding(3);

  await replace(`${world.running[0]!.clusterId.slice(0, 8)}r0000000`);

  expect(signal.aborted).toBe(true);
  await other((cache) => cache.lock("another", LEASE));
});
