// Warm restarts: nodes write snapshots and restart from them, one at a time and all at once.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { wallMsOf } from "../../../src/core/cluster/hybrid-clock.ts";
import { isForgettingVersion } from "../../../src/core/shared/cleared-entries.ts";
import { loadKeys, readLoadedKeys } from "../callers/load.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { EPOCH_MS } from "../world/clock.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const NODES = ["n1", "n2", "n3", "n4", "n5"];

export const warm: Scenario = {
  name: "warm",
  title:
    "Nodes restart with snapshots, one at a time or all together, while a file is lost or old: what was acknowledged before the snapshots is there, and nothing comes back that was overwritten or deleted.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({
      snapshotEveryMs: chance.pick([300, 1_500, 5_000])!,
      tombstoneShare: chance.pick([0.05, 0.000_1])!,
      network: { delayMs: chance.pick([0.3, 3])! },
    });
    world.bootCluster(5);
    world.startClient("c1");
    world.startClient("c2");
    world.startWorkload({ name: "w", weights: { get: 5, set: 4, delete: 2, ownIncrement: 1 } });
    for (let round = 0; round < 4; round++) {
      world.run(500 + chance.below(4_000));
      const end = chance.pick([restartOne, restartOne, stopAll, killAll])!;
      end(world, chance);
      world.awaitSettled("everybody to be back", 60_000);
    }
    world.run(1_000);
    finish(world);
  },
};

export const warmTransfers: Scenario = {
  name: "warm-transfers",
  title:
    "All nodes are stopped while transactions run, and are down for longer than a record is kept: each transaction is there whole or not at all.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ snapshotEveryMs: 5_000, network: { delayMs: chance.pick([3, 15])! } });
    world.bootCluster(5);
    world.startClient("c1");
    world.startWorkload({ name: "w", callers: 1, pauseMs: 200 });
    world.startTransfers();
    for (let round = 0; round < 4; round++) {
      world.run(500 + chance.below(1_500));
      for (const id of chance.shuffled(NODES)) {
        world.stop(id);
        world.run(chance.pick([0, 0, 5, 30])!);
      }
      world.run(chance.pick([0, 0, 150_000])!);
      startAll(world, chance);
      world.awaitSettled("everybody to be back", 60_000);
    }
    world.run(1_000);
    finish(world);
  },
};

export const warmResize: Scenario = {
  name: "warm-resize",
  title:
    "Five nodes stop with snapshots, and three to six start from their folders, under the same or other names: they become ready with every key.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ isFull: false, snapshotEveryMs: 5_000 });
    const count = 200;
    world.bootCluster(5);
    loadKeys(world, world.startClient("c1"), count, "all");
    for (const id of chance.shuffled(NODES)) {
      world.node(id).shutDown(20_000);
      world.run(chance.pick([0, 1, 30])!);
    }
    world.await("all nodes to end", () => NODES.every((id) => !world.node(id).isRunning), 21_000);

    // Any three of the five snapshot folders together hold every key. A sixth node starts empty.
    const folders = [...chance.shuffled(NODES), "n6"].slice(0, 3 + chance.below(4));
    const renamedShare = chance.pick([0, 0.5, 1])!;
    const ids = folders.map((id) => (chance.chance(renamedShare) ? `new-${id}` : id));
    // A new name at an old address shows that the old member's process has ended.
    const seeds = (chance.chance(0.5) ? folders : ids).map((id) => `${id}:7400`);
    const probationMs = chance.pick([0, 20_000])!;
    for (const [index, id] of ids.entries()) {
      world.copyDisk(folders[index]!, id);
      world.startNode(id, { isFounder: false, address: seeds[index]!, seeds, probationMs });
      world.run(chance.pick([0, 20, 1_000])!);
    }
    world.await("the nodes to be ready", () => ids.every((id) => world.node(id).status?.isReady), 30_000);
    const [lost] = readLoadedKeys(world, world.startClient("c2", seeds), { count, read: "quorum" });
    if (lost !== undefined) throw new Violation("no acknowledged write lost", describeRecorded(lost));
  },
};

