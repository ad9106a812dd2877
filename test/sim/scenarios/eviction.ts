// A full cache without faults, which runs until the stores' contents have been evicted many times over.

import { finish } from "../checkers/judge.ts";
import type { Scenario } from "../runner/run-seed.ts";

export const eviction: Scenario = {
  name: "eviction",
  title: "Three full nodes, at times of unequal memory, evict for a minute: no key that is in use goes.",
  run(make) {
    const world = make({ isFull: true });
    world.bootCluster(3);
    world.startClient("c1");
    world.startWorkload({ name: "w", callers: 2, keys: 8, pauseMs: 200 });
    world.run(55_000);
    finish(world, { isReadOneCurrent: true });
  },
};
