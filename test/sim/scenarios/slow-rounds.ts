// Replication stalls briefly, again and again, while clients still reach the first replica. Writes pass their
// deadlines in their key's queue, and meet their own retries and their callers' later calls.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { Removers } from "../callers/removers.ts";
import { finish } from "../checkers/judge.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";
import { checkRemovals, UNDISTURBED } from "./invalidation.ts";

const STALLS = 10;

export const slowRounds: Scenario = {
  name: "slow-rounds",
  title: "Writes of popular keys wait for a slow round beyond their deadlines: all calls stay linearizable.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ node: { replicas: chance.pick([2, 3, 3])! } });
    world.bootCluster(3 + chance.below(2));
    for (const name of ["c1", "c2", "c3"]) world.startClient(name);
    const weights = { get: 2, set: 2, delete: 1, increment: 2, change: 2 };
    world.startWorkload({
      callers: 12,
      keys: 1,
      pauseMs: 50,
      timeoutMs: chance.pick([150, 300, 1_000])!,
      weights,
    });
    chance.pick([() => world.startLoaders(), () => world.startTransfers(), () => world.startLockers()])!();
    stallRounds(world, chance);
    finish(world);
  },
};

export const slowRemovals: Scenario = {
  name: "slow-removals",
  title: "The same beside invalidations and clears: each is a delete of its keys.",
  run(make, seed) {
    const world = make(UNDISTURBED);
    world.bootCluster(3);
    const callers = new Removers(world, "quorum");
    stallRounds(world, prngFor(seed, "scenario"));
    checkRemovals(world, callers, 3_000);
  },
};

/** Stalls the peers of one node at a time, or only their replies. One stall ends in a restart or a join. */
function stallRounds(world: World, chance: Prng): void {
  const ids = world.running.map(({ id }) => id);
  const eventful = chance.below(STALLS);
  for (let stall = 0; stall < STALLS; stall++) {
    world.run(200 + chance.below(400));
    const [first, ...peers] = chance.shuffled(ids);
    const ms = 130 + chance.below(350);
    if (chance.chance(0.5)) world.cut(peers, [first!], true);
    else for (const id of peers) world.pause(id, ms);
    world.run(ms + chance.below(3));
    world.healAll();
    if (stall === eventful) restartOrJoin(world, chance.pick(ids)!, chance);
  }
}

function restartOrJoin(world: World, id: string, chance: Prng): void {
  if (chance.chance(0.3)) {
    world.startNode(`n${world.nodes.size + 1}`);
    return;
  }
  world.crash(id);
  world.run(chance.below(300));
  world.restart(id);
}
