// A series is a run of scripts with the same keys on one connection. Those that wait start together, and
// then share a trip to the script thread and a commit (`atomic/group-commit.ts`), which keeps their order.
//
// They do so only behind a script of their series that has read small values. The replies of a series that
// returns a large value would otherwise all be in memory at once.

import type { Claim } from "../order/command-order.ts";
import { CHAINED_BYTES_MAX } from "../scripts/worker-messages.ts";
import type { Runnable } from "./write-coalescing.ts";

export interface SeriesStep extends Runnable {
  readonly claim: Claim;
  /** Whether the rest of its series may start with it. */
  mayLead?: boolean;
}

/** @param followers The commands that wait behind the script in its lane, in order. */
export function noteEnd({ claim, call }: SeriesStep, followers: Iterable<SeriesStep>): void {
  const [next] = followers;
  if (next !== undefined && next.claim.series === claim.series)
    next.mayLead = call.valueBytes <= CHAINED_BYTES_MAX;
}

/** Returns the scripts that start with `first`, itself included. */
export function findSeries(
  first: SeriesStep,
  followers: Iterable<SeriesStep>,
): readonly Runnable[] | undefined {
  if (first.isGrouped || !first.mayLead) return undefined;
  const series = [first];
  for (const next of followers) {
    if (next.claim.series !== first.claim.series) break;
    series.push(next);
  }
  return series.length > 1 ? series : undefined;
}
