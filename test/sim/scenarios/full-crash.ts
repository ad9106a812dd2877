// All nodes end, at least one by a crash, and restart from snapshots and journals that differ.

import { callAll, loadKeys, readLoadedKeys } from "../callers/load.ts";
import { describeRecorded } from "../checkers/history.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { Operation } from "../world/client-adapter.ts";
import { prngFor } from "../world/randomness.ts";
import { UNDISTURBED } from "./invalidation.ts";

const UNCHANGED = 40;
const CHANGED = Array.from({ length: 40 }, (_, index) => `changed-r${index}`);

/** What becomes of the other nodes, after the first has crashed. */
const ENDINGS = ["crash", "crash, two disks lost", "crash, two late", "stop", "clear and crash"] as const;

export const fullCrash: Scenario = {
  name: "full-crash",
  title:
    "One node crashes, keys change, and the others end too: no old value returns, and unchanged entries do unless two copies are missing.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const ending = ENDINGS[(seed - 1) % ENDINGS.length]!;
    const world = make({ ...UNDISTURBED, snapshotEveryMs: 2_000 });
    world.bootCluster(ending === "crash, two late" ? 5 : chance.pick([3, 3, 5])!);
    const others: string[] = chance.shuffled(world.running.map(({ id }) => id));
    const first = others.pop()!;
    const seeds = world.running.map(({ address }) => address);
    const client = world.startClient("c1");
    const latest = new Map<string, string | undefined>();
    const call = (operations: readonly Operation[]): void => {
      const failed = callAll(world, client, operations).find(({ type }) => type !== "ok");
      if (failed !== undefined) throw new Violation("availability", describeRecorded(failed));
      for (const each of operations) latest.set(each.key, each.f === "set" ? each.value : undefined);
    };
    const changeOf = (key: string): Operation =>
      chance.chance(0.3)
        ? { f: "delete", key, write: "quorum" }
        : { f: "set", key, value: `${key}:${chance.uint32()}`, write: "quorum", ttlMs: 0, condition: "none" };
    loadKeys(world, client, UNCHANGED, "all");
    // Each node's last snapshot falls into another round.
    for (let round = 0; round < 12; round++) {
      call(CHANGED.filter(() => chance.chance(0.3)).map(changeOf));
      world.run(400);
    }
    world.crash(first);
    world.run(100);
    call(CHANGED.filter(() => chance.chance(0.5)).map(changeOf));
    if (ending === "clear and crash") {
      call([{ f: "clear", key: "", write: "quorum" }]);
      latest.clear();
    }
    for (const id of others) ending === "stop" ? world.stop(id) : world.crash(id, chance.chance(0.5));
    world.run(1_000);

    const missing = ending.startsWith("crash, two") ? others.slice(0, 2) : [];
    const late = ending === "crash, two late" ? missing : [];
    if (late.length === 0) for (const id of missing) world.node(id).disk.length = 0;
    const start = (ids: readonly string[]): void => {
      for (const id of chance.shuffled(ids)) {
        world.startNode(id, { isFounder: false, seeds });
        world.run(chance.pick([0, 20, 1_000])!);
      }
      world.awaitSettled("the nodes to be back", 90_000);
      const reader = world.startClient(`c${world.clients.size + 1}`, seeds);
      const reads = CHANGED.map(
        (key): Operation => ({ f: "get", key, read: chance.pick(["one", "quorum"] as const)! }),
      );
      for (const read of callAll(world, reader, reads)) {
        if (read.type === "ok" && read.value === latest.get(read.operation.key)) continue;
        if (read.value !== undefined) throw new Violation("no old value is read", describeRecorded(read));
        // Nodes that stop cleanly have every value, whatever a crashed node's journal says.
        if (read.type !== "ok" || ending === "stop")
          throw new Violation("no acknowledged write lost", describeRecorded(read));
      }
      const lost = readLoadedKeys(world, reader, { count: UNCHANGED, read: "quorum" });
      if (ending === "clear and crash" && lost.length < UNCHANGED)
        throw new Violation("no old value is read", `${UNCHANGED - lost.length} cleared keys have returned`);
      if (ending !== "clear and crash" && missing.length === 0 && lost[0] !== undefined)
        throw new Violation("no acknowledged write lost", describeRecorded(lost[0]));
    };
    start([first, ...others].filter((id) => !late.includes(id)));
    if (late.length > 0) start(late);
  },
};
