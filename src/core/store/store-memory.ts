// Keeps the off-heap store within its memory budget: decides when the reclaimer works, and how much.

import { GhostQueue } from "./ghost-queue.ts";
import type { RecordTable } from "./record-table.ts";
import { LOCKS, PINNED, type Queue, TRANSACTIONS } from "./segment-log.ts";
import type { SegmentPool } from "./segment-pool.ts";
import type { SegmentReclaimer } from "./segment-reclaimer.ts";
import { RESERVED_SHARE_MAX } from "./store.ts";
import { INDEX_BYTES, type StoredKind, storedRoom, type UnevictableUsage } from "./unevictable-budget.ts";

/** The largest share of the memory budget that one entry may take. */
const ENTRY_SHARE_MAX = 0.5;

/** The most bytes that a record's header and padding add to its key and (unchunked) value. */
const RECORD_EXTRA_BYTES = 64;

/** Segments kept free before each write, for index growth and for records that compaction moves. */
const FREE_MIN = 4;
/** When less than this share of the segments is free, every write also compacts or evicts a little. */
const FREE_SHARE = 1 / 64;
/** When memory is short, a write compacts or evicts from `PACE_MIN` to `PACE_MAX` times its own size. */
const PACE_MIN = 2;
const PACE_MAX = 24;
/**
 * The largest share of memory that is kept free for large values. Each sweep multiplies the amount kept free
 * by `LARGE_DECAY`, which halves that amount in about a minute without large values.
 */
const LARGE_SHARE_MAX = 1 / 16;
const LARGE_DECAY = 0.9995;
/** Compacting or evicting this many bytes (about one record) costs one unit of a sweep's work budget. */
const RECLAIM_PER_UNIT = 512;
/** The share of the memory budget that may stay allocated while unused. Any more is released gradually. */
const IDLE_SHARE = 1 / 16;
/** After a failed memory allocation, try again after this many sweeps (one to a few seconds). */
const SWEEPS_PER_REFUSAL = 50;
/** An overdraft grows by this share of the memory at a time, because each step follows a futile search. */
const OVERDRAFT_STEP_SHARE = 1 / 64;
/** An overdraft is repaid while more than this share of the memory is free or evictable. */
const REPAID_ABOVE_SHARE = 1 / 16;

export class StoreMemory {
  readonly entryBytesMax: number;
  /** The largest key plus value, in bytes, that `Store.mergePacked` accepts. */
  readonly packedBytesMax: number;
  readonly #table: RecordTable;
  readonly #pool: SegmentPool;
  readonly #reclaimer: SegmentReclaimer;
  readonly #bytesMax: number;
  readonly #freeWanted: number;
  /** Bytes of the memory budget that {@link reserve} set aside for the node's other data. */
  #reservedBytes = 0;
  /** How many segments to keep free for the next large value. Follows recent sizes, and decays slowly. */
  #largeWanted = 0;
  #sweeps = 0;

  constructor(table: RecordTable, reclaimer: SegmentReclaimer, bytesMax: number) {
    this.#table = table;
    this.#pool = table.log.pool;
    this.#reclaimer = reclaimer;
    this.#bytesMax = bytesMax;
    const { countMax, segmentBytes } = this.#pool;
    this.entryBytesMax = Math.min(bytesMax * ENTRY_SHARE_MAX, (countMax - 2 * FREE_MIN) * segmentBytes);
    this.packedBytesMax = Math.min(this.entryBytesMax, segmentBytes / 2) - RECORD_EXTRA_BYTES;
    this.#freeWanted = Math.max(FREE_MIN + 2, Math.floor(countMax * FREE_SHARE));
  }

