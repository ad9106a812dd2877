// Nodes return with snapshots that are behind, and compare their slots entry by entry.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { unpackEntries } from "../../../src/core/store/packed-records.ts";
import { Invalidators } from "../callers/invalidators.ts";
import { callAll } from "../callers/load.ts";
import { findDivergence } from "../checkers/convergence.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { Operation } from "../world/client-adapter.ts";
import { prngFor } from "../world/randomness.ts";

/** One slot needs several pulls, and the others share one. */
const TAGS = ["large", "large", "large", "small", "other"];
/** Pinned keys that are written once. They are the majority of each slot. */
const UNCHANGED = Array.from({ length: 60 }, (_, index) => `keep-{${TAGS[index % TAGS.length]}}-r${index}`);
const CHANGED = Array.from(
  { length: 20 },
  (_, index) => `{${TAGS[index % TAGS.length]}}-${index < 14 ? "r" : "t"}${index}`,
);

export const oldSnapshots: Scenario = {
  name: "old-snapshots",
  title:
    "A node restarts from a snapshot that lacks writes, deletes, evictions, expiries and invalidations: it copies only what has changed, and keeps nothing stale.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const tombstones = chance.chance(0.5) && { tombstoneShare: 0 };
    const world = make({ snapshotEveryMs: 1_500, hasNearReaders: false, ...tombstones });
    world.bootCluster(chance.pick([3, 3, 4, 5])!);
    const client = world.startClient("c1");
    callAll(
      world,
      client,
      [...UNCHANGED, ...CHANGED].map((key) => setOf(key, chance)),
    );
    const invalidators = new Invalidators(world);
    invalidators.fill(30);
    invalidators.start();
    world.startWorkload({
      name: "{large}w",
      callers: 2,
      keys: 3,
      weights: { get: 3, set: 3, delete: 1, ttl: 1 },
    });
    const change = (): void => {
      const keys = CHANGED.filter(() => chance.chance(0.3));
      const changeOf = (key: string): Operation =>
        chance.chance(0.4) ? { f: "delete", key, write: "quorum" } : setOf(key, chance);
      callAll(world, client, keys.map(changeOf));
    };
    let resent = 0;
    world.onSent = (message) => {
      if (message.kind === "pulledSlots")
        resent += unpackEntries(message.records).filter(({ key }) => UNCHANGED.includes(key)).length;
    };
    for (let round = 0; round < 3; round++) {
      world.run(2_500);
      const node = chance.pick(world.running)!;
      const old = node.backup().slice(-1);
      change();
      world.run(chance.pick([100, 3_000])!);
      if (chance.chance(0.5)) world.stop(node.id);
      else world.crash(node.id, chance.chance(0.3));
      world.await(`${node.id} to end`, () => !node.isRunning, 30_000);
      if (chance.chance(0.7)) node.disk.splice(0, node.disk.length, ...old);
      change();
      // A ring of three removes a stopped node after five seconds, which then returns by a pre-copy.
      world.run(chance.pick([20, 1_000, 8_000])!);
      resent = 0;
      world.restart(node.id);
      world.awaitSettled(`${node.id} to be back`, 60_000);
      if (!world.runUntil(() => findDivergence(world, CHANGED).length === 0, 5_000))
        throw new Violation("convergence", findDivergence(world, CHANGED).join("\n"));
      // The load that fills the stores can more than double a slot, which is then sent whole.
      if (resent > 0 && !world.isFull)
        throw new Violation("only changes are copied", `${resent} unchanged entries were sent`);
    }
    invalidators.stop();
    invalidators.drain();
    finish(world);
    invalidators.checkAll();
  },
};

/** Checks as soon as the node may answer reads. Anti-entropy would remove the values a moment later. */
export const droppedTombstones: Scenario = {
  name: "dropped-tombstones",
  title:
    "A node restarts from a snapshot with deleted values, whose tombstones the others have dropped: it keeps none.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ snapshotEveryMs: 500, tombstoneShare: 0 });
    world.bootCluster(3);
    const client = world.startClient("c1");
    callAll(
      world,
      client,
      CHANGED.map((key) => setOf(key, chance)),
    );
    world.run(1_500);
    const node = chance.pick(world.running)!;
    const old = node.backup().slice(-1);
    callAll(
      world,
      client,
      CHANGED.map((key) => ({ f: "delete", key, write: "quorum" })),
    );
    world.run(1_000);
    world.crash(node.id);
    node.disk.splice(0, node.disk.length, ...old);
    world.restart(node.id);
    world.await(`${node.id} to be in sync`, () => node.status?.isReady === true, 60_000);
    const diverged = findDivergence(world, CHANGED);
    if (diverged.length > 0) throw new Violation("convergence", diverged.join("\n"));
    finish(world);
  },
};

export const endlessLoad: Scenario = {
  name: "endless-load",
  title:
    "A node says for ever that it is loading its snapshot: it keeps its place for ten minutes, and no longer.",
  run(make, seed) {
    const world = make({ isFull: false, node: { membership: { deadGraceMs: 10_000 } } });
    world.bootCluster(4);
    const member = prngFor(seed, "scenario").pick(world.running)!.id;
    if (seed % 2 === 0) world.stop(member);
    else world.crash(member);
    let seconds = 0;
    for (; !world.eventCounts.has("evicting") && seconds < 700; seconds += 5) {
      world.run(5_000);
      for (const node of world.running) node.ask({ kind: "keepPlace", id: 1, member }, () => {});
    }
    if (seconds < 600 || seconds > 630)
      throw new Violation("liveness", `${member} kept its place for ${seconds} s`);
  },
};

function setOf(key: string, chance: Prng): Operation {
  const ttlMs = key.includes("}-t") ? 2_000 + chance.below(8_000) : 0;
  return { f: "set", key, value: `${key}:${chance.uint32()}`, write: "quorum", ttlMs, condition: "none" };
}
