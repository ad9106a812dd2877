// Pairs the preference lists of two rings, so that a comparison is made once for each distinct pair.
//
// A ring changes too rarely for its code to be optimized, and clients' calls wait meanwhile. So the one loop
// over all slots calls no function of ours.

import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";
import type { PreferenceLists } from "./preference-lists.ts";

/** The replicas that `slots` slots have in one ring and in a later one. */
export interface ListPair {
  readonly before: readonly MemberId[];
  readonly after: readonly MemberId[];
  slots: number;
}

export interface ListPairs {
  readonly distinct: readonly Readonly<ListPair>[];
  /** For each slot, the index of its pair in `distinct`. */
  readonly indexes: Uint16Array;
}

export function pairLists(before: PreferenceLists, after: PreferenceLists): ListPairs {
  const distinct: ListPair[] = [];
  const indexes = new Uint16Array(SLOT_COUNT);
  const known = new Map<number, number>();
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const first = before.indexes[slot]!;
    const second = after.indexes[slot]!;
    let index = known.get(first * SLOT_COUNT + second);
    if (index === undefined) {
      index = distinct.length;
      known.set(first * SLOT_COUNT + second, index);
      distinct.push({ before: before.distinct[first]!.list, after: after.distinct[second]!.list, slots: 0 });
    }
    indexes[slot] = index;
    distinct[index]!.slots++;
  }
  return { distinct, indexes };
}
