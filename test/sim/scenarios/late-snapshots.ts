// Full restarts in which the cluster serves before all snapshots have arrived.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { isInRing } from "../../../src/core/messages/members.ts";
import { callAll, loadKeys } from "../callers/load.ts";
import { describeRecorded } from "../checkers/history.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { TIGHT } from "../runner/swarm-plan.ts";
import type { Operation } from "../world/client-adapter.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const NODES = ["n1", "n2", "n3", "n4", "n5"];
const KEYS = Array.from({ length: 200 }, (_, index) => `keep-r${index}`);
/** Longer than a restarted cluster accepts the entries of late snapshots. */
const TOO_LATE_MS = 16 * 60_000;

/** The value that each changed key must have; `undefined` for none. */
type Changed = ReadonlyMap<string, string | undefined>;

const warmLate: Scenario = {
  name: "warm-late",
  title:
    "Some nodes restart from snapshots and take writes before the others return: no write is undone, and all other keys are restored.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const replication = prngFor(seed, "hint limits").chance(0.3) ? TIGHT : {};
    const node = { replicas: chance.pick([1, 2, 3, 3, 3])!, replication };
    const world = filled(make({ isFull: false, snapshotEveryMs: 5_000, node }));
    shutDown(world, NODES);
    const late = underAnyNames(world, chance);
    const early = late.splice(0, 1 + chance.below(3));
    start(world, early, early, chance);
    const changed = changeKeys(world, chance);
    world.run(chance.pick([0, 0, 500, 20_000])!);
    start(world, late, early, chance);
    checkKeys(world, changed, { isComplete: true });
    if (world.eventCounts.has("discarding"))
      throw new Violation("no acknowledged write lost", "a node emptied slots");
  },
};

const warmTooLate: Scenario = {
  name: "warm-too-late",
  title: "Nodes return with their snapshots long after a full restart: no write is undone.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = filled(make({ isFull: false, snapshotEveryMs: 60_000 }));
    shutDown(world, NODES);
    const late = underAnyNames(world, chance);
    const early = late.splice(0, 1 + chance.below(2));
    start(world, early, early, chance);
    world.run(TOO_LATE_MS);
    const changed = changeKeys(world, chance);
    if (chance.chance(0.5)) {
      shutDown(world, early);
      start(world, early, early, chance);
    }
    start(world, late, early, chance);
    checkKeys(world, changed, { isComplete: false });
  },
};

const warmOutlived: Scenario = {
  name: "warm-outlived",
  title:
    "A node stops before the others, and restarts with only some of them: its snapshot undoes none of the later writes.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = filled(make({ isFull: false, snapshotEveryMs: 5_000 }));
    const others = [...chance.shuffled(NODES)];
    const outlived = others.splice(0, 1);
    shutDown(world, outlived);
    const changed = changeKeys(world, chance);
    world.run(1_000);
    shutDown(world, others);
    const early = [...others.slice(0, 1 + chance.below(2)), ...outlived.splice(0, chance.below(2))];
    start(world, early, early, chance);
    start(world, outlived, early, chance);
    checkKeys(world, changed, { isComplete: false });
  },
};

