// Tests token buckets under random faults.

import { RateLimitCallers } from "../callers/rate-limit-callers.ts";
import { finish } from "../checkers/judge.ts";
import { scheduleFaults } from "../runner/faults.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { drawDensePlan } from "../runner/swarm-plan.ts";

export const rateLimits: Scenario = {
  name: "rate-limits",
  title: "A swarm of rate limits: each call takes its tokens once, and a bucket refills at its rate.",
  run(make, seed) {
    const { nodes, network, replication, faults, durationMs } = drawDensePlan(seed);
    const world = make({
      hasNearReaders: false,
      network: { ...network, lossChance: 0 },
      node: { replication },
    });
    world.bootCluster(nodes);
    world.startClient("c1");
    // The workload also starts the writes that keep the stores full.
    world.startWorkload({ callers: 1, keys: 2, pauseMs: 400 });
    const callers = new RateLimitCallers(world);
    world.network.profile = { ...world.network.profile, ...network };
    const end = scheduleFaults(world, faults);
    world.run(durationMs);
    end();
    callers.stop();
    world.drainWorkloads();
    // Long enough for the last calls to settle, and for every fault to end.
    world.run(9_000);
    callers.check();
    finish(world);
  },
};
