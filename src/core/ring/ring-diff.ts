// Compares two rings for rebalancing: which slots a member must fetch or may drop, and how much data moves
// compared with the theoretical minimum.

import { allSlots, type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { Ring } from "./ring.ts";

/** The slots that one member gains and loses in a ring change, both ascending. */
export interface RingDiff {
  readonly gained: readonly Slot[];
  readonly lost: readonly Slot[];
}

/** Compares a member's slots in two rings; without a `from`, all its slots are gained. */
export function ringDiff(from: Ring | undefined, to: Ring, member: MemberId): RingDiff {
  const gained = replicaSlots(to, member).filter((slot) => !(from?.isReplica(slot, member) ?? false));
  const lost = (from === undefined ? [] : replicaSlots(from, member)).filter(
    (slot) => !to.isReplica(slot, member),
  );
  return { gained, lost };
}

/** The fraction of slots that change owner, 0 to 1. */
export function movedShare(from: Ring, to: Ring): number {
  let moved = 0;
  for (const slot of allSlots()) if (from.ownerOf(slot) !== to.ownerOf(slot)) moved++;
  return moved / SLOT_COUNT;
}

/** The smallest fraction of slots that must change owner to give each member its new fair share. */
export function idealMovedShare(from: Ring, to: Ring): number {
  return to.members.reduce((sum, { id }) => sum + Math.max(0, to.idealShare(id) - from.idealShare(id)), 0);
}

/** The fraction of all slot replicas (0 to 1) that must be copied when ring `from` becomes ring `to`. */
export function movedCopiesShare(from: Ring, to: Ring): number {
  let moved = 0;
  for (const slot of allSlots()) {
    for (const id of to.preferenceList(slot)) if (!from.isReplica(slot, id)) moved++;
  }
  return moved / (SLOT_COUNT * copiesOf(to));
}

/** The smallest fraction of slot replicas that must be copied to give each member its new fair share. */
export function idealMovedCopiesShare(from: Ring, to: Ring): number {
  const copies = (ring: Ring, id: MemberId): number => ring.idealShare(id) * copiesOf(ring);
  const gained = to.members.reduce((sum, { id }) => sum + Math.max(0, copies(to, id) - copies(from, id)), 0);
  return gained / copiesOf(to);
}

function copiesOf(ring: Ring): number {
  return Math.min(ring.replicas, ring.members.length);
}

/** The slots that `id` replicates, ascending; empty for non-members. Scans the whole table. */
export function replicaSlots(ring: Ring, id: MemberId): readonly Slot[] {
  const places = ring.placesOf(id);
  const slots: Slot[] = [];
  for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++) if (places[slot] !== 0) slots.push(slot);
  return slots;
}
