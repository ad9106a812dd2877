// Two overlapping faults on replicas that drop tombstones or evict values: the hardest cases for telling a
// missed write from a purged one.

import { callAll } from "../callers/load.ts";
import { finish } from "../checkers/judge.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { Operation } from "../world/client-adapter.ts";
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

const SET = { f: "set", write: "quorum", ttlMs: 0, condition: "none" } as const;
/** Even keys are not pinned (`isPinnedWhenFull`). */
const KEYS = Array.from({ length: 20 }, (_, index) => `old-r${2 * index}`);

export const evictedOverwrite: Scenario = {
  name: "evicted-overwrite",
  title:
    "A replica misses writes, the two others evict them, and one of those crashes: the values that the writes replaced do not come back.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ isFull: true });
    world.bootCluster(NODES.length);
    const client = world.startClient("c1");
    world.startWorkload({ name: "w", callers: 1, keys: 4, pauseMs: 400 });
    const callEach = (operationOf: (key: string) => Operation) =>
      callAll(world, client, KEYS.map(operationOf));
    for (let round = 0; round < 2; round++) {
      const [late, dead] = chance.shuffled(NODES);
      callEach((key) => ({ ...SET, key, value: `before:${round}` }));
      const heal = world.cut([late!], [...NODES.filter((id) => id !== late), ...world.clients.keys()]);
      world.run(chance.below(4_000));
      callEach((key) => ({ ...SET, key, value: `after:${round}` }));
      world.run(8_000);
      world.crash(dead!);
      heal();
      for (let count = 0; count < 10; count++) {
        world.run(chance.below(600));
        callEach((key) => ({ f: "get", key, read: "quorum" }));
      }
      world.restart(dead!);
      world.awaitSettled("everybody to be back", 60_000);
    }
    finish(world);
  },
};
