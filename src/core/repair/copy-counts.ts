// What the status reports about copy jobs: the data received, and the progress.

/** The entries that this process has copied from other members, and the bytes of their keys and values. */
export interface CopyCounts {
  entriesTotal: number;
  bytesTotal: number;
  /** The finished copy job with the most entries, as a measure of copy speed. Initially all zeros. */
  largest: CopyPace;
}

export interface CopyPace {
  readonly entries: number;
  readonly bytes: number;
  readonly ms: number;
}

/** How far this node is with copying its new slots, before or after a ring change. Times are monotonic. */
export interface CopyProgress {
  readonly slotsDone: number;
  readonly slotsReceived: number;
  readonly slotsTotal: number;
  readonly sinceMs: number;
}

export function noCopies(): CopyCounts {
  return { entriesTotal: 0, bytesTotal: 0, largest: { entries: 0, bytes: 0, ms: 0 } };
}
