// Decides when the surviving nodes form a new cluster, after half or more of the members have gone missing.
//
// A missing member has either died or is behind a partition, and the survivors cannot see which. The
// `recover` option says what they accept as evidence that it has died:
// - `replaced`: a new node has come for each missing member. After `deadGraceMs` it is enough that survivors
//   and new nodes together are a majority. In a ring of two, a refused connection is evidence too: it shows
//   that the missing member's machine is reachable and its process is gone.
// - `always`: no evidence is needed, except that the member stays silent.
// - `never`: nothing. Only an operator can order a recovery.

import type { MembershipOptions, RecoverMode } from "../options.ts";

/** The wait before recovery, as a multiple of `leaseMs`. Above 1, so the missing nodes' leases expire. */
const WAIT_LEASES = 1.6;
/** Replaces {@link WAIT_LEASES} in a ring of two if the other node refuses connections, and so is down. */
const REFUSED_WAIT_LEASES = 0.6;

/** How many members are reachable, missing or waiting to join, as seen by one surviving node. */
export interface Census {
  /** Ring members that answer, including this node. */
  readonly survivors: number;
  /** Ring members that do not answer, and did not announce their shutdown. */
  readonly missing: number;
  /** How many of the missing members refuse connections. */
  readonly refusing: number;
  /** Live nodes that are waiting to join. */
  readonly newcomers: number;
}

export function isMajorityLost({ survivors, missing }: Census): boolean {
  return missing > 0 && survivors <= missing;
}

/** How long after losing the majority the survivors recover; `Infinity` if they keep waiting. */
export function recoveryDelayMs(
  { survivors, missing, refusing, newcomers }: Census,
  mode: RecoverMode,
  { leaseMs, deadGraceMs }: Pick<MembershipOptions, "leaseMs" | "deadGraceMs">,
): number {
  if (mode === "never") return Number.POSITIVE_INFINITY;
  if (survivors === 1 && missing === 1 && refusing === 1) return REFUSED_WAIT_LEASES * leaseMs;
  if (mode === "always" || newcomers >= missing) return WAIT_LEASES * leaseMs;
  return 2 * (survivors + newcomers) > survivors + missing ? deadGraceMs : Number.POSITIVE_INFINITY;
}
