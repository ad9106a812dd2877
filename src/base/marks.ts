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
  | "displaced node meets restarted members"
  | "displaced node finds its namesake awaited";

let listener: ((name: Mark) => void) | undefined;

export function mark(name: Mark, isReached = true): void {
  if (isReached) listener?.(name);
}

/** Replaces the one listener. */
export function listenToMarks(next: (name: Mark) => void): void {
  listener = next;
}