const warmSlow: Scenario = {
  name: "warm-slow",
  title:
    "All nodes restart, and some load their snapshots for long: they keep their places while they say so, no write is undone, and all other keys are restored.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const replicas = chance.pick([1, 2, 3, 3, 3])!;
    const recover = chance.pick(["replaced", "replaced", "always"] as const)!;
    const node = { replicas, recover, membership: { deadGraceMs: 8_000 } };
    const world = filled(make({ isFull: false, snapshotEveryMs: 5_000, node }));
    shutDown(world, NODES);
    const early = [...chance.shuffled(NODES)];
    const slow = early.splice(0, chance.pick([1, 1, 2, 3])!);
    const silent = early.splice(0, chance.pick([0, 0, 1])!);
    const seeds = early.map((id) => `${id}:7400`);
    for (const id of early) world.startNode(id, { isFounder: false, seeds });
    let isLoading = true;
    const notify = (): void => {
      if (!isLoading) return;
      for (const member of slow)
        for (const id of early)
          world.node(id).ask({ kind: "keepPlace", id: 1, member: member as MemberId }, () => {});
      world.queue.after(1_000, notify);
    };
    notify();

    world.run(chance.pick([20_000, 36_000, 90_000])!);
    const hasQuorums = replicas === 3 && slow.length === 1;
    const changed = hasQuorums ? changeKeys(world, chance) : new Map();
    for (const id of early) {
      const ring = world.node(id).status!.members.filter(({ ringState }) => isInRing(ringState));
      if (ring.length !== NODES.length - silent.length || ring.some((each) => silent.includes(each.id)))
        throw new Violation("liveness", `${slow} were to keep their places:\n${world.describe()}`);
    }
    isLoading = false;
    if (chance.chance(0.3)) world.awaitSettled("the nodes to go on without those that fell silent", 60_000);
    else start(world, slow.splice(0), early, chance);
    start(world, [...slow, ...silent], early, chance);
    checkKeys(world, changed, { isComplete: true });
  },
};

export const LATE_SNAPSHOT_SCENARIOS: readonly Scenario[] = [warmLate, warmTooLate, warmOutlived, warmSlow];

function filled(world: World): World {
  world.bootCluster(NODES.length);
  loadKeys(world, world.startClient("loader"), KEYS.length, "all");
  return world;
}

function shutDown(world: World, ids: readonly string[]): void {
  for (const id of ids) world.node(id).shutDown(20_000);
  world.await("the nodes to end", () => ids.every((id) => !world.node(id).isRunning), 21_000);
}

/** The stopped nodes in random order. Some get a new name, and keep their snapshots. */
function underAnyNames(world: World, chance: Prng): string[] {
  const renamedShare = chance.pick([0, 0, 0.5, 1])!;
  return chance.shuffled(NODES).map((id) => {
    if (!chance.chance(renamedShare)) return id;
    world.copyDisk(id, `new-${id}`);
    return `new-${id}`;
  });
}

function start(world: World, ids: readonly string[], seedIds: readonly string[], chance: Prng): void {
  const seeds = seedIds.map((id) => `${id}:7400`);
  for (const id of ids) {
    world.startNode(id, { isFounder: false, seeds });
    world.run(chance.pick([0, 20, 1_000])!);
  }
  world.awaitSettled("the nodes to be ready", 60_000);
}

/** Deletes, overwrites or conditionally overwrites half of the keys. */
function changeKeys(world: World, chance: Prng): Changed {
  const operations = KEYS.slice(0, KEYS.length / 2).map((key): Operation => {
    const write = chance.pick(["quorum", "quorum", "async"] as const)!;
    const condition = chance.pick([undefined, "none", "present"] as const);
    if (condition === undefined) return { f: "delete", key, write };
    return { f: "set", key, value: "new", write, ttlMs: 0, condition };
  });
  const changed = new Map<string, string | undefined>();
  for (const recorded of callAll(world, world.startClient("writer"), operations)) {
    const { operation, type } = recorded;
    if (type !== "ok") throw new Violation("availability", describeRecorded(recorded));
    changed.set(operation.key, operation.f === "set" && recorded.outcome !== false ? "new" : undefined);
  }
  return changed;
}

/** Reads all keys in both modes. Unless `isComplete`, a key may be missing. */
function checkKeys(world: World, changed: Changed, { isComplete }: { readonly isComplete: boolean }): void {
  const reads = KEYS.flatMap((key): Operation[] => [
    { f: "get", key, read: "one" },
    { f: "get", key, read: "quorum" },
  ]);
  for (const recorded of callAll(world, world.startClient("reader"), reads)) {
    const { operation, type, value } = recorded;
    const { key } = operation;
    if (type !== "ok") throw new Violation("availability", describeRecorded(recorded));
    if (value === (changed.has(key) ? changed.get(key) : `kept:${KEYS.indexOf(key)}`)) continue;
    if (value !== undefined) throw new Violation("no old value is read", describeRecorded(recorded));
    if (isComplete) throw new Violation("no acknowledged write lost", describeRecorded(recorded));
  }
}
