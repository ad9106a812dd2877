// A node loses all its connections and gets them back one by one, as TCP's timers make it. Clients always
// reach a quorum of every key, so default reads must see every acknowledged write.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { finish } from "../checkers/judge.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const CLIENTS = ["c1", "c2"];
const ROUNDS = 3;

/** Injects a fault and ends it. `ids` are the nodes in random order. */
type Fault = (world: World, ids: readonly string[], chance: Prng) => void;

export const RECONNECT_SCENARIOS: readonly Scenario[] = [
  reconnecting("reset", "All connections of a node are reset", (world, [id]) => {
    world.connections.reset(world.node(id!));
  }),
  reconnecting(
    "cut",
    "A node is cut off, and its links heal one by one",
    (world, [id, ...others], chance) => {
      const heals = [...others, ...CLIENTS].map((other) => world.cut([id!], [other]));
      world.run(1_000 + chance.below(chance.pick([1_500, 7_000])!));
      for (const heal of heals) world.queue.after(chance.below(1_000), heal);
      world.run(1_000);
    },
  ),
];

function reconnecting(name: string, title: string, fault: Fault): Scenario {
  return {
    name: `reconnect-${name}`,
    title: `${title}: no default read is stale.`,
    run(make, seed) {
      const chance = prngFor(seed, "scenario");
      const world = make();
      world.bootCluster(3 + chance.below(3));
      for (const client of CLIENTS) world.startClient(client);
      world.startWorkload({ keys: 20, pauseMs: 20, read: "one", weights: { get: 10, set: 5, delete: 1 } });
      for (let round = 0; round < ROUNDS; round++) {
        world.run(1_000 + chance.below(500));
        fault(world, chance.shuffled([...world.nodes.keys()]), chance);
        world.run(1_000);
        world.awaitSettled("the cluster to recover", 60_000);
      }
      finish(world, { isReadOneCurrent: true });
    },
  };
}
