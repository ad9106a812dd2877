// Removals beside other writes (`../callers/removers.ts` has the checks), and nodes and snapshots that miss
// invalidations whose rules the other nodes then retire (`../callers/invalidators.ts`).

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { WRITE_MODES } from "../../../src/core/messages/values.ts";
import { Invalidators } from "../callers/invalidators.ts";
import { Removers } from "../callers/removers.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import { scheduleFaults } from "../runner/faults.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { drawDensePlan } from "../runner/swarm-plan.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const SETTLE_MS_MAX = 120_000;
const ROWS = 60;
/** The checkers of other callers would take a cleared key for a lost one. */
export const UNDISTURBED = { isFull: false, hasNearReaders: false, hasDefaultReaders: false } as const;

const idsOf = (world: World): string[] => world.running.map(({ id }) => id);

/** Each fault hits the node `id` for `ms`. */
const FAULTS: readonly ((world: World, id: string, ms: number, chance: Prng) => void)[] = [
  (world, id, ms, chance) => {
    world.crash(id, chance.chance(0.5));
    world.run(ms);
    world.restart(id);
  },
  (world, id, ms) => {
    world.pause(id, ms);
    world.run(ms);
  },
  (world, id, ms, chance) => {
    const others = idsOf(world).filter((each) => each !== id);
    world.cut([id], chance.chance(0.5) ? others : [chance.pick(others)!]);
    world.run(ms);
    world.healAll();
  },
  (world) => void world.startNode(`n${world.nodes.size + 1}`),
];

const manyInvalidations: Scenario = {
  name: "many-invalidations",
  title:
    "Rules are retired during a crash, a pause, a partition, a join and a restart of all nodes: exactly the invalidated entries are gone.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const tombstones = chance.chance(0.3) && { tombstoneShare: 0 };
    const node = { membership: { deadGraceMs: 10_000 } };
    const world = make({
      snapshotEveryMs: 3_000,
      loadedMsMax: 60_000,
      hasNearReaders: false,
      node,
      ...tombstones,
    });
    world.bootCluster(3 + chance.below(3));
    const callers = new Invalidators(world);
    callers.fill(ROWS);
    callers.start();
    world.startLoaders();
    // With full stores, this starts the load that keeps them full.
    world.startWorkload({ callers: 0 }, []);
    for (const fault of chance.shuffled(FAULTS)) {
      world.run(2_000);
      fault(world, chance.pick(idsOf(world))!, chance.pick([300, 2_000, 6_000, 18_000])!, chance);
      world.run(2_000);
      world.awaitSettled("the repair", SETTLE_MS_MAX);
    }
    callers.stop();
    callers.drain();
    world.drainWorkloads();
    if (chance.chance(0.5)) start(world, shutDown(world));
    healAndCheck(world, callers);
  },
};

const missedInvalidations: Scenario = {
  name: "missed-invalidations",
  title:
    "A node loses its link to the coordinator, or takes `async` writes alone, while rules are retired: no invalidated entry returns.",
  run(make, seed) {
    const world = make({ isFull: false });
    world.bootCluster(3);
    const callers = new Invalidators(world);
    const rows = callers.fill(ROWS).slice(ROWS / 2);
    const [near, far] = [world.startClient("near", ["n1:7400"]), world.startClient("far", ["n3:7400"])];
    const isAlone = seed % 2 === 0;
    world.cut(["near"], ["n2", "n3"]);
    world.cut(["n3", "far"], isAlone ? ["n1", "n2"] : ["n1"]);
    world.run(4_000);
    if (isAlone) rows.push(...callers.fill(ROWS / 2, far, "async"));
    if (seed % 3 === 0) callers.invalidate(rows.slice(-2), near);
    else callers.invalidateAndRetire(rows, near);
    healAndCheck(world, callers);
  },
};

const invalidatedLoads: Scenario = {
  name: "invalidated-loads",
  title: "Rules are retired faster than values are loaded: no load outlives the invalidation of its tag.",
  run(make) {
    const world = make({ isFull: false, loadedMsMax: 60_000 });
    world.bootCluster(3);
    const callers = new Invalidators(world);
    callers.fill(ROWS);
    callers.start(60);
    world.startLoaders();
    world.run(20_000);
  },
};

const invalidatedSnapshots: Scenario = {
  name: "invalidated-snapshots",
  title: "Snapshots arrive after the restarted cluster has retired rules: no invalidated entry returns.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ isFull: false, snapshotEveryMs: 5_000 });
    world.bootCluster(5);
    const callers = new Invalidators(world);
    const rows = callers.fill(ROWS);
    callers.invalidateAndRetire(rows.splice(0, ROWS / 3));
    const late = [...chance.shuffled(shutDown(world))];
    const early = late.splice(0, 1 + chance.below(2));
    start(world, early);
    // Rules that were retired before the restart cost the late snapshots nothing.
    callers.mayLoseRows = seed % 2 === 1;
    if (callers.mayLoseRows)
      callers.invalidateAndRetire(rows.splice(0, ROWS / 3), world.startClient("early"));
    start(world, late, early);
    healAndCheck(world, callers);
  },
};

