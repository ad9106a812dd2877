// Counts which paths a node's reads and writes have taken, for its status and metrics. A shift towards the
// costly paths tells an operator why the same traffic needs more processor time.

/** Why a node did not answer a read from its own copy alone. */
export type ReadObstacle =
  | "quorumMode"
  | "notFirst"
  | "copying"
  | "catchingUp"
  | "repairing"
  | "peerUnreachable";

/** Totals since the node started. */
export interface PathCounts {
  /** Reads answered alone, after a confirmation shared with other reads, and by a quorum read. */
  readonly reads: Record<"local" | "confirmed" | "quorum", number>;
  readonly readObstacles: Record<ReadObstacle, number>;
  /** Writes by the path on which they began here. A fast-path write counts on its first replica. */
  readonly writes: Record<"fast" | "forwarded" | "plain" | "paxos" | "transaction", number>;
  /** The Paxos prepare phases that writes have needed. */
  prepares: number;
}

export function noPathCounts(): PathCounts {
  return {
    reads: { local: 0, confirmed: 0, quorum: 0 },
    readObstacles: {
      quorumMode: 0,
      notFirst: 0,
      copying: 0,
      catchingUp: 0,
      repairing: 0,
      peerUnreachable: 0,
    },
    writes: { fast: 0, forwarded: 0, plain: 0, paxos: 0, transaction: 0 },
    prepares: 0,
  };
}

export function copyPathCounts({ reads, readObstacles, writes, prepares }: PathCounts): PathCounts {
  return { reads: { ...reads }, readObstacles: { ...readObstacles }, writes: { ...writes }, prepares };
}
