// Suspended machines: laptops that sleep, and virtual machines that are paused, saved or migrated. Their
// clocks may stop too.

import type { Scenario } from "../runner/run-seed.ts";
import { drawSleepPlan, runPlan } from "../runner/swarm-plan.ts";
import type { Sleep } from "../world/clock.ts";
import { evictPair } from "./partitions.ts";

/** The longest time that a resumed machine needs to get its network back. */
const NETWORK_MS_MAX = 5_000;

export const asleep: Scenario = {
  name: "asleep",
  title:
    "Two of six or seven, the majority of some slot's replicas, sleep with a reader until they are evicted, and wake up without a network: they answer no quorum read with what has been overwritten since.",
  run(make, seed) {
    evictPair(make, seed, ({ world, hosts, chance, startReading }) => {
      const wake = world.sleep(hosts, chance.pick<Sleep>(["suspended", "paused"])!);
      return () => {
        wake();
        startReading();
        world.run(chance.below(NETWORK_MS_MAX));
      };
    });
  },
};

export const sleep: Scenario = {
  name: "sleep",
  title:
    "A swarm in which machines fall asleep, with the nodes and clients on them: every promise holds, whichever of their clocks stood still.",
  run(make, seed) {
    runPlan(make, drawSleepPlan(seed));
  },
};