const invalidatedApart: Scenario = {
  name: "invalidated-apart",
  title:
    "With `recover: always` a minority goes on and retires rules: no invalidated entry survives the merge.",
  run(make) {
    const world = make({ isFull: false, node: { recover: "always" } });
    world.bootCluster(3);
    const callers = new Invalidators(world);
    const rows = callers.fill(ROWS);
    world.partition(["n1", "n2"], ["n3", "far"]);
    world.await("a recovery", () => world.eventCounts.has("majorityRecovered"), 30_000);
    callers.mayLoseRows = true;
    callers.invalidateAndRetire(rows.slice(ROWS / 2), world.startClient("far", ["n3:7400"]));
    healAndCheck(world, callers);
  },
};

const removals: Scenario = {
  name: "removals",
  title:
    "A swarm of invalidations and clears beside conditional writes, collections and transactions: each is a delete of its keys.",
  run(make, seed) {
    const { nodes, network, replication, faults, durationMs } = drawDensePlan(seed);
    const world = make({ ...UNDISTURBED, network: { ...network, lossChance: 0 }, node: { replication } });
    world.bootCluster(nodes);
    const callers = new Removers(world, "quorum");
    world.network.profile = { ...world.network.profile, ...network };
    const end = scheduleFaults(world, faults);
    world.run(durationMs);
    end();
    checkRemovals(world, callers, 9_000);
  },
};

const removalsInSettings: Scenario = {
  name: "removals-in-settings",
  title: "The same with 1 to 7 replicas and each write mode, while nodes pause or lose some of their links.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const [replicas, write] = [1 + (seed % 7), WRITE_MODES[seed % 3]!];
    const world = make({
      ...UNDISTURBED,
      network: { delayMs: 0.5, tailChance: 0.1, tailMsMax: 60 },
      node: { replicas, defaultWrite: write },
    });
    world.bootCluster(replicas + chance.below(2));
    const callers = new Removers(world, write);
    for (let left = 4; left > 0; left--) {
      world.run(1_000);
      // An `async` write on a node that is out of reach can outlive a delete too.
      if (write === "async") continue;
      const others = [...chance.shuffled(idsOf(world))];
      const minority = others.splice(0, Math.max(1, (replicas - 1) >> 1));
      const ms = chance.pick([300, 2_000])!;
      // A minority that keeps one link can miss an announcement, and still find a quorum.
      if (chance.chance(0.3)) for (const id of minority) world.pause(id, ms);
      else world.cut(minority, others.slice(1));
      world.run(ms);
      world.healAll();
    }
    checkRemovals(world, callers, 3_000);
  },
};

const unheardRemovals: Scenario = {
  name: "unheard-removals",
  title:
    "The same while each link in turn is cut, so that a key's proposer does not hear the removal's coordinator.",
  run(make) {
    const world = make(UNDISTURBED);
    world.bootCluster(3);
    const callers = new Removers(world, "quorum");
    for (const number of [1, 2, 3]) {
      world.cut([`n${number}`], [`n${(number % 3) + 1}`]);
      world.run(5_000);
      world.healAll();
    }
    checkRemovals(world, callers, 3_000);
  },
};

const calmRemovals: Scenario = {
  name: "calm-removals",
  title: "The same without faults: no removal makes a write of a single key fail.",
  run(make, seed) {
    const replicas = [3, 3, 5][seed % 3]!;
    const world = make({
      ...UNDISTURBED,
      network: { delayMs: 0.5, tailChance: 0.3, tailMsMax: 8 },
      node: { replicas },
    });
    world.bootCluster(replicas + (seed % 2));
    const callers = new Removers(world, "quorum");
    world.run(6_000);
    checkRemovals(world, callers, 3_000);
    if (callers.failures.length > 0) throw new Violation("availability", callers.failures.join("\n"));
  },
};

export const INVALIDATION_SCENARIOS: readonly Scenario[] = [
  removals,
  removalsInSettings,
  unheardRemovals,
  calmRemovals,
  manyInvalidations,
  missedInvalidations,
  invalidatedLoads,
  invalidatedSnapshots,
  invalidatedApart,
];

/** @param restMs Long enough for the last calls to settle, and for every fault to end. */
export function checkRemovals(world: World, callers: Removers, restMs: number): void {
  callers.stop();
  world.run(restMs);
  finish(world);
  callers.check();
}

function shutDown(world: World): string[] {
  const ids = idsOf(world);
  for (const id of ids) world.node(id).shutDown(20_000);
  world.await("the nodes to end", () => world.running.length === 0, 21_000);
  return ids;
}

function start(world: World, ids: readonly string[], seedIds = ids): void {
  for (const id of ids)
    world.startNode(id, { isFounder: false, seeds: seedIds.map((each) => `${each}:7400`) });
  world.awaitSettled("the nodes to be ready", SETTLE_MS_MAX);
}

function healAndCheck(world: World, callers: Invalidators): void {
  world.healAll();
  world.awaitSettled("the cluster to heal", SETTLE_MS_MAX);
  callers.checkAll();
}
