// Counts the slots whose list of replicas satisfies a predicate, for example to find those without a quorum.

import type { MemberId } from "../../base/ids.ts";
import type { Ring } from "./ring.ts";

/** Counts the slots whose preference list matches. `matches` is called once for each distinct list. */
export function countSlots(ring: Ring, matches: (list: readonly MemberId[]) => boolean): number {
  return ring.distinctLists.reduce((count, { list, slots }) => count + (matches(list) ? slots : 0), 0);
}
