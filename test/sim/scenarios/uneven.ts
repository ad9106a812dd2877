// Clusters with uneven zones and weights. Seeds with full stores also have uneven memory (`full-load.ts`).

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { allSlots } from "../../../src/base/ids.ts";
import { weighZones, type Zoned } from "../../../src/core/shared/zone-placement-rule.ts";
import { loadKeys } from "../callers/load.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

/** One letter is one node's zone. Each layout is about one change away from a different grouping. */
const LAYOUTS = ["abc", "aabbcc", "aabbc", "abcd", "aaaa", "aaabb"];
const SETTLE_MS = 90_000;

/** The zone and weight that the scenario gave each node. */
type Places = Map<string, Zoned>;

export const uneven: Scenario = {
  name: "uneven",
  title:
    "Nodes of uneven zones, weights and memory join, move, leave and restart, and then a zone fails: replicas are in different zones where balance allows, no acknowledged write is lost.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ network: { delayMs: chance.pick([0.3, 3])! } });
    const places: Places = new Map();
    const weights = chance.pick([[1], [3], [3], [2, 3, 4]])!;
    for (const zone of chance.pick(LAYOUTS)!) start(world, places, { zone, weight: chance.pick(weights)! });
    world.awaitSettled("the cluster to form", SETTLE_MS);
    loadKeys(world, world.startClient("c1"), 24);
    world.startWorkload({ name: "w", pauseMs: 60, weights: { get: 5, set: 4, delete: 1, ownIncrement: 1 } });
    for (let round = 0; round < 3; round++) {
      if (round === 0) start(world, places, { zone: "e", weight: 1 });
      else change(world, places, chance);
      if (chance.chance(0.5)) restartOne(world, places, chance);
      world.run(500);
      world.awaitSettled("the change to be over", SETTLE_MS);
      checkZones(world, places);
    }
    if (world.statuses[0]!.tolerates === "zone") failZone(world, places, chance);
    finish(world);
    checkZones(world, places);
  },
};

function start(world: World, places: Places, place: Zoned): void {
  places.set(world.startNode(`n${world.nodes.size + 1}`, place).id, place);
}

function change(world: World, places: Places, chance: Prng): void {
  const node = chance.pick(world.running)!;
  const place = { zone: chance.pick([..."abcde"])!, weight: 1 + chance.below(3) };
  const kind = chance.pick(["join", "move", "leave"]);
  if (kind === "move") {
    node.wish(place.zone, place.weight);
    places.set(node.id, place);
  } else if (kind === "leave" && places.size > 4) {
    node.leave();
    places.delete(node.id);
  } else start(world, places, place);
}

/** Restarts a node at a random moment of the ring change. */
function restartOne(world: World, places: Places, chance: Prng): void {
  world.run(20 + 1_000 * chance.float() ** 2);
  const [id, place] = chance.pick([...places])!;
  world.crash(id, chance.chance(0.3));
  world.run(chance.below(1_000));
  world.startNode(id, { isFounder: false, ...place });
}

/** Kills a zone, and restarts its nodes empty and without options: the cluster remembers their zones. */
function failZone(world: World, places: Places, chance: Prng): void {
  const { zone } = chance.pick([...places.values()])!;
  const lost = [...places.keys()].filter((id) => places.get(id)!.zone === zone);
  for (const id of lost) world.crash(id);
  world.run(chance.pick([500, 6_000])!);
  const outage = world.statuses.find(({ slotsUnavailable }) => slotsUnavailable !== 0);
  if (outage !== undefined) throw new Violation("availability", `without zone ${zone}: ${outage.verdict}`);
  for (const id of lost) world.restart(id);
  world.count("sim: zones failed");
}

function checkZones(world: World, places: Places): void {
  checkReplicasApart(world, places);
  const { members } = world.statuses[0]!;
  for (const { id, zone, placementZone } of members.filter((member) => places.has(member.id))) {
    if (zone !== places.get(id)!.zone) throw new Violation("configured zones", `${id} is in zone ${zone}`);
    if (placementZone !== undefined) world.count("sim: grouped members");
  }
}

function checkReplicasApart(world: World, places: Places): void {
  const { ringId, tolerates } = world.statuses[0]!;
  const weights = weighZones([...places.values()]).map(({ weight }) => weight);
  const isBalanced = weights[0]! * world.replicas <= weights.reduce((sum, weight) => sum + weight);
  if (!isBalanced && tolerates !== "zone") return;
  for (const slot of allSlots()) {
    const list = world.rings.get(ringId)!.preferenceList(slot);
    if (new Set(list.map((id) => places.get(id)!.zone)).size < list.length)
      throw new Violation("separate zones", `slot ${slot} is on ${list.join()}`);
  }
}
