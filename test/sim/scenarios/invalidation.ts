// Nodes and snapshots that miss invalidations whose rules the other nodes then retire. `../invalidators.ts`
// has the checks.

import type { Prng } from "../../../src/base/prng.ts";
import { Invalidators } from "../invalidators.ts";
import { prngFor } from "../randomness.ts";
import type { Scenario } from "../run-seed.ts";
import type { World } from "../world.ts";

const SETTLE_MS_MAX = 120_000;
const ROWS = 60;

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

export const INVALIDATION_SCENARIOS: readonly Scenario[] = [
  manyInvalidations,
  missedInvalidations,
  invalidatedLoads,
  invalidatedSnapshots,
  invalidatedApart,
];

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
