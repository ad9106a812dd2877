// Clients read from the nearest replica, which may lack writes that are already acknowledged.

import type { Recorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { withoutEvictedMisses } from "../checkers/misses.ts";
import { checkNoStaleReads } from "../checkers/registers.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const CLIENTS = ["c1", "c2", "c3"];

export const nearest: Scenario = {
  name: "nearest",
  title:
    "Clients read from the nearest replica while one node after another is killed, stopped or paused: each client sees its own writes.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ network: { tailChance: 0.3, tailMsMax: 15 } });
    const size = chance.pick([3, 5])!;
    world.bootCluster(size);
    for (const name of CLIENTS) world.startClient(name);
    const reads = { read: "one", readFrom: "nearest" } as const;
    // The first group reads keys just after writing them, the second mostly more than a second later.
    world.startWorkload({ ...reads, name: "w", keys: 2, pauseMs: 10 });
    world.startWorkload({ ...reads, name: "v", keys: 12, weights: { get: 20, set: 2, delete: 1 } });
    for (let round = 0; round < 3; round++) {
      world.run(500 + chance.below(1_500));
      const id = `n${1 + chance.below(size)}`;
      const awayMs = chance.pick([400, 2_000, 5_000])!;
      const fault = chance.pick(["pause", "crash", "stop"] as const)!;
      if (fault === "pause") world.pause(id, awayMs);
      else if (fault === "stop") world.stop(id);
      else world.crash(id, chance.chance(0.3));
      world.run(awayMs);
      if (fault !== "pause") world.restart(id);
      world.awaitSettled(`${id} to be back`, 30_000);
    }
    finish(world);
    for (const client of CLIENTS) checkReadsOwnWrites(world, client);
  },
};

function checkReadsOwnWrites(world: World, client: string): void {
  const isOwn = ({ host }: Recorded) => host === client;
  const registers = [...world.history.byKey()]
    .filter(([key]) => /^[vw]-r/.test(key))
    .map(([key, operations]) => [key, withoutEvictedMisses(world, operations, () => false)] as const);
  checkNoStaleReads("a client reads its own writes", new Map(registers), {
    isWriteBinding: isOwn,
    isReadBound: isOwn,
  });
}
