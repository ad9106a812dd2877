// Zone-aware replica placement. A slot's preference list is its owner, then the owners of the following slots
// clockwise, each member once. Replicas are spread over zones, so that losing a zone does not lose a slot.
//
// - `distinct`: each replica is in a different zone. Requires at least as many zones as replicas, and no zone
//   so small that its members would be overloaded (with three zones and nine members, a member that is
//   alone in its zone would hold a copy of everything: 3 times the mean load).
// - `preferred`: used when those requirements are not met. The second replica is the nearest member outside
//   the owner's zone, and the rest follow in ring order.
//
// The rule depends only on the members, so nodes and clients agree on it. Source: Dynamo 4.3 and 6.2,
// Cassandra's NetworkTopologyStrategy, and CASSANDRA-3810 for the danger of a small zone.

import { assert } from "../../base/assert.ts";
import { SLOT_COUNT } from "../../base/ids.ts";
import { computeZoneRule, type Zoned } from "../shared/zone-placement-rule.ts";
import { countByMember } from "./slot-owners.ts";

export interface WalkInput {
  /** Owner of each slot, an index into `members`. */
  readonly owners: Uint16Array;
  readonly members: readonly Zoned[];
  /** Replicas per slot, from 1 to the number of members. */
  readonly copies: number;
}

/** Returns `copies` distinct member indexes for each slot, in preference order with the owner first. */
export function computeReplicaTable({ owners, members, copies }: WalkInput): Uint16Array {
  const zones = numberZones(members);
  const ownedCounts = countByMember(owners, members.length);
  const owning = [...ownedCounts.keys()].filter((member) => ownedCounts[member]! > 0);
  // A member with a tiny weight may own no slot. Replicas are chosen among slot owners, so it holds no data.
  assert(owning.length >= copies, "at least as many slot owners as replicas");
  const zonesOwning = new Set(owning.map((owner) => zones[owner])).size;
  const wantedApart = computeZoneRule(members, copies) === "distinct" ? copies : 2;
  const placesApart = Math.min(copies, wantedApart, zonesOwning);
  return walkSlots({ owners, zones, placesApart, copies });
}

/** Numbers the zones, and returns each member's zone number. */
function numberZones(members: readonly Zoned[]): Uint16Array {
  const numbers = new Map<string, number>();
  return Uint16Array.from(members, ({ zone }) => {
    if (!numbers.has(zone)) numbers.set(zone, numbers.size);
    return numbers.get(zone)!;
  });
}

interface Walk {
  readonly owners: Uint16Array;
  readonly zones: Uint16Array;
  /** The first this many replicas of a slot must be in different zones. At most the number of zones. */
  readonly placesApart: number;
  readonly copies: number;
}

/** Makes no calls, because rings are built too rarely for the JIT compiler to inline them. */
function walkSlots({ owners, zones, placesApart, copies }: Walk): Uint16Array {
  const table = new Uint16Array(SLOT_COUNT * copies);
  // The last slot for which each member, and each zone, was chosen.
  const memberSlots = new Int32Array(zones.length).fill(-1);
  const zoneSlots = memberSlots.slice();
  let place = 0;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    for (let taken = 0, step = slot; taken < copies; step++) {
      const candidate = owners[step % SLOT_COUNT]!;
      if (taken < placesApart) {
        if (zoneSlots[zones[candidate]!] === slot) continue;
        zoneSlots[zones[candidate]!] = slot;
      } else if (memberSlots[candidate] === slot) continue;
      memberSlots[candidate] = slot;
      table[place++] = candidate;
      // The remaining replicas may be members that were skipped for their zone.
      if (++taken === placesApart) step = slot;
    }
  }
  return table;
}