  /** Frees enough segments for a value of this size. Returns false if that is impossible. */
  makeRoom(valueBytes: number): boolean {
    const pool = this.#pool;
    const needed = FREE_MIN + this.#table.segmentsFor(valueBytes) - 3;
    this.#limitPool();
    pool.preallocate(Math.max(needed, this.#freeWanted));
    // Do not evict for a value that cannot fit anyway.
    if (needed > pool.usableCount) return false;
    const shortage = this.#freeWanted - pool.freeCount;
    if (shortage > 0) {
      const bytes = 256 + valueBytes;
      const pace =
        PACE_MIN + ((PACE_MAX - PACE_MIN) * Math.min(shortage, this.#freeWanted)) / this.#freeWanted;
      this.#reclaimer.work(Math.min(bytes, pool.segmentBytes) * pace);
    }
    // Making room for a large value is slow, so keep enough segments free for another value of this size.
    if (needed > FREE_MIN) {
      this.#largeWanted = Math.min(Math.max(this.#largeWanted, needed), pool.countMax * LARGE_SHARE_MAX);
    }
    return pool.freeCount >= needed || this.#reclaimer.free(needed);
  }

  /** Sets the pool's memory limit: the budget, minus reserved bytes and the table of evicted keys' hashes. */
  #limitPool(): void {
    const { ghosts } = this.#reclaimer;
    const ghostBytes = Math.max(ghosts.bytes, GhostQueue.bytesFor(this.#table.ledger.total));
    const bytesMax = this.#bytesMax - ghostBytes - this.#reservedBytes;
    this.#pool.setLimit(Math.floor(bytesMax / this.#pool.segmentBytes));
  }

  /** Like {@link makeRoom}, but overdraws the budget if nothing can be freed. */
  makeOwedRoom(valueBytes: number): boolean {
    const step = Math.ceil(this.#pool.countMax * OVERDRAFT_STEP_SHARE);
    while (!this.makeRoom(valueBytes)) if (!this.#pool.maybeOverdraw(step)) return false;
    return true;
  }

  /** An overdraft is for gaps and the index. The records must fit, as in any store of this size. */
  roomFor(kind: StoredKind): number {
    const log = this.#table.log;
    const liveBytes = log.liveBytes(PINNED) + log.liveBytes(LOCKS) + log.liveBytes(TRANSACTIONS);
    const liveBytesMax = (this.#pool.countMax - FREE_MIN / 2) * this.#pool.segmentBytes;
    return Math.min(liveBytesMax - liveBytes, storedRoom(kind, this.unevictableUsage()));
  }

  /** Frees segments for the next writes, within a budget of work. Returns whether more are wanted. */
  sweep(budget: number): boolean {
    if (++this.#sweeps % SWEEPS_PER_REFUSAL === 0) this.#pool.retry();
    if (budget > 0) this.#largeWanted *= LARGE_DECAY;
    const freeGoal = Math.max(this.#freeWanted, this.#largeWanted);
    if (budget > 0) {
      if (this.#spareBytes() > this.#bytesMax * REPAID_ABOVE_SHARE) this.#pool.repay();
      this.#reclaimer.work(budget * RECLAIM_PER_UNIT, { freeGoal });
      this.#pool.maybeRelease(Math.ceil(this.#pool.countMax * IDLE_SHARE));
    }
    return this.#pool.freeCount < freeGoal;
  }

  reserve(bytes: number): boolean {
    if (bytes > this.#bytesMax * RESERVED_SHARE_MAX) return false;
    if (bytes > this.#reservedBytes && bytes > storedRoom("lock", this.unevictableUsage())) return false;
    this.#reservedBytes = bytes;
    return true;
  }

  unevictableUsage(): UnevictableUsage {
    const pinnedBytes = this.#indexedBytes(PINNED);
    const transactionBytes = this.#indexedBytes(TRANSACTIONS);
    const bytes = pinnedBytes + transactionBytes + this.#indexedBytes(LOCKS);
    const reservedBytes = this.#reservedBytes;
    return { bytesMax: this.#bytesMax, bytes, pinnedBytes, transactionBytes, reservedBytes };
  }

  #indexedBytes(queue: Queue): number {
    return this.#table.log.liveBytes(queue) + INDEX_BYTES * this.#table.log.liveRecords(queue);
  }

  /** The memory that is free or holds evictable values. */
  #spareBytes(): number {
    return this.#pool.freeCount * this.#pool.segmentBytes + this.#reclaimer.order.evictableBytes;
  }
}
