// Counts the slots whose list of replicas satisfies a predicate, for example to find those without a quorum.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { Ring } from "./ring.ts";

/** Counts the slots whose preference list matches. `matches` is called once for each distinct list. */
export function countSlots(ring: Ring, matches: (list: readonly MemberId[]) => boolean): number {
  const results = new Map<readonly MemberId[], boolean>();
  let count = 0;
  for (let index = 0; index < SLOT_COUNT; index++) {
    const list = ring.preferenceList(index as Slot);
    if (!results.has(list)) results.set(list, matches(list));
    if (results.get(list) === true) count++;
  }
  return count;
}
