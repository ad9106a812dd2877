// The CPU cost of a call that `ringhold plan` assumes: a fixed part plus a part per KiB of the value.
//
// The constants describe load like that of `npm run bench -- production`, which prints the estimate beside
// the measured cost. One client that saturates the nodes is no guide: its large batches make calls several
// times cheaper.

import type { CallCosts } from "./capacity.ts";

/** Microseconds on three nodes together. Writes include deletes and increments. */
const COSTS = { readMicros: 120, writeMicros: 380, readMicrosPerKib: 5, writeMicrosPerKib: 30 } as const;

/** Returns the CPU time of a read and of a write, for values of this average size. */
export function estimateCosts(valueBytes: number): CallCosts {
  const kib = valueBytes / 1024;
  return {
    readMicros: COSTS.readMicros + kib * COSTS.readMicrosPerKib,
    writeMicros: COSTS.writeMicros + kib * COSTS.writeMicrosPerKib,
  };
}
