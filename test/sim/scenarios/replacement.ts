// Node replacement: by a deployment, which gives each new node a new name and usually a new address, or by a
// supervisor, which restarts the program in place. No replacement waits for the grace period, and no
// acknowledged write is lost.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { loadKeys, readLoadedKeys } from "../callers/load.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const KEYS = 24;
/** A light workload, so that thousands of seeds run quickly. */
const LOAD = {
  ...{ name: "w", callers: 5, keys: 5, pauseMs: 25 },
  weights: { get: 5, set: 4, delete: 1, ownIncrement: 1 },
};
/**
 * The time allowed from the start of a new instance until `/safez` reports safe. This is half of the grace
 * period after which a dead member is evicted anyway.
 */
const REPLACED_MS_MAX = 30_000;

/**
 * Waits for a replacement. The scaled-down build copies only five entries per reply, so large stores on a
 * slow network get two round trips per entry or tombstone instead. Those written during the wait count too.
 */
function awaitReplaced(world: World, what: string, isDone = (): boolean => world.isSettled): void {
  if (world.runUntil(isDone, REPLACED_MS_MAX)) return;
  const entries = Math.max(...world.statuses.map(({ store }) => store.entries + store.tombstones));
  const extraMs = Math.max(0, entries * 4 * world.network.profile.delayMs - REPLACED_MS_MAX);
  world.await(`${what}, after a first ${REPLACED_MS_MAX} ms`, isDone, extraMs);
}

export const replacement: Scenario = {
  name: "replacement",
  title:
    "Every instance is replaced by one of another name, killed or stopped, as soon as /safez allows it: nobody waits for a dead one to be evicted, no acknowledged write is lost.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ network: { delayMs: chance.pick([0.3, 3, 15])! } });
    world.bootCluster(3 + chance.below(3));
    world.startClient("c1");
    loadKeys(world, world.startClient("c2"), KEYS);
    world.startWorkload(LOAD);
    let count = 0;
    for (const old of chance.shuffled(world.running.map(({ id }) => id as string))) {
      const { address } = world.node(old);
      end(world, old, chance);
      world.run(chance.pick([0, 10, 1_000, 6_000])!);
      // The replacement has a new name, and sometimes reuses the old node's address.
      const next = `next${++count}`;
      world.startNode(next, chance.chance(0.3) ? { address } : {});
      if (chance.chance(0.2)) disturb(world, chance);
      awaitReplaced(world, `${next} to have replaced ${old}`);
    }
    finish(world);
    checkLoaded(world);
  },
};

export const surge: Scenario = {
  name: "surge",
  title:
    "A deployment starts each new instance before it stops an old one, and waits for the new one only: all are replaced, no acknowledged write is lost.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ network: { delayMs: chance.pick([0.3, 3, 15])! } });
    world.bootCluster(3 + chance.below(3));
    world.startClient("c1");
    loadKeys(world, world.startClient("c2"), KEYS);
    world.startWorkload(LOAD);
    let count = 0;
    for (const old of chance.shuffled(world.running.map(({ id }) => id as string))) {
      const next = world.startNode(`next${++count}`);
      awaitReplaced(world, `${next.id} to be ready`, () => isFilled(world));
      world.run(chance.pick([0, 100, 1_000])!);
      end(world, old, chance);
    }
    // No new node replaces the last one, so it is evicted only after the grace period.
    world.awaitSettled("the last one to be evicted", 90_000);
    finish(world);
    checkLoaded(world);
  },
};

/** Whether every running node is in the ring and has copied its slots, so that another node may stop. */
function isFilled(world: World): boolean {
  const { statuses } = world;
  const isWhole = statuses.every(({ isReady, slotsWarming }) => isReady && slotsWarming === 0);
  return isWhole && statuses[0]!.members.every(({ liveness, isSettled }) => liveness === "dead" || isSettled);
}

/** Stops the instance in a random way: gracefully, by a kill, or by a power failure. */
function end(world: World, id: string, chance: Prng): void {
  const kind = chance.pick(["stop", "stop", "kill", "powerOff"]);
  if (kind === "stop") world.stop(id);
  else world.crash(id, kind === "powerOff");
}

/** Briefly isolates a random node while the new node copies its slots. */
function disturb(world: World, chance: Prng): void {
  const [one, ...others] = chance.shuffled(world.running.map(({ id }) => id as string));
  world.queue.after(chance.below(3_000), () => {
    const heal = world.cut([one!], others);
    world.queue.after(chance.below(2_000), heal);
  });
}

/** @throws {Violation} when a key that was written once at the start of the run is missing */
function checkLoaded(world: World): void {
  const missing = readLoadedKeys(world, world.startClient("last"), { count: KEYS, read: "quorum" });
  if (missing[0] === undefined) return;
  const text = `${missing.length} of ${KEYS} keys: ${describeRecorded(missing[0])}`;
  throw new Violation("no acknowledged write lost", text);
}
