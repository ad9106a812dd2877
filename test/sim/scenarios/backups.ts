// Copies of a cluster's nodes start on other hosts while it runs.

import { callAll, loadKeys, readLoadedKeys } from "../callers/load.ts";
import { describeRecorded } from "../checkers/history.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { Operation } from "../world/client-adapter.ts";
import { prngFor } from "../world/randomness.ts";
import { UNDISTURBED } from "./invalidation.ts";

const KEYS = 30;
const DELETES = Array.from(
  { length: KEYS },
  (_, index): Operation => ({ f: "delete", key: `keep-r${index}`, write: "quorum" }),
);

export const backupDrill: Scenario = {
  name: "backup-drill",
  title:
    "Nodes start elsewhere from copies of a running cluster's snapshots: they serve the backup's entries, and their deletes do not reach the original.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ ...UNDISTURBED, snapshotEveryMs: 1_000 });
    world.bootCluster(3);
    const live = world.startClient("c1");
    loadKeys(world, live, KEYS, "all");
    world.run(3_000);
    const originals = chance.shuffled(["n1", "n2", "n3"]).slice(0, 1 + chance.below(3));
    const seeds = originals.map((id) => `copy-${id}:7400`);
    if (chance.chance(0.5)) world.crash(originals[0]!);
    const copies = originals.map((id) => {
      world.drillHosts.add(`copy-${id}`);
      world.copyDisk(id, `copy-${id}`);
      return world.startNode(
        `copy-${id}`,
        seeds.length === 1 ? { isFounder: true } : { isFounder: false, seeds },
      );
    });
    world.await("the copies to be ready", () => copies.every((node) => node.status?.isReady), 40_000);

    const drill = world.startClient("c2", seeds);
    const [unrestored] = readLoadedKeys(world, drill, { count: KEYS, read: "quorum" });
    callAll(world, drill, DELETES);
    world.run(5_000);
    const lost = unrestored ?? readLoadedKeys(world, live, { count: KEYS, read: "quorum" })[0];
    if (lost !== undefined) throw new Violation("no acknowledged write lost", describeRecorded(lost));
  },
};

export const allDisplaced: Scenario = {
  name: "all-displaced",
  title:
    "Later processes take the names of all members, delete keys and end: the first processes stand by meanwhile, and then serve again, without the deleted keys.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make(UNDISTURBED);
    const ids = ["n1", "n2", "n3"];
    const seeds = ids.map((id) => `${id}:7400`);
    const originals = ids.map((id) => world.startNode(id, seed % 2 === 0 ? { isFounder: false, seeds } : {}));
    world.awaitSettled("the cluster to form", 30_000);
    loadKeys(world, world.startClient("c1"), KEYS, "all");
    const twins = chance.shuffled(ids).map((id) => {
      const twin = world.startTwin(id);
      world.await(`the twin of ${id} to be ready`, () => twin.status?.isReady === true, 30_000);
      return twin;
    });
    const deleter = world.startClient(
      "c2",
      twins.map(({ address }) => address),
    );
    world.run(chance.pick([2_000, 40_000])!);
    const failed = callAll(world, deleter, DELETES).find(({ type }) => type !== "ok");
    if (failed !== undefined) throw new Violation("availability", describeRecorded(failed));
    if (originals.some(({ status }) => status?.isReady))
      throw new Violation("one process per name", world.describe());

    for (const twin of twins) twin.crash(false);
    for (const original of originals) {
      world.nodes.delete(`${original.id}-old`);
      world.nodes.set(original.id, original);
    }
    world.awaitSettled("the first processes to be back", 60_000);

    const reads = readLoadedKeys(world, world.startClient("c3"), { count: KEYS, read: "quorum" });
    const misses = reads.filter(({ type }) => type === "ok").length;
    if (misses < KEYS)
      throw new Violation("no acknowledged write lost", `${misses} of ${KEYS} keys are deleted`);
  },
};

export const leftover: Scenario = {
  name: "leftover",
  title: "A displaced process is still running when all members restart: all entries are restored.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const node = { replicas: chance.pick([1, 3, 3])! };
    const world = make({ ...UNDISTURBED, isFull: false, snapshotEveryMs: 5_000, node });
    const ids = ["n1", "n2", "n3"];
    const seeds = ids.map((id) => `${id}:7400`);
    const start = (id: string) => world.startNode(id, { isFounder: false, seeds });
    const shutDown = (some: readonly string[]): void => {
      for (const id of some) world.node(id).shutDown(20_000);
      world.await("the nodes to end", () => some.every((id) => !world.node(id).isRunning), 21_000);
    };
    for (const id of ids) start(id);
    world.awaitSettled("the cluster to form", 30_000);
    if (chance.chance(0.7)) {
      shutDown(ids);
      for (const id of ids) start(id);
      world.awaitSettled("the nodes to restart from snapshots", 60_000);
    }
    const twin = world.startTwin(chance.pick(["n1", "n1", "n2"])!);
    world.await("the twin to be ready", () => twin.status?.isReady === true, 30_000);
    const addresses = ids.map((id) => world.node(id).address);
    loadKeys(world, world.startClient("c1", addresses), KEYS, "all");
    world.run(3_000);

    shutDown(ids);
    world.run(chance.pick([0, 1_000, 8_000, 40_000])!);
    for (const id of chance.shuffled(ids)) {
      start(id);
      world.run(chance.pick([0, 0, 20, 1_000, 4_000])!);
    }
    world.await("the members to be ready", () => ids.every((id) => world.node(id).status?.isReady), 90_000);

    const [lost] = readLoadedKeys(world, world.startClient("c2", addresses), { count: KEYS, read: "quorum" });
    if (lost !== undefined) throw new Violation("no acknowledged write lost", describeRecorded(lost));
  },
};
