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
//
// Rejected: choosing further replicas by score. It would balance hundreds of nodes better, but switching
// would move two thirds of all copies and forbid a rolling upgrade. For the same reason, uneven zones are
// grouped before they reach this function (`zone-groups.ts`).

import { assert } from "../../base/assert.ts";
import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";
import { computeZoneRule, type Zoned } from "../shared/zone-placement-rule.ts";
import { type ListCount, PreferenceListInterner } from "./preference-list-interner.ts";

export interface WalkInput {
  /** Owner of each slot, an index into `members`. */
  readonly owners: Uint16Array;
  readonly members: readonly (Zoned & { readonly id: MemberId })[];
  /** Replicas per slot, from 1 to the number of members. */
  readonly copies: number;
}

export interface PreferenceLists {
  readonly distinct: readonly Readonly<ListCount>[];
  /** For each slot, the index of its list in `distinct`. */
  readonly indexes: Uint16Array;
}

/** Returns `copies` distinct members for each slot, in preference order with the owner first. */
export function computePreferenceLists({ owners, members, copies }: WalkInput): PreferenceLists {
  const zones = numberZones(members);
  const owning = [...members.keys()].filter((member) => owners.includes(member));
  // A member with a tiny weight may own no slot. Replicas are chosen among slot owners, so it holds no data.
  assert(owning.length >= copies, "at least as many slot owners as replicas");
  const zonesOwning = new Set(owning.map((owner) => zones[owner])).size;
  const wantedApart = computeZoneRule(members, copies) === "distinct" ? copies : 2;
  const placesApart = Math.min(copies, wantedApart, zonesOwning);
  const memberSlots = new Int32Array(members.length).fill(-1);
  const row = owning.slice(0, copies);
  const walk = { owners, zones, placesApart, row, memberSlots, zoneSlots: memberSlots.slice() };
  return walkSlots(walk, new PreferenceListInterner(members.map(({ id }) => id)));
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
  /** The replicas of the current slot, as member indexes. */
  readonly row: number[];
  /** The last slot for which each member, and each zone, was chosen. */
  readonly memberSlots: Int32Array;
  readonly zoneSlots: Int32Array;
}

/**
 * If one rule chooses all replicas, a slot's list follows from its owner and the next slot's list. A small
 * ring has few such pairs, so going counterclockwise, most slots need one lookup instead of a walk.
 */
function walkSlots(walk: Walk, lists: PreferenceListInterner): PreferenceLists {
  const { owners, zones, placesApart, row } = walk;
  const { distinct } = lists;
  const memberCount = zones.length;
  const pairsMax = placesApart === 1 || placesApart === row.length ? SLOT_COUNT : 0;
  const byPair = new Int16Array(pairsMax).fill(-1);
  const indexes = new Uint16Array(SLOT_COUNT);
  const result = { distinct, indexes };
  for (let slot = SLOT_COUNT - 1, index = pairsMax; slot >= 0; slot--) {
    const pair = index * memberCount + owners[slot]!;
    index = pair < pairsMax ? byPair[pair]! : -1;
    if (index === -1) {
      index = lists.intern(walkFrom(slot, walk));
      if (pair < pairsMax) byPair[pair] = index;
    }
    indexes[slot] = index;
    distinct[index]!.slots++;
  }
  return result;
}

/** Returns the slot's replicas, in an array that the next call overwrites. */
function walkFrom(slot: number, { owners, zones, placesApart, row, memberSlots, zoneSlots }: Walk): number[] {
  for (let taken = 0, step = slot, copies = row.length; taken < copies; step++) {
    const candidate = owners[step & (SLOT_COUNT - 1)]!;
    if (taken < placesApart) {
      if (zoneSlots[zones[candidate]!] === slot) continue;
      zoneSlots[zones[candidate]!] = slot;
    } else if (memberSlots[candidate] === slot) continue;
    memberSlots[candidate] = slot;
    row[taken] = candidate;
    // The remaining replicas may be members that were skipped for their zone.
    if (++taken === placesApart) step = slot;
  }
  return row;
}
