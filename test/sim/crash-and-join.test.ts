// The simulations of `npm test`: one short fault each, with every kind of caller that `finish` checks.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { describeRecorded } from "./checkers/history.ts";
import { finish } from "./checkers/judge.ts";
import { runOnce, type Scenario } from "./runner/run-seed.ts";
import { CHANGERS } from "./runner/swarm-plan.ts";
import type { World } from "./world/world.ts";

const SEED = 1;
const DEFAULT_TIMEOUT_MS = 1_000;

function crash(world: World): void {
  world.crash("n2", true);
  world.run(2 * DEFAULT_TIMEOUT_MS);
  world.restart("n2");
}

function join(world: World): void {
  world.startNode("n4");
}

/** The checker of key counts does not know the keys of loads and locks, so these callers run apart. */
function startScans(world: World): void {
  world.startLookers();
  world.startTransfers();
}

function startLoads(world: World): void {
  world.startLoaders();
  world.startLockers();
}

function startPlainCalls(world: World): void {
  world.startClient("c1");
  world.startClient("c2");
  const weights = { get: 5, set: 4, delete: 1, increment: 1, ownIncrement: 1, ttl: 1, ifAbsent: 1 };
  world.startWorkload({ pauseMs: 60, weights });
  world.startWorkload({ name: "served", callers: 1, keys: 40, read: "one", timeoutMs: DEFAULT_TIMEOUT_MS });
  world.startWorkload(CHANGERS);
}

test.each([
  ["a node crashes during scans and transactions", crash, startScans],
  ["a node crashes during loads and locks", crash, startLoads],
  ["a node joins during scans and transactions", join, startScans],
  ["a node joins during loads and locks", join, startLoads],
])(
  "A simulated cluster keeps serving, and passes all checkers, when %s",
  async (title, fault, startCallers) => {
    const run: Scenario["run"] = (make) => {
      const world = make({ hasNearReaders: true });
      world.bootCluster(3);
      startPlainCalls(world);
      startCallers(world);
      world.run(1_000);

      fault(world);
      world.awaitSettled("the cluster to recover", 30_000);
      world.run(500);

      finish(world);
      const served = world.history.operations.filter(({ operation }) => operation.key.startsWith("served"));
      expect(served.filter(({ type }) => type !== "ok").map(describeRecorded)).toEqual([]);
      expect(served.length).toBeGreaterThan(50);
    };

    const { violation } = runOnce(SEED, { name: fault.name, title, run }, { hashes: await loadHashes() });

    expect(violation).toBeUndefined();
  },
);
