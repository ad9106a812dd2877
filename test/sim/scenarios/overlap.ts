// Two overlapping faults on replicas that keep no tombstones: the hardest case for telling a missed write
// from a purged delete.

import { finish } from "../checkers/judge.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";

const NODES = ["n1", "n2", "n3"];

export const overlap: Scenario = {
  name: "overlap",
  title:
    "A replica misses writes while the slot's floor rises, and another one loses its memory before the repair: the third one's copies survive, and nothing deleted comes back.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ tombstoneShare: 0 });
    world.bootCluster(NODES.length);
    world.startClient("c1");
    world.startClient("c2");
    // The hash tag puts all keys in one slot. Each key is rarely written, so a lost write is not overwritten.
    world.startWorkload({
      name: "{lock:x0}w",
      callers: 4,
      keys: 40,
      pauseMs: 40,
      weights: { get: 6, set: 2, delete: 1 },
    });
    world.startLockers();
    for (let round = 0; round < 5; round++) {
      const [late, dead, other] = chance.shuffled(NODES);
      world.run(chance.below(1_500));
      const heal = world.cut([late!], [dead!, other!]);
      world.run(100 + chance.below(2_000));
      world.crash(dead!, chance.chance(0.3));
      heal();
      world.run(chance.pick([1, 300, 3_000])!);
      world.restart(dead!);
      world.awaitSettled("everybody to be back", 60_000);
    }
    finish(world);
  },
};
