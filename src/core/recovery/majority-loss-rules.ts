// Decides when the surviving nodes form a new cluster, after half or more of the members have gone missing.
//
// A missing member has either died or is behind a partition, and silence does not tell which. The `recover`
// option says what the survivors need:
// - `replaced`: evidence that each missing member is gone. New nodes alone are no evidence.
// - `always`: nothing but silence.
// - `never`: an operator's order.
//
// There is no tie-break for exact halves. The half that lost it could no longer trust its own copy.

import type { RecoverMode } from "../options.ts";

/** The wait before recovery, as a multiple of `leaseMs`. Above 1, so the missing nodes' leases expire. */
const WAIT_LEASES = 1.6;
/** Replaces {@link WAIT_LEASES} in a ring of two, in which one node alone has no quorum to lease. */
const PAIR_WAIT_LEASES = 0.6;

/**
 * What a survivor knows about a missing member.
 * - `ended`: its machine is reachable and its process is gone (`membership/member-table.ts`).
 * - `unlisted`: a seed name listed its address and no longer does (`seed-listing.ts`). That counts only
 *   with a replacement, because in a partition a name may list just the side that asks.
 */
export type Evidence = "ended" | "unlisted" | "none";

/** The ring as one surviving node sees it. Members that said goodbye are left out. */
export interface Census {
  /** Ring members that answer, including this node. */
  readonly survivors: number;
  /** One item for each ring member that does not answer. */
  readonly missing: readonly Evidence[];
  /** Whether a node has appeared on a machine of its own since a missing member last answered. */
  readonly hasReplacement?: boolean;
}

export function isMajorityLost({
  survivors,
  missing,
}: Pick<Census, "survivors"> & { readonly missing: readonly unknown[] }): boolean {
  return missing.length > 0 && survivors <= missing.length;
}

/** How long after losing the majority the survivors recover; `Infinity` if they keep waiting. */
export function recoveryDelayMs(
  { missing, hasReplacement }: Census,
  mode: RecoverMode,
  leaseMs: number,
): number {
  const areGone = missing.every((each) => each === "ended" || (each === "unlisted" && hasReplacement));
  if (mode === "never" || (mode === "replaced" && !areGone)) return Number.POSITIVE_INFINITY;
  return (missing.length === 1 && missing[0] === "ended" ? PAIR_WAIT_LEASES : WAIT_LEASES) * leaseMs;
}
