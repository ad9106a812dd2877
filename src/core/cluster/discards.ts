// The reasons for which a node discards entries by itself, in the words of the log, status and dashboard.

import { SLOT_COUNT } from "../../base/ids.ts";
import type { DiscardReason } from "../events.ts";

const REASONS: Readonly<Record<DiscardReason, string>> = {
  majorityLost: "the missing majority may have overwritten or deleted them",
  replicasLost: "most of their replicas were lost, and the remaining copies may be stale",
  isolated: "this node was cut off, and the nodes that could have gone on without it have all ended",
  superseded: "this node joins another cluster of the same name, which takes precedence",
  changedElsewhere: "the other side of a partition changed them",
  missedInvalidations:
    "they are `async` writes that only this node holds, and it missed too many invalidations",
};

/** A discard that is about to happen. It empties at most `slots` slots. */
export interface Discard {
  readonly reason: DiscardReason;
  readonly slots: number;
}

/** Says what is discarded and why, as the object of a sentence. */
export function describeDiscard({ reason, slots }: Discard): string {
  return `the entries of up to ${slots} of ${SLOT_COUNT} slots, because ${REASONS[reason]}`;
}
