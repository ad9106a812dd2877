// The owner of every slot: rendezvous hashing with a cap, solved by deferred acceptance (Gale & Shapley
// 1962).
//
// Every slot proposes to the member it scores highest. A member keeps its best-scored slots up to its cap and
// rejects the others, which propose to their next choice, until no member is over its cap. The outcome does
// not depend on the order of proposals, only on the set of members, so it needs no coordinator and no history
// of past rings.
//
// 1. No member owns more slots than its cap.
// 2. A slot's owner is the best-scored member that did not reject it for better-scored slots.
// 3. Ties: a slot prefers the smaller id (the lower index here); a member prefers the lower slot.
//
// Without the cap, peak load is 1.09 times the mean at 50 members; with it, 1.04. Few slots are rejected, so
// nearly all slots that a join moves go to the new member.

import { assert } from "../../base/assert.ts";
import { SLOT_COUNT } from "../../base/ids.ts";
import { claimSlots, type Scorer, score } from "./rendezvous-score.ts";

/** Each slot's owner as a member index, and the number of slots that each member owns. */
export interface SlotTable {
  readonly owners: Uint16Array;
  readonly counts: Uint32Array;
}

interface Assignment extends SlotTable {
  /** The score of each slot for its current owner. */
  readonly scores: Uint32Array;
}

/**
 * Computes the owners of all slots.
 *
 * @param members Sorted bytewise by ID; at most 65,535.
 * @param caps The most slots that each member may own. The sum must be at least the number of slots.
 */
export function computeSlotTable(members: readonly Scorer[], caps: readonly number[]): SlotTable {
  const table = assignFirstChoices(members);
  for (;;) {
    const rejected = rejectBeyondCaps(table, caps);
    if (rejected.length === 0) return table;
    for (const slot of rejected) proposeToNext(slot, members, table);
  }
}

function assignFirstChoices(members: readonly Scorer[]): Assignment {
  const owners = new Uint16Array(SLOT_COUNT);
  const scores = new Uint32Array(SLOT_COUNT);
  // Members are processed in ID order, so the smaller ID wins a slot when scores are equal.
  members.forEach((member, index) => {
    claimSlots(index, member, { scores, owners });
  });
  return { owners, counts: countByMember(owners, members.length), scores };
}

/** Counts how often each member occurs in a table of member indexes. */
export function countByMember(table: Uint16Array, memberCount: number): Uint32Array {
  const counts = new Uint32Array(memberCount);
  for (let place = 0; place < table.length; place++) counts[table[place]!]! += 1;
  return counts;
}

/** Returns the lowest-scored slots of each member that owns more slots than its cap. */
function rejectBeyondCaps(table: Assignment, caps: readonly number[]): number[] {
  const held = new Map<number, number[]>();
  table.counts.forEach((count, member) => {
    if (count > caps[member]!) held.set(member, []);
  });
  if (held.size === 0) return [];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    held.get(table.owners[slot]!)?.push(rankOf(slot, table.scores[slot]!));
  }
  const rejected: number[] = [];
  for (const [member, ranks] of held) {
    const worstFirst = Float64Array.from(ranks).sort();
    for (const rank of worstFirst.subarray(0, ranks.length - caps[member]!)) rejected.push(slotOf(rank));
  }
  return rejected;
}

/** Packs score and slot into one number that sorts lowest score first and, on a tie, highest slot first. */
function rankOf(slot: number, slotScore: number): number {
  return slotScore * SLOT_COUNT + (SLOT_COUNT - 1 - slot);
}

function slotOf(rank: number): number {
  return SLOT_COUNT - 1 - (rank % SLOT_COUNT);
}

/** Moves a slot from a member that has too many to the member with the slot's next highest score. */
function proposeToNext(slot: number, members: readonly Scorer[], table: Assignment): void {
  const last = table.owners[slot]!;
  const lastScore = table.scores[slot]!;
  let next = -1;
  let nextScore = -1;
  for (let index = 0; index < members.length; index++) {
    const value = score(slot, members[index]!);
    const wasAsked = value > lastScore || (value === lastScore && index <= last);
    if (!wasAsked && value > nextScore) {
      next = index;
      nextScore = value;
    }
  }
  assert(next !== -1, "a member below its slot limit to take the rejected slot");
  table.counts[last]! -= 1;
  table.counts[next]! += 1;
  table.owners[slot] = next;
  table.scores[slot] = nextScore;
}