export const warmOneByOne: Scenario = {
  name: "warm-one-by-one",
  title:
    "Nodes with snapshots shut down one after another, and all start again: they become ready with every key.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ isFull: false, snapshotEveryMs: 5_000 });
    const ids = chance.shuffled(NODES.slice(0, 2 + chance.below(4)));
    const count = 100;
    world.bootCluster(ids.length);
    loadKeys(world, world.startClient("c1"), count, "all");
    for (const id of ids) {
      world.node(id).shutDown(20_000);
      world.run(chance.pick([100, 350, 1_000, 8_000])!);
    }
    world.await("all nodes to end", () => world.running.length === 0, 21_000);

    const seeds = ids.map((id) => `${id}:7400`);
    for (const id of chance.shuffled(ids)) {
      world.startNode(id, { isFounder: false, seeds });
      world.run(chance.pick([0, 20, 1_000])!);
    }
    world.awaitSettled("the nodes to be ready", 30_000);
    const [lost] = readLoadedKeys(world, world.startClient("c2", seeds), { count, read: "quorum" });
    if (lost !== undefined) throw new Violation("no acknowledged write lost", describeRecorded(lost));
  },
};

function restartOne(world: World, chance: Prng): void {
  const id = chance.pick(NODES)!;
  if (chance.chance(0.5)) world.stop(id);
  else world.crash(id, chance.chance(0.3));
  harmDisk(world, id, chance);
  world.run(chance.pick([20, 500, 3_000])!);
  world.restart(id);
}

/** Stops all nodes gracefully, as a deployment would, and restarts them. No write may be lost. */
function stopAll(world: World, chance: Prng): void {
  for (const id of chance.shuffled(NODES)) {
    world.stop(id);
    world.run(chance.pick([0, 1, 30, 700])!);
  }
  harmDisk(world, chance.pick(NODES)!, chance);
  startAll(world, chance);
}

/** Crashes all nodes at once, and restarts them. Keys written since the last snapshots may be absent. */
function killAll(world: World, chance: Prng): void {
  for (const id of NODES) world.crash(id, chance.chance(0.5));
  // Let replies in flight arrive.
  world.run(100);
  harmDisk(world, chance.pick(NODES)!, chance);
  const saved = NODES.filter((id) => world.node(id).disk.length > 0);
  const oldestMs = Math.min(...saved.map((id) => world.node(id).disk.at(-1)!.beganMs));
  const mayLackCopies = saved.length < NODES.length - 1;
  world.mayLoseSince(mayLackCopies ? 0 : oldestMs);
  const wasAnyEmptied = world.eventCounts.has("discarding");
  const crashedMs = EPOCH_MS + world.nowMs;
  startAll(world, chance);
  world.awaitSettled("everybody to be back", 60_000);
  if (mayLackCopies && !wasAnyEmptied) allowUnsavedSlots(world, saved, crashedMs);
}

/** Nodes may empty a slot unless two of its replicas are among the `saved` nodes, which had a snapshot. */
function allowUnsavedSlots(world: World, saved: readonly string[], crashedMs: number): void {
  for (const key of world.history.byKey().keys()) {
    const replicas = world.rings.replicasOf(world.running[0]!.ringId, key);
    const cleared = replicas.map((id) => world.node(id).store!.clearedVersion(slotOfKey(key)));
    const isEmptied = cleared.some(
      (version) => isForgettingVersion(version) && wallMsOf(version) >= crashedMs,
    );
    if (isEmptied && replicas.filter((id) => saved.includes(id)).length >= 2)
      throw new Violation(
        "no acknowledged write lost",
        `the slot of ${key} was emptied despite two snapshots`,
      );
  }
  world.eventCounts.delete("discarding");
}

/** Restarts all nodes in random order. They found the cluster together, or the first one founds it alone. */
function startAll(world: World, chance: Prng): void {
  // A node may found the cluster alone only if it has a snapshot.
  const founders = NODES.filter((id) => world.node(id).disk.length > 0);
  const isTogether = founders.length === 0 || chance.chance(0.5);
  const seeds = isTogether ? NODES.map((id) => world.node(id).address) : undefined;
  const first = chance.pick(isTogether ? NODES : founders)!;
  const others = chance.shuffled(NODES).filter((id) => id !== first);
  world.run(chance.below(2_000));
  world.startNode(first, seeds === undefined ? { isFounder: true } : { isFounder: false, seeds });
  for (const id of others) {
    world.run(chance.pick([0, 20, 1_000])!);
    if (seeds === undefined) world.restart(id);
    else world.startNode(id, { isFounder: false, seeds });
  }
}

/** Randomly deletes the node's latest snapshot, all of its snapshots, or none. */
function harmDisk(world: World, id: string, chance: Prng): void {
  const { disk } = world.node(id);
  const harm = chance.pick(["none", "old", "lost"]);
  if (harm === "old" && disk.length > 1) disk.pop();
  if (harm === "lost") disk.length = 0;
}
