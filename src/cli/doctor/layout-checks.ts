// The `ringhold doctor` checks of uneven zones, weights and memory: what the ring gave up, and what to add or
// change. Pure.

import type { Hashes } from "../../base/hashing/hash.ts";
import { SLOT_COUNT } from "../../base/ids.ts";
import { formatPercent } from "../../base/text/text-table.ts";
import { formatBytes } from "../../base/text/units.ts";
import { type LayoutMember, layoutOf } from "../../core/ring/layout.ts";
import { Ring, ringParameters } from "../../core/ring/ring.ts";
import { weighZones } from "../../core/shared/zone-placement-rule.ts";
import { ringMemberOf } from "../../core/status.ts";
import { fitWeights, type SizedMember } from "../planning/fit-weights.ts";
import { type Finding, risk } from "./finding.ts";

/** A ring that can use less of its memory is reported. A hundred equal nodes in three zones reach 84 %. */
const MEMORY_SHARE_MIN = 0.8;

/** Checks the members of a ring. Memory is checked only if that of all members is known. */
export function checkLayout(
  members: readonly LayoutMember[],
  replicas: number,
  hashes: Hashes,
): readonly Finding[] {
  if (members.length === 0) return [];
  const ring = Ring.build(members.map(ringMemberOf), ringParameters(replicas), hashes);
  const areSized = members.every((member): member is SizedMember => member.memoryBytes !== undefined);
  return [...checkSeparation(ring, members), ...(areSized ? checkBalance(ring, members, hashes) : [])];
}

function checkSeparation(ring: Ring, members: readonly LayoutMember[]): readonly Finding[] {
  const zones = weighZones(members);
  // `placement-checks.ts` reports missing zones and copies.
  if (ring.copies < 3 || zones.length < ring.copies || zones.some(({ zone }) => zone === "")) return [];
  if (ring.zoneRule !== "distinct") {
    const weights = zones.map(({ zone, weight }) => `${zone} ${weight}`).join(", ");
    const what = `the zones' weights are uneven (${weights}), so separation was given up for balance: some keys have several copies in one zone, and can be lost with it`;
    const cure =
      nodesToAdd(members, ring.copies) ?? "bring back any missing node: the nodes then group the small zones";
    return [risk(what, cure)];
  }
  const { zone, weight: count } = weighZones(members.map((member) => ({ ...member, weight: 1 })))[0]!;
  if (2 * count <= members.length) return [];
  const what = `${zone} has ${count} of the ${members.length} nodes: if it fails, the majority is lost and all writes stop`;
  return [risk(what, `run more than ${count} nodes in the other zones together`)];
}

function checkBalance(ring: Ring, members: readonly SizedMember[], hashes: Hashes): readonly Finding[] {
  const { capacity } = layoutOf(ring, members);
  if (capacity === undefined || capacity.memoryShare >= MEMORY_SHARE_MIN) return [];
  const { id, memoryBytes } = members.find((member) => member.id === capacity.limitedBy)!;
  const keys = formatPercent(ring.slotsReplicatedBy(id) / SLOT_COUNT);
  const what = `${id} limits the capacity to ${formatBytes(capacity.bytes)}: it holds ${keys} of the keys in ${formatBytes(memoryBytes)}, so only ${formatPercent(capacity.memoryShare)} of all memory is usable`;
  const more = `give ${id} more --memory`;
  const fitted = fitWeights(ring, members, hashes);
  if (fitted !== undefined) {
    const cure = `${more}, or set these weights for a capacity of ${formatBytes(fitted.capacityBytes)}`;
    const commands = fitted.changed.map((each) => `ringhold member set ${each.id} --weight ${each.weight}`);
    return [risk(what, cure, commands)];
  }
  const added = ring.zoneRule === "distinct" ? nodesToAdd(members, ring.copies) : undefined;
  if (added === undefined) return [risk(what, more)];
  return [risk(`${what}; balance was given up for the separation of zones`, `${added}, or ${more}`)];
}

/** Says which nodes to add so that no zone outweighs one copy of the keys; `undefined` if none does. */
function nodesToAdd(members: readonly LayoutMember[], copies: number): string | undefined {
  const weight = Math.min(...members.map((member) => member.weight));
  let zones = weighZones(members);
  const missing = zones[0]!.weight * copies - zones.reduce((sum, zone) => sum + zone.weight, 0);
  if (missing <= 0) return undefined;
  const counts = new Map<string, number>();
  for (let added = 0; added < missing; added += weight) {
    const { zone } = zones.at(-1)!;
    counts.set(zone, (counts.get(zone) ?? 0) + 1);
    zones = weighZones([...zones, { zone, weight }]);
  }
  return `add nodes of weight ${weight}: ${[...counts].map(([zone, count]) => `${count} in ${zone}`).join(", ")}`;
}
