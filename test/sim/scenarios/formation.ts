// Cluster bootstrap: identically configured nodes form one cluster under faults, and again after all of them
// have crashed.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { finish } from "../checkers/judge.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const NAME = "cache:7400";
/** How old an answer of the name server may be. */
const NAME_LAG_MS_MAX = 3_000;

export const formation: Scenario = {
  name: "formation",
  title:
    "Nodes that are all told to join each other, by addresses or by one name, start in any order while some die or are cut off, and once more after all died: never two clusters, and one in the end.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const recover = seed % 2 === 0 ? "replaced" : "never";
    const world = make({ node: { recover }, network: { delayMs: chance.pick([0.3, 3, 50])! } });
    const ids = ["a", "b", "c", "d", "e"].slice(0, 2 + chance.below(4));
    const plan = { ids, seeds: seedsOf(world, ids, chance), renames: chance.chance(0.3) };
    for (let round = 0; round < 3; round++) {
      // In the first round no node runs yet. In later rounds one may have survived, with the old ring.
      const missing = ids.filter((id) => !isUp(world, id));
      for (const id of chance.shuffled(missing)) {
        world.queue.after(chance.below(chance.pick([50, 2_000, 20_000])!), () =>
          start(world, plan, id, chance),
        );
      }
      const heals = Array.from({ length: chance.below(6) }, () => disturb(world, plan, chance));
      world.run(20_000);
      for (const heal of heals) heal();
      for (const id of ids) if (!isUp(world, id)) start(world, plan, id, chance);
      world.awaitSettled("one cluster of all", 120_000);
      if (round === 2) break;
      const spared = chance.chance(0.4) ? chance.pick(ids) : undefined;
      for (const node of world.running)
        if (nameOf(node.address) !== spared) world.crash(node.id, chance.chance(0.5));
      world.run(chance.below(3_000));
    }
    world.startClient("c1");
    world.startWorkload({ name: "w", callers: 2, keys: 3, pauseMs: 50 });
    world.run(1_000);
    finish(world, { losesMostReplicas: true });
  },
};

/** The nodes of a run, and how they find each other. */
interface Plan {
  readonly ids: readonly string[];
  readonly seeds: readonly string[];
  /** Whether a node gets a new name at each start, as with generated names. */
  readonly renames: boolean;
}

const addressOf = (id: string) => `${id}:7400`;
const nameOf = (address: string) => address.split(":")[0]!;

function isUp(world: World, id: string): boolean {
  return world.running.some(({ address }) => address === addressOf(id));
}

function start(world: World, { seeds, renames }: Plan, id: string, chance: Prng): void {
  if (isUp(world, id)) return;
  const name = renames ? `${chance.pick(["k", "m", "x"])}${world.nodes.size}${id}` : id;
  world.startNode(name, { isFounder: false, address: addressOf(id), seeds });
}

/** Returns the seed list: either all nodes' addresses, or one DNS name that lists them with some delay. */
function seedsOf(world: World, ids: readonly string[], chance: Prng): readonly string[] {
  if (chance.chance(0.6)) return ids.map(addressOf);
  const sinceMs = new Map<string, number>();
  world.names.set(NAME, () => {
    for (const { address } of world.running) if (!sinceMs.has(address)) sinceMs.set(address, world.nowMs);
    const asOfMs = world.nowMs - chance.below(NAME_LAG_MS_MAX);
    return [...sinceMs].filter(([, atMs]) => atMs <= asOfMs).map(([address]) => address);
  });
  return [NAME];
}

/** Schedules one fault at a random moment of the round. Returns a function that ends it. */
function disturb(world: World, plan: Plan, chance: Prng): () => void {
  let isOver = false;
  let heal = () => {};
  const id = chance.pick(plan.ids)!;
  world.queue.after(chance.below(15_000), () => {
    const node = world.running.find(({ address }) => address === addressOf(id));
    if (isOver || node === undefined) return;
    const kind = chance.pick(["restart", "restart", "cut", "pause"]);
    if (kind === "cut")
      heal = world.cut(
        [node.host],
        world.running.map(({ host }) => host).filter((host) => host !== node.host),
      );
    else if (kind === "pause") world.pause(node.id, chance.below(5_000));
    else {
      world.crash(node.id, chance.chance(0.3));
      world.queue.after(chance.pick([1, 100, 3_000])!, () => {
        if (!isOver) start(world, plan, id, chance);
      });
    }
  });
  return () => {
    isOver = true;
    heal();
  };
}
