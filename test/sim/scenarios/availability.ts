// No call fails through an everyday fault, at a light load, with default options and the default timeout.
// `test/system/availability/availability.test.ts` checks the same on real processes.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

/** The defaults of the options `timeout` and `stopTimeout`. */
const TIMEOUT_MS = 1_000;
const STOP_TIMEOUT_MS = 20_000;

/** Injects a fault. `ids` are the nodes in random order. */
type Fault = (world: World, ids: readonly string[], chance: Prng) => void;

export const AVAILABILITY_SCENARIOS: readonly Scenario[] = [
  serving("kill", "A node is killed, at times without closing its connections", (world, [id], chance) => {
    world.crash(id!, chance.chance(0.5));
    world.run(2_000 + chance.below(5_000));
    world.restart(id!);
  }),
  serving("pause", "A node is paused for seconds", (world, [id], chance) => {
    const pauseMs = 2_000 + chance.below(5_000);
    world.pause(id!, pauseMs);
    world.run(pauseMs);
  }),
  serving("deploy", "Each node in turn is stopped and started again", (world, ids, chance) => {
    for (const id of ids) {
      shutDown(world, id);
      world.run(chance.below(3_000));
      world.restart(id);
      world.awaitSettled(`${id} to be back`, 30_000);
    }
  }),
  serving("scale-down", "Nodes are stopped for good, until two are left", (world, ids, chance) => {
    for (const id of ids.slice(2)) {
      shutDown(world, id);
      world.run(chance.below(3_000));
    }
  }),
  {
    name: "contended-kill",
    title: "A node is killed while three clients set the same keys: no call waits for its timeout.",
    run(make, seed) {
      const chance = prngFor(seed, "scenario");
      const world = make();
      world.bootCluster(3);
      for (const name of ["c1", "c2", "c3"]) world.startClient(name);
      world.run(1_000);
      // As on a busy machine, the replicas receive the writes in different orders.
      world.network.profile = { ...world.network.profile, delayMs: 5 };
      world.startWorkload({
        callers: 12,
        keys: 3,
        pauseMs: 1,
        timeoutMs: TIMEOUT_MS,
        weights: { get: 1, set: 5 },
      });
      world.run(chance.below(4));

      const [id] = chance.shuffled([...world.nodes.keys()]);
      world.crash(id!);
      world.run(200);
      world.drainWorkloads();

      const late = world.history.operations.find(
        ({ type, callMs, returnMs }) => type !== "ok" && returnMs - callMs >= TIMEOUT_MS,
      );
      if (late !== undefined) throw new Violation("availability", describeRecorded(late));
      world.restart(id!);
      finish(world);
    },
  },
  {
    name: "contended-ring-changes",
    title: "Nodes join and leave while three clients write the same keys: no call fails.",
    run(make, seed) {
      const chance = prngFor(seed, "scenario");
      const world = make({ network: { delayMs: chance.pick([1, 3])!, tailChance: 0.1, tailMsMax: 30 } });
      world.bootCluster(3);
      for (const name of ["c1", "c2", "c3"]) world.startClient(name);
      const weights = { get: 1, set: 2, delete: 1, increment: 4 };
      world.startWorkload({ callers: 16, keys: 4, pauseMs: 20, timeoutMs: TIMEOUT_MS, weights });

      for (const id of ["n4", "n5"].slice(chance.below(2))) world.startNode(id);
      world.await("the joins", () => world.statuses.every(({ isReady }) => isReady), 30_000);
      world.run(TIMEOUT_MS);
      const leaver = chance.pick(world.running)!;
      leaver.leave();
      world.await("the leave", () => leaver.hasLeft, 30_000);

      world.drainWorkloads();
      const failed = world.history.operations.find(({ type }) => type !== "ok");
      finish(world);
      if (failed !== undefined) throw new Violation("availability", describeRecorded(failed));
    },
  },
  {
    name: "contended-join-kill",
    title: "A member is killed as a joiner enters, while four clients increment two counters: no call fails.",
    run(make, seed) {
      const chance = prngFor(seed, "scenario");
      const world = make({ network: { delayMs: chance.pick([1, 3])! } });
      world.bootCluster(3);
      const victim = chance.pick(world.running)!;
      for (const name of ["c1", "c2", "c3", "c4"]) world.startClient(name);
      const weights = { get: 1, increment: 4 };
      world.startWorkload({ callers: 4, keys: 2, pauseMs: 10, timeoutMs: TIMEOUT_MS, weights });
      world.run(200);

      const { ringId } = victim;
      world.startNode("n4");
      for (let ms = 0; ms < 30_000 && victim.ringId === ringId; ms++) world.run(1);
      world.run(chance.below(60));
      world.crash(victim.id);
      world.run(1_500);

      world.drainWorkloads();
      const failed = world.history.operations.find(({ type }) => type !== "ok");
      world.restart(victim.id);
      finish(world);
      if (failed !== undefined) throw new Violation("availability", describeRecorded(failed));
    },
  },
];

function serving(name: string, title: string, fault: Fault): Scenario {
  return {
    name: `serving-${name}`,
    title: `${title}: no call fails within the default timeout.`,
    run(make, seed) {
      const chance = prngFor(seed, "scenario");
      const world = make();
      world.bootCluster(3 + chance.below(3));
      world.startClient("c1");
      world.startClient("c2");
      const weights = { get: 10, set: 5, delete: 1, increment: 2, ifAbsent: 1 };
      world.startWorkload({ keys: 40, pauseMs: 60, read: "one", timeoutMs: TIMEOUT_MS, weights });
      world.run(1_000 + chance.below(500));

      fault(world, chance.shuffled([...world.nodes.keys()]), chance);
      world.awaitSettled("the cluster to recover", 120_000);
      world.run(1_000);

      world.drainWorkloads();
      const failed = world.history.operations.find(({ type }) => type !== "ok");
      if (failed !== undefined) throw new Violation("availability", describeRecorded(failed));
      finish(world, { isReadOneCurrent: true });
    },
  };
}

/** Stops a node as SIGTERM does, and waits until it has exited. */
function shutDown(world: World, id: string): void {
  world.node(id).shutDown(STOP_TIMEOUT_MS);
  world.await(`${id} to exit`, () => !world.node(id).isRunning, 2 * STOP_TIMEOUT_MS);
}
