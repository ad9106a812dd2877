// The options of the off-heap store, with their defaults and ranges.

import { invalidOption } from "../../base/errors.ts";
import type { EvictionPolicy } from "./store.ts";

/** The largest store: record addresses have 32 bits and count in units of 8 bytes. */
const BYTES_MAX = 2 ** 35;
const SEGMENT_BYTES_MIN = 512;
/** The largest segment size. Emptying such a segment of 100-byte entries takes half a millisecond. */
const SEGMENT_BYTES_MAX = 256 * 1024;
const SEGMENTS_WANTED = 256;
const TOMBSTONE_SHARE_MAX = 0.5;

export interface SegmentStoreOptions {
  /**
   * Memory for records, index and the hashes of evicted keys, in bytes: a safe integer from 1 to 32 GiB. One
   * entry takes at most half of it. Per-slot state takes a fixed megabyte on top.
   */
  readonly bytesMax: number;
  /**
   * The share of `bytesMax` for tombstones, 0 to 0.5; beyond it the oldest are dropped early. A lower share
   * leaves more room for values. But a delayed write is then refused more often, because without the
   * tombstone the store cannot tell whether the key was deleted.
   * @default 0.05
   */
  readonly tombstoneShare?: number;
  /**
   * How long a tombstone is kept, in ms (at least 1). The time starts when the delete arrives or the value
   * expires. Must exceed the time that hints are kept. @default 15 minutes
   */
  readonly tombstoneTtlMs?: number;
  /**
   * Size of a memory segment in bytes: a power of two from 512 to 262,144. Larger segments waste less space,
   * but each takes longer to compact. A key may take at most a third of a segment.
   * @default 1/256 of `bytesMax`, but from 1 KiB to 256 KiB
   */
  readonly segmentBytes?: number;
  /** @default "all" */
  readonly eviction?: EvictionPolicy;
  /** Whether to count the values that have a TTL, which takes a megabyte. @default false */
  readonly countsExpiring?: boolean;
}

/** Fills in the defaults. @throws {CacheError} ERR_INVALID_OPTION when an option is out of range */
export function resolveSegmentStoreOptions(options: SegmentStoreOptions): Required<SegmentStoreOptions> {
  const { bytesMax, tombstoneShare = 0.05, tombstoneTtlMs = 15 * 60_000 } = options;
  if (!Number.isSafeInteger(bytesMax) || bytesMax < 1 || bytesMax > BYTES_MAX)
    throw invalidOption("bytesMax", `a safe integer from 1 to ${BYTES_MAX}`, bytesMax);
  const { segmentBytes = defaultSegmentBytes(bytesMax), eviction = "all", countsExpiring = false } = options;
  if (!(tombstoneShare >= 0 && tombstoneShare <= TOMBSTONE_SHARE_MAX))
    throw invalidOption("tombstoneShare", `a number from 0 to ${TOMBSTONE_SHARE_MAX}`, tombstoneShare);
  if (!Number.isSafeInteger(tombstoneTtlMs) || tombstoneTtlMs < 1)
    throw invalidOption("tombstoneTtlMs", "a safe integer from 1", tombstoneTtlMs);
  const isPower = Number.isSafeInteger(segmentBytes) && Number.isInteger(Math.log2(segmentBytes));
  if (!isPower || segmentBytes < SEGMENT_BYTES_MIN || segmentBytes > SEGMENT_BYTES_MAX)
    throw invalidOption("segmentBytes", "a power of two from 512 to 262144", segmentBytes);
  return Object.freeze({ bytesMax, tombstoneShare, tombstoneTtlMs, segmentBytes, eviction, countsExpiring });
}

function defaultSegmentBytes(bytesMax: number): number {
  let bytes = 1024;
  while (bytes < SEGMENT_BYTES_MAX && bytes * SEGMENTS_WANTED < bytesMax) bytes *= 2;
  return bytes;
}
