// What the key's first replica is relied on for: it orders `async` writes, and answers default reads.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Ring } from "../../../src/core/ring/ring.ts";
import { checkChanges } from "../checkers/changes.ts";
import { checkCounter } from "../checkers/counters.ts";
import { finish, restoreService } from "../checkers/judge.ts";
import { UNDECIDED } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";

export const asyncOrder: Scenario = {
  name: "async-order",
  title: "Async writes arrive through any node while nodes join and leave: they are linearizable.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const replicas = chance.pick([1, 2, 2, 3, 3, 4, 5])!;
    // No delay is long enough for a failover, which may lose or repeat writes.
    const network = { delayMs: chance.pick([0.5, 2])!, tailMsMax: 10 };
    const world = make({ isFull: false, network, node: { replicas, defaultWrite: "async" } });
    const count = 3 + chance.below(3);
    world.bootCluster(count);
    const ids = Array.from({ length: count + 2 }, (_, index) => `n${index + 1}`);
    // Like Redis clients, these two send all their calls to one node.
    for (const [index, client] of ["c1", "c2"].entries()) world.cut([client], ids.toSpliced(index, 1));
    for (const name of ["c1", "c2", "c3", "c4"]) world.startClient(name);
    world.run(1_000);
    const weights = { change: 2, increment: 1 };
    world.startWorkload({ callers: 8, keys: 6, pauseMs: 20, write: "async", read: "one", weights });

    // In every other run a node stalls as the ring changes. Only the keys that it owns may then fail over.
    const bystander = chance.below(2) === 0 && replicas > 1 ? world.node("n3") : undefined;
    const rings = new Set<Ring | undefined>();
    const awaitRingChange = () => {
      const view = world.node("n1").view!;
      const before = view.ring;
      for (let ms = 0; view.ring?.id === before?.id && ms < 60_000; ms++) world.run(1);
      rings.add(before).add(view.ring);
      if (bystander !== undefined) world.pause(bystander.id, 100 + chance.below(1_200));
    };

    for (const id of ids.slice(count)) {
      world.run(chance.below(1_500));
      world.startNode(id);
      awaitRingChange();
      world.awaitSettled(`${id} to join`, 60_000);
      world.run(chance.below(1_500));
      const leaver = chance.pick(world.running.slice(2).filter((node) => node !== bystander))!;
      leaver.leave();
      awaitRingChange();
      world.await(`${leaver.id} to leave`, () => leaver.hasLeft, 60_000);
    }
    world.run(2_000);

    restoreService(world);
    for (const [key, operations] of world.history.byKey()) {
      if ([...rings].some((ring) => ring?.ownerOf(slotOfKey(key)) === bystander?.id)) continue;
      if (key.includes("-n")) checkCounter(key, operations, true);
      else if (checkChanges(key, operations)) world.count(UNDECIDED);
    }
  },
};

export const readTakeover: Scenario = {
  name: "read-takeover",
  title:
    "A node dies with writes that another has missed, and restarts: no default read after its death is stale.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make();
    world.bootCluster(3 + chance.below(2));
    for (const name of ["c1", "c2"]) world.startClient(name);
    const [victim, lagging] = chance.shuffled([...world.nodes.keys()]) as [string, string];
    world.startWorkload({ keys: 30, pauseMs: 10, weights: { set: 3, delete: 1 } });
    world.run(500);
    const heal = world.cut([victim, "c1", "c2"], [lagging]);
    world.run(1_500);
    world.drainWorkloads();

    world.crash(victim, chance.chance(0.2));
    heal();
    const weights = { get: 20, set: 1, delete: 1 };
    world.startWorkload({ firstCaller: 6, keys: 30, pauseMs: 40, read: "one", bulkReads: 0.3, weights });
    world.run(1_000 + chance.below(7_000));
    world.restart(victim);
    world.run(3_000);

    finish(world, { isReadOneCurrent: true });
  },
};
