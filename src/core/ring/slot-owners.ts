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
import { computeFirstChoices, type Scorer, score } from "./rendezvous-score.ts";

/** Each slot's owner as a member index, and the number of slots that each member owns. */
export interface SlotTable {
  readonly owners: Uint16Array;
  readonly counts: Uint32Array;
}

interface Assignment extends SlotTable {
  /** The score of each slot for its current owner; 0 until that owner exceeds its cap. */
  readonly scores: Uint32Array;
}

/**
 * Computes the owners of all slots.
 *
 * @param members Sorted bytewise by ID; at most 65,535.
 * @param caps The most slots that each member may own. The sum must be at least the number of slots.
 */
export function computeSlotTable(members: readonly Scorer[], caps: readonly number[]): SlotTable {
  const owners = computeFirstChoices(members);
  const table = {
    owners,
    counts: countByMember(owners, members.length),
    scores: new Uint32Array(SLOT_COUNT),
  };
  for (;;) {
    const rejected = members.flatMap((member, index) => {
      const excess = table.counts[index]! - caps[index]!;
      return excess > 0 ? Array.from(rankSlots(index, member, table).subarray(0, excess), slotOf) : [];
    });
    if (rejected.length === 0) return table;
    for (const slot of rejected) proposeToNext(slot, members, table);
  }
}

/** Counts how often each member occurs in a table of member indexes. */
function countByMember(table: Uint16Array, memberCount: number): Uint32Array {
  const counts = new Uint32Array(memberCount);
  for (let place = 0, end = table.length; place < end; place++) counts[table[place]!]! += 1;
  return counts;
}

/** Returns the ranks of the member's slots, the lowest first. */
function rankSlots(index: number, member: Scorer, { owners, counts, scores }: Assignment): Float64Array {
  const ranks = new Float64Array(counts[index]!);
  for (let found = 0, slot = -1; found < ranks.length; found++) {
    slot = owners.indexOf(index, slot + 1);
    scores[slot] ||= score(slot, member);
    ranks[found] = rankOf(slot, scores[slot]!);
  }
  return ranks.sort();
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
