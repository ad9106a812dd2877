// Tests hashes, sets and sorted sets on full stores, under heavy load and random faults.

import { CollectionCallers } from "../callers/collection-callers.ts";
import { finish } from "../checkers/judge.ts";
import { scheduleFaults } from "../runner/faults.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { drawDensePlan } from "../runner/swarm-plan.ts";

export const collections: Scenario = {
  name: "collections",
  title:
    "A swarm of edits and pops of hashes, sets and sorted sets on full stores: they are linearizable, and each is applied once.",
  run: runOf(false),
};

export const largeCollections: Scenario = {
  name: "large-collections",
  title: "The same on collections that are read in parts, and whose changes are stored as patches.",
  run: runOf(true),
};

export const collectionTransactions: Scenario = {
  name: "collection-transactions",
  title: "The same with transactions, whose write intents leave the collections in place.",
  run: runOf(true, { hasTransactions: true }),
};

function runOf(isLarge: boolean, { hasTransactions = false } = {}): Scenario["run"] {
  return (make, seed) => {
    const { nodes, network, replication, faults, durationMs } = drawDensePlan(seed);
    const world = make({
      isFull: true,
      hasNearReaders: false,
      network: { ...network, lossChance: 0 },
      node: { replication },
    });
    world.bootCluster(nodes);
    world.startClient("c1");
    // The workload also starts the writes that keep the stores full.
    world.startWorkload({ callers: 1, keys: 2, pauseMs: 400 });
    const callers = new CollectionCallers(world, isLarge, { hasTransactions });
    world.network.profile = { ...world.network.profile, ...network };
    const end = scheduleFaults(world, faults);
    world.run(durationMs);
    end();
    callers.stop();
    world.drainWorkloads();
    // Long enough for the last calls to settle, and for every fault to end.
    world.run(9_000);
    callers.check();
    finish(world);
  };
}
