// Clock skew: one node's wall clock is wrong by an hour.

import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";

const HOUR_MS = 3_600_000;

export const clockOffset: Scenario = {
  name: "clock",
  title: "One node's wall clock jumps by an hour under load: it says so, and the cluster goes on unharmed.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make();
    world.bootCluster(5);
    world.startClient("c1");
    world.startWorkload({ name: "w", weights: { get: 5, set: 4, delete: 1, ownIncrement: 1, ttl: 2 } });
    world.run(2000);
    const victim = chance.pick(["n1", "n2", "n3", "n4", "n5"])!;
    world.node(victim).loop.clock.jump(chance.pick([HOUR_MS, -HOUR_MS, 5000, -5000])!);
    world.run(10_000);
    if ((world.eventCounts.get("clockOff") ?? 0) === 0) {
      throw new Violation("a wrong clock is noticed", `${victim} said nothing`);
    }
    const lateMs = world.nowMs;
    world.run(10_000);
    const failed = world.history.operations.filter(
      ({ callMs, type }) => callMs > lateMs && type !== "ok" && type !== "open",
    );
    if (failed.length > 0) {
      throw new Violation(
        "availability",
        `${failed.length} calls failed once the clock was known to be off: ${failed[0]!.code}`,
      );
    }
    world.node(victim).loop.clock.correct();
    finish(world);
  },
};

export const clockOfPair: Scenario = {
  name: "clock-of-two",
  title:
    "In a ring of two one wall clock leaps by an hour amid transactions: its node keeps the time that the other one shows.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make();
    world.bootCluster(2);
    world.startClient("c1");
    world.startWorkload({ name: "w", weights: { get: 5, set: 4, delete: 1, ownIncrement: 1, ttl: 2 } });
    world.startTransfers();
    world.run(2000);
    const victim = chance.pick(["n1", "n2"])!;
    if (seed % 2 === 1) {
      // The other node then shows neither the time from before the leap nor that after it.
      const wake = world.sleep([victim], "paused");
      world.run(1200);
      wake();
    }
    world.node(victim).loop.clock.jump(HOUR_MS);
    world.run(5000);
    if ((world.eventCounts.get("clockOff") ?? 0) === 0)
      throw new Violation("a wrong clock is noticed", `${victim} said nothing`);
    world.node(victim).loop.clock.correct();
    world.run(3000);
    finish(world);
  },
};
