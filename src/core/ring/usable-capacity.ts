// How much a cluster can hold. A key is evicted on all its replicas, so the member that fills first sets the
// limit, however much memory the others have left.

import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";
import { formatBytes } from "../../base/text/units.ts";

/** Equal nodes differ by a few slots, so a smaller loss of memory is not worth a remark. */
const UNUSED_PERCENT_MIN = 5;

/** A member's number of slot copies and its memory budget. */
export interface MemberMemory {
  readonly id: MemberId;
  readonly slotsReplicated: number;
  readonly memoryBytes?: number | undefined;
}

/** What a cluster holds before it evicts, if its entries are spread evenly over the slots. */
export interface UsableCapacity {
  /** The size of those entries with their metadata, counting each key once. */
  readonly bytes: number;
  /** The member that fills first. */
  readonly limitedBy: MemberId;
  /** The fraction of all members' memory that is then in use, 0 to 1. */
  readonly memoryShare: number;
}

/** Computes the capacity from the ring members whose memory is known; `undefined` if there is none. */
export function usableCapacity(members: readonly MemberMemory[]): UsableCapacity | undefined {
  let limit: { bytes: number; limitedBy: MemberId } | undefined;
  let [copies, memory] = [0, 0];
  for (const { id, slotsReplicated, memoryBytes } of members) {
    if (memoryBytes === undefined || slotsReplicated === 0) continue;
    const bytes = Math.floor((memoryBytes * SLOT_COUNT) / slotsReplicated);
    if (limit === undefined || bytes < limit.bytes) limit = { bytes, limitedBy: id };
    copies += slotsReplicated / SLOT_COUNT;
    memory += memoryBytes;
  }
  return limit && { ...limit, memoryShare: (limit.bytes * copies) / memory };
}

/** Describes a capacity for operators. */
export function describeCapacity({ bytes, limitedBy, memoryShare }: UsableCapacity): string {
  const unused = Number((100 * (1 - memoryShare)).toFixed(0));
  const limit =
    unused < UNUSED_PERCENT_MIN ? "" : ` (${limitedBy} fills first, which wastes ${unused} % of the memory)`;
  return `capacity ${formatBytes(bytes)}${limit}`;
}
