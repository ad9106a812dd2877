// Marks name rare branches that were once wrong. A simulated regression test must reach its mark, so it fails
// when a changed schedule makes it miss the race. Outside tests nobody listens, and a mark does nothing.

export type Mark =
  | "reads reported to a pre-copying node"
  | "stop waits for a joining node"
  | "stop waits for a copying member"
  | "ring change held back by a stop"
  | "snapshots merged during a stuck copy"
  | "eviction waits for snapshots"
  | "kept place in a queued member table"
  | "trusted snapshot merged with all members"
  | "former member rejoins as a newcomer"
  | "founder outlived a cluster"
  | "namesake at the same address"
  | "warm-up cancelled by a rejoin"
  | "late write under an early ballot"
  | "isolation ends without a ring"
  | "absence hidden by a full purge log"
  | "displaced node meets restarted members"
  | "displaced node finds its namesake awaited";

/** `entry` names the version that the branch decides on, if any. */
type Listener = (name: Mark, entry?: { readonly key: string; readonly version: number }) => void;

let listener: Listener | undefined;

export function mark(name: Mark, isReached = true, entry?: Parameters<Listener>[1]): void {
  if (isReached) listener?.(name, entry);
}

/** Replaces the one listener. */
export function listenToMarks(next: Listener): void {
  listener = next;
}
