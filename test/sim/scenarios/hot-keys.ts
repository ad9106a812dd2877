// Many callers write a few keys while nodes restart one after another. Retries of these writes arrive at all
// replicas at once, which is where Paxos proposers duel and a key's queue can stall.

import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const CALLERS = 18;

export const hotKeys: Scenario = {
  name: "hot-keys",
  title:
    "Callers share a few keys while nodes are killed or stopped and started again: no key stalls for the default timeout.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ network: { delayMs: chance.pick([1, 3])!, tailMsMax: 40 } });
    world.bootCluster(5);
    for (const name of ["c1", "c2", "c3"]) world.startClient(name);
    const weights = { get: 1, set: 3, delete: 1, increment: 1 };
    world.startWorkload({ callers: CALLERS, keys: 3, pauseMs: 8, timeoutMs: 1000, weights });
    for (const id of chance.shuffled(["n1", "n2", "n3", "n4", "n5"]).slice(0, 2)) {
      world.run(200 + chance.below(300));
      if (chance.chance(0.5)) world.stop(id);
      else world.crash(id);
      world.run(700);
      world.restart(id);
      const isRefilled = () =>
        world.statuses.every(({ isReady, slotsWarming }) => isReady && slotsWarming === 0);
      world.await(`${id} to be refilled`, isRefilled, 30_000);
    }
    finish(world);
    checkNoStall(world);
  },
};

/**
 * Checks that no key's writes stall. One write may time out if only a crashed replica knew its outcome, but
 * other writes to that key must succeed meanwhile.
 */
function checkNoStall(world: World): void {
  for (const operations of world.history.byKey().values()) {
    const writes = operations.filter(({ operation }) => operation.f !== "get");
    for (const failed of writes.filter(({ type }) => type !== "ok")) {
      const later = writes.filter(({ callMs }) => callMs > failed.callMs && callMs < failed.returnMs);
      if (later.filter(({ type }) => type !== "ok").length < CALLERS / 2) continue;
      throw new Violation("no key stalls", describeRecorded(failed), world.queue.count);
    }
  }
}
