// Clients crash during direct writes: only some replicas receive the write, and no client retries it.

import { finish } from "../checkers/judge.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { createDirectClient } from "../world/subjects.ts";

export const deaths: Scenario = {
  name: "deaths",
  title:
    "Clients die when they have told some replicas of a write and others not: all get it or none, and no acknowledged write is lost.",
  run(make) {
    const world = make({ createClient: createDirectClient });
    world.bootCluster(4);
    world.startClient("c1");
    world.startClient("c2");
    // The workload has no reads, because read repair would hide differences between replicas.
    world.startWorkload({ name: "w", callers: 4, keys: 300, weights: { set: 1 }, deaths: 0.05 });
    world.run(5_000);
    finish(world);
  },
};
