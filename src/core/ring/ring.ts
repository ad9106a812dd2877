// The consistent-hashing ring: the replicas of each of the 16,384 slots (virtual nodes). It is immutable and
// depends only on the set of members and the parameters, so every node and client computes the same table;
// `id` identifies it. When members join or leave, a new ring is built, in a few milliseconds, and compared
// with the old one.
//
// Invariants, tested as properties:
// R1. The same members in any order give the same table and id.
// R2. Every slot has min(replicas, members) distinct replicas, its owner first.
// R3. No member owns more slots than its cap: 104 % of its share, rounded up.
// R4. In a ring of up to 100 members, a join or leave moves at most 2 % of the slots between the other
//     members. The bound is 4 % if a member is so heavy that its share is capped (`weighted-shares.ts`).
// R5. Copies are in distinct zones where the zone rule says so (`preference-lists.ts`).
// R6. Golden tables are committed, so that the function cannot drift.
// R3 and R4 do not hold for the intermediate rings of a change (`ring-steps.ts`).

import { assert } from "../../base/assert.ts";
import { type Hashes, mix32 } from "../../base/hashing/hash.ts";
import { compareIds, type MemberId, type RingId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { interned } from "../../base/text/string-interning.ts";
import { stepOf, type Transit, transitText } from "../messages/transit.ts";
import { computeZoneRule, type ZoneRule } from "../shared/zone-placement-rule.ts";
import { type ListPairs, pairLists } from "./list-pairs.ts";
import type { ListCount } from "./preference-list-interner.ts";
import { computePreferenceLists, type PreferenceLists } from "./preference-lists.ts";
import { computeSteppedLists, type Ends, endMembersOf } from "./ring-steps.ts";
import { computeSlotTable } from "./slot-owners.ts";
import { slotsWith } from "./slots-with.ts";
import { computeCaps, computeShares, type Shares } from "./weighted-shares.ts";

/** Version of the placement algorithm: raise it if placement changes. The handshake rejects a mismatch. */
export const HASH_VERSION = 1;

export interface RingMember {
  readonly id: MemberId;
  /** The member's relative share of the slots: an integer from 1 to 64. */
  readonly weight: number;
  /** Members of one zone are expected to fail together; "" is a zone like any other. */
  readonly zone: string;
  readonly transit?: Transit | undefined;
}

/** Placement parameters, which must be equal on all nodes of a cluster. The handshake checks them. */
export interface RingParameters {
  /** The replication factor, at least 1. */
  readonly replicas: number;
  /**
   * The most slots that a member may own, in percent of its fair share. The aim is at most 105 %, and 104
   * leaves room for rounding up to whole slots. A tighter limit such as 102 would move more slots per join.
   */
  readonly capPercent: number;
}

/** The ring parameters for a replication factor. */
export function ringParameters(replicas: number): RingParameters {
  return Object.freeze({ replicas, capPercent: 104 });
}

/** The most members in a ring. With more, each owns under 16 slots, too few to balance them evenly. */
export const RING_MEMBERS_MAX = 1024;

/** A ring's lists beside those of the ring with that ID. */
interface Pairing {
  readonly id: RingId;
  readonly pairs: ListPairs;
  keepsQuorums?: boolean;
}

/** An immutable table of the replicas of every slot. */
export class Ring {
  readonly id: RingId;
  /** The ring's members, sorted by id and frozen. */
  readonly members: readonly RingMember[];
  readonly parameters: RingParameters;
  /** `distinct`: each replica of a slot is in its own zone. `preferred`: some may share a zone. */
  readonly zoneRule: ZoneRule;
  readonly #shares: Shares;
  /** The actual number of replicas per slot: the replication factor, or the member count if lower. */
  readonly copies: number;
  /** Each preference list once. A small cluster has a few dozen. */
  readonly distinctLists: readonly Readonly<ListCount>[];
  /** Set if this is an intermediate ring. */
  readonly ends: Ends<Ring> | undefined;
  readonly #indexes: ReadonlyMap<string, number>;
  /** Each slot's owner, as an index into `members`. */
  readonly #owners: Uint16Array;
  /** Each slot's preference list, as an index into `distinctLists`. */
  readonly #listIndexes: Uint16Array;
  readonly #ownedCounts: Uint32Array;
  readonly #ownedSlots = new Map<MemberId, readonly Slot[]>();
  #replicaCounts: Uint32Array | undefined;
  #lastPlaces: { readonly id: MemberId; readonly places: Uint16Array } | undefined;
  #lastPaired: Pairing | undefined;

  /**
   * Builds the ring of these members, given in any order. Costs a few milliseconds.
   *
   * @param members At least one, at most {@link RING_MEMBERS_MAX}, with unique ids. Copied.
   * @param known Rings that are reused instead of being built again, as are their ends.
   */
  static build(
    members: readonly RingMember[],
    parameters: RingParameters,
    hashes: Hashes,
    known: readonly (Ring | undefined)[] = [],
  ): Ring {
    const id = computeRingId(members, parameters, hashes);
    const rings = known.flatMap((ring) => [ring, ring?.ends?.first, ring?.ends?.last]);
    return rings.find((ring) => ring?.id === id) ?? new Ring(members, parameters, hashes, known);
  }

  private constructor(...[members, parameters, hashes, known]: Parameters<typeof Ring.build>) {
    checkInput(members, parameters);
    this.members = Object.freeze(
      sortedById(members).map(({ id, weight, zone, transit }) =>
        Object.freeze({ id, weight, zone, ...(transit && { transit }) }),
      ),
    );
    this.parameters = Object.freeze({ ...parameters });
    this.id = computeRingId(this.members, parameters, hashes);
    this.#indexes = new Map(this.members.map(({ id }, index) => [id, index]));
    assert(this.#indexes.size === this.members.length, "unique member ids in the ring");
    this.copies = Math.min(parameters.replicas, this.members.length);
    const weights = this.members.map(({ weight }) => weight);
    this.#shares = computeShares(weights, this.copies);
    this.zoneRule = computeZoneRule(this.members, this.copies);
    const ends = stepOf(members) > 0 ? endMembersOf(members, this.copies) : undefined;
    const build = (end: readonly RingMember[]) => Ring.build(end, parameters, hashes, known);
    this.ends = ends && { first: build(ends.first), last: build(ends.last) };
    const { owners, distinct, indexes } = this.ends
      ? computeSteppedLists(this.ends.first.#pairedWith(this.ends.last).pairs, this)
      : this.#place(hashes);
    this.#ownedCounts = new Uint32Array(members.length);
    for (const { list, slots } of distinct) this.#ownedCounts[this.#indexes.get(list[0]!)!]! += slots;
    this.#owners = owners;
    this.#listIndexes = indexes;
    this.distinctLists = distinct;
  }

  #place(hashes: Hashes): PreferenceLists & { readonly owners: Uint16Array } {
    const { members, copies, parameters } = this;
    const scorers = members.map(({ id, weight }) => ({ seed: mix32(hashes.hash32(id)), weight }));
    const { owners } = computeSlotTable(
      scorers,
      computeCaps(this.#shares, SLOT_COUNT, parameters.capPercent),
    );
    return { owners, ...computePreferenceLists({ owners, members, copies }) };
  }

  /** The configured replication factor. A slot has fewer replicas while there are fewer members. */
  get replicas(): number {
    return this.parameters.replicas;
  }

  /**
   * The slot's distinct replicas in ring order, owner first. With the zone rule `preferred`, the second
   * replica is the nearest member in another zone. The array is shared, so the call allocates nothing.
   */
  preferenceList(slot: Slot): readonly MemberId[] {
    const index = this.#listIndexes[slot];
    assert(index !== undefined, "a slot from 0 to 16383");
    return this.distinctLists[index]!.list;
  }

  /** The slot's first replica. */
  ownerOf(slot: Slot): MemberId {
    return this.preferenceList(slot)[0]!;
  }

  /** The slots that `id` owns, in ascending order. */
  ownedSlots(id: MemberId): readonly Slot[] {
    let slots = this.#ownedSlots.get(id);
    if (slots === undefined) {
      slots = slotsWith(this.#owners, this.#indexes.get(id) ?? -1);
      this.#ownedSlots.set(id, slots);
    }
    return slots;
  }

  /** Returns a test of whether `id` owns a slot. Over many slots it is faster than {@link ownerOf}. */
  ownership(id: MemberId): (slot: Slot) => boolean {
    const index = this.#indexes.get(id);
    return (slot) => this.#owners[slot] === index;
  }

  has(id: MemberId): boolean {
    return this.#indexes.has(id);
  }

  /** Whether `id` keeps a copy of the slot; false for non-members. */
  isReplica(slot: Slot, id: MemberId): boolean {
    return this.preferenceList(slot).includes(id);
  }

  /** Whether a majority of each slot's replicas in `next` are its replicas already. */
  keepsQuorumsIn(next: Ring): boolean {
    const paired = this.#pairedWith(next);
    paired.keepsQuorums ??= paired.pairs.distinct.every(
      ({ before, after }) => 2 * after.filter((id) => before.includes(id)).length > after.length,
    );
    return paired.keepsQuorums;
  }

  #pairedWith(next: Ring): Pairing {
    const listsOf = (ring: Ring): PreferenceLists => ({
      distinct: ring.distinctLists,
      indexes: ring.#listIndexes,
    });
    if (this.#lastPaired?.id !== next.id)
      this.#lastPaired = { id: next.id, pairs: pairLists(listsOf(this), listsOf(next)) };
    return this.#lastPaired;
  }

  /** The number of slots that `id` owns; 0 for non-members. */
  slotsOwnedBy(id: MemberId): number {
    return this.#ownedCounts[this.#indexes.get(id) ?? -1] ?? 0;
  }

  /** The number of slots that `id` replicates, owned ones included; 0 for non-members. */
  slotsReplicatedBy(id: MemberId): number {
    this.#replicaCounts ??= this.#countReplicas();
    return this.#replicaCounts[this.#indexes.get(id) ?? -1] ?? 0;
  }

  #countReplicas(): Uint32Array {
    const counts = new Uint32Array(this.members.length);
    for (const { list, slots } of this.distinctLists)
      for (let place = 0; place < list.length; place++) counts[this.#indexes.get(list[place]!)!]! += slots;
    return counts;
  }

  /**
   * The member's fair share of slots, 0 to 1; 0 for non-members. It is its weight over the total weight, but
   * at most 1 / copies (`weighted-shares.ts`).
   */
  idealShare(id: MemberId): number {
    const index = this.#indexes.get(id);
    return index === undefined ? 0 : this.#shares.numerators[index]! / this.#shares.denominator;
  }

  /**
   * For each slot, the member's place in the preference list: 1 for the owner, 0 if it is no replica. Passes
   * over all slots run in unoptimised code, where this is several times faster than {@link isReplica}.
   */
  placesOf(id: MemberId): Readonly<Uint16Array> {
    if (this.#lastPlaces?.id === id) return this.#lastPlaces.places;
    const byList = this.distinctLists.map(({ list }) => list.indexOf(id) + 1);
    const places = this.#listIndexes.map((index) => byList[index]!);
    this.#lastPlaces = { id, places };
    return places;
  }
}

/** Computes the ring id of these members, in any order, without building the ring: one sort and one hash. */
export function computeRingId(
  members: readonly RingMember[],
  parameters: RingParameters,
  hashes: Hashes,
): RingId {
  const rows = sortedById(members).map(({ id, weight, zone, transit }) =>
    transit ? [id, weight, zone, transitText({ transit })] : [id, weight, zone],
  );
  const canonical = [HASH_VERSION, SLOT_COUNT, parameters.capPercent, parameters.replicas, rows];
  return interned(hashes.hash64Hex(JSON.stringify(canonical)) as RingId);
}

function checkInput(members: readonly RingMember[], { replicas, capPercent }: RingParameters): void {
  assert(members.length >= 1, "a ring of at least one member");
  assert(members.length <= RING_MEMBERS_MAX, `a ring of at most ${RING_MEMBERS_MAX} members`);
  assert(Number.isInteger(replicas) && replicas >= 1, "at least one replica");
  assert(Number.isInteger(capPercent) && capPercent >= 100, "an integer capPercent of at least 100");
  for (const { weight } of members) {
    assert(Number.isInteger(weight) && weight >= 1 && weight <= 64, "a weight from 1 to 64");
  }
}

/** Returns a copy of the members, sorted bytewise by id. */
function sortedById(members: readonly RingMember[]): RingMember[] {
  return [...members].sort((a, b) => compareIds(a.id, b.id));
}
