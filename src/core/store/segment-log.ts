// Log-structured storage for the off-heap store: records are appended to segments, and segments form queues,
// oldest first. The queues are those of S3-FIFO, so the log order is the eviction order and costs no bytes
// per entry.
//
// A reference (`ref`) is a record's address in the segment pool: a signed 32-bit integer, 0 for none. It
// changes when the record moves, so only the key index and the chunk lists of large values hold references.
//
// Invariants:
// 1. A segment used by the log is in exactly one queue. It is open (takes appends), receiving (takes the
//    records that compaction moves), or closed.
// 2. A segment's `live` is the total size of its records not marked dead. At 0 the segment returns to the
//    pool immediately.
// 3. A segment's `dueMs` is at or before the due time of each of its live records.

import { assert } from "../../base/assert.ts";
import { DEAD, sizeAt } from "./record-layout.ts";
import type { SegmentPool } from "./segment-pool.ts";

/** IDs of the segment queues. `eviction-order.ts` names those whose values are evicted. */
export const PINNED = 1;
export const SMALL = 2;
export const MAIN = 3;
export const TOMBSTONES = 4;
export const TRANSACTIONS = 5;
export const LOCKS = 6;
export const LAST_SMALL = 7;
export const LAST_MAIN = 8;
export const SHELTER = 9;
const QUEUE_COUNT = 10;
export type Queue =
  | typeof PINNED
  | typeof SMALL
  | typeof MAIN
  | typeof TOMBSTONES
  | typeof TRANSACTIONS
  | typeof LOCKS
  | typeof LAST_SMALL
  | typeof LAST_MAIN
  | typeof SHELTER;

/** Words in a CPU cache line. */
const LINE_WORDS = 16;
/** The segment number that means "no segment". */
export const NONE = -1;
/** The first 8 bytes of a segment stay unused, so that no record has the address 0. */
export const FIRST_OFFSET = 8;

/** Appends records to memory segments, and tracks each segment's queue, live bytes and earliest expiry. */
export class SegmentLog {
  readonly pool: SegmentPool;
  readonly #segmentBytes: number;

  /** The queue that each segment belongs to. The following arrays are also indexed by segment. */
  readonly #queue: Uint8Array;
  readonly #used: Int32Array;
  readonly #live: Int32Array;
  readonly #older: Int32Array;
  readonly #newer: Int32Array;
  readonly #births: Uint32Array;
  /** Each segment's position in its queue: increases from the oldest segment to the newest. */
  readonly #ranks: Float64Array;
  readonly dueMs: Float64Array;

  /** The oldest segment of each queue. The following arrays are also indexed by queue. */
  readonly #oldest = new Int32Array(QUEUE_COUNT).fill(NONE);
  readonly #newest = new Int32Array(QUEUE_COUNT).fill(NONE);
  readonly #open = new Int32Array(QUEUE_COUNT).fill(NONE);
  readonly #receiving = new Int32Array(QUEUE_COUNT).fill(NONE);
  readonly #liveBytes = new Float64Array(QUEUE_COUNT);
  readonly #liveRecords = new Float64Array(QUEUE_COUNT);
  readonly #segments = new Int32Array(QUEUE_COUNT);
  #killed = 0;
  #lastRank = 0;

  constructor(pool: SegmentPool) {
    this.pool = pool;
    this.#segmentBytes = pool.segmentBytes;
    this.#queue = new Uint8Array(pool.numberMax);
    this.#used = new Int32Array(pool.numberMax);
    this.#live = new Int32Array(pool.numberMax);
    this.#older = new Int32Array(pool.numberMax).fill(NONE);
    this.#newer = new Int32Array(pool.numberMax).fill(NONE);
    this.#births = new Uint32Array(pool.numberMax);
    this.#ranks = new Float64Array(pool.numberMax);
    this.dueMs = new Float64Array(pool.numberMax).fill(Number.POSITIVE_INFINITY);
  }

  segmentOf(ref: number): number {
    return this.pool.segmentOf(ref);
  }

  /** The index of the record's first 32-bit word in its arena (the buffer that holds its segment). */
  wordOf(ref: number): number {
    return this.pool.wordOf(ref);
  }

  /** The arena (buffer) that holds the record, as 32-bit words. {@link bytesOf} returns it as bytes. */
  wordsOf(ref: number): Int32Array {
    return this.pool.wordsAt(ref);
  }

  bytesOf(ref: number): Uint8Array {
    return this.pool.bytesAt(ref);
  }

  /**
   * Prefetches `count` records, starting at index `from`, into the CPU cache, so that their cache misses
   * overlap. The meaningless result keeps the compiler from eliminating the loads.
   */
  prefetch(refs: readonly number[], from: number, count: number): number {
    const end = Math.min(refs.length, from + count);
    let sum = 0;
    for (let index = from; index < end; index++) {
      const words = this.wordsOf(refs[index]!);
      const at = this.wordOf(refs[index]!);
      // Reading past the end of the array is harmless: it yields `undefined`, which XOR treats as 0.
      sum ^= words[at]! ^ words[at + LINE_WORDS]! ^ words[at + 2 * LINE_WORDS]!;
    }
    return sum;
  }

  /** The index, within its arena, of the word at byte `offset` of the segment. */
  wordAt(segment: number, offset: number): number {
    return this.pool.startOf(segment) + (offset >> 2);
  }

  /** The address of the segment's record that begins at word `at` of the segment's arena. */
  refOf(segment: number, at: number): number {
    return this.pool.addressOf(segment, at);
  }

  queueOf(ref: number): Queue {
    return this.#queue[this.segmentOf(ref)] as Queue; // a record's segment is always in a queue
  }

  /** The queue that the segment belongs to; 0 if the segment holds no records. */
  queueOfSegment(segment: number): Queue | 0 {
    return this.#queue[segment] as Queue | 0;
  }

  /** Increases each time the segment is reused, so that a paused scan can detect that its cursor is stale. */
  birthOf(segment: number): number {
    return this.#births[segment]!;
  }

  /** Whether the segment is still in use, and has not been reused since {@link birthOf} returned `birth`. */
  isCurrent(segment: number, birth: number): boolean {
    return segment !== NONE && this.#queue[segment] !== 0 && this.#births[segment] === birth;
  }

  /** The byte offset just past the segment's last record. */
  usedOf(segment: number): number {
    return this.#used[segment]!;
  }

  liveOf(segment: number): number {
    return this.#live[segment]!;
  }

  liveBytes(queue: Queue): number {
    return this.#liveBytes[queue]!;
  }

  liveRecords(queue: Queue): number {
    return this.#liveRecords[queue]!;
  }

  oldest(queue: Queue): number {
    return this.#oldest[queue]!;
  }

  /** How many segments were appended to any queue after this one. */
  ageOf(segment: number): number {
    return this.#lastRank - this.#ranks[segment]!;
  }

  /** The least age of the segment's records, which came before the next segment of its queue began. */
  ageOfNewestIn(segment: number): number {
    const newer = this.#newer[segment]!;
    return newer === NONE ? 0 : this.ageOf(newer);
  }

  isClosed(segment: number): boolean {
    const queue = this.#queue[segment]!;
    return queue !== 0 && this.#open[queue] !== segment && this.#receiving[queue] !== segment;
  }

  /** Bytes in closed segments that no live record uses: the most that compaction could reclaim. */
  get deadBytes(): number {
    let dead = 0;
    for (let queue = PINNED; queue < QUEUE_COUNT; queue++) {
      dead += this.#segments[queue]! * this.#segmentBytes - this.#liveBytes[queue]!;
      for (const segment of [this.#open[queue]!, this.#receiving[queue]!]) {
        if (segment !== NONE) dead -= this.#segmentBytes - this.#live[segment]!;
      }
    }
    return dead;
  }

  /** The free bytes in the segment to which the queue currently appends. */
  roomIn(queue: Queue): number {
    const segment = this.#open[queue]!;
    return segment === NONE ? 0 : this.#segmentBytes - this.#used[segment]!;
  }

  /** Allocates space for a record at the end of the queue, in a new segment if the current one is full. */
  append(queue: Queue, size: number): number {
    let segment = this.#open[queue]!;
    if (segment === NONE || this.#used[segment]! + size > this.#segmentBytes) {
      segment = this.#begin(queue);
      this.#linkNewest(segment, queue);
      this.#open[queue] = segment;
    }
    return this.#advance(segment, size);
  }

  /**
   * Allocates space for a record that compaction moves out of the segment `beside`. Segments are evicted in
   * queue order, so the target segment is placed next to `beside`: the record then keeps its place in line.
   */
  appendBeside(beside: number, size: number): number {
    const queue = this.#queue[beside]!;
    let segment = this.#receiving[queue]!;
    if (segment === NONE || this.#used[segment]! + size > this.#segmentBytes) {
      segment = this.#begin(queue as Queue); // `beside` is in use
      this.#linkBefore(segment, beside);
      this.#receiving[queue] = segment;
    } else if (this.#ranks[segment]! < this.#ranks[beside]!) {
      this.#unlink(segment);
      this.#linkBefore(segment, beside);
    }
    return this.#advance(segment, size);
  }

  close(segment: number): void {
    const queue = this.#queue[segment]!;
    if (this.#open[queue] === segment) this.#open[queue] = NONE;
    if (this.#receiving[queue] === segment) this.#receiving[queue] = NONE;
  }

  /** Lowers the segment's earliest expiry time to `dueMs`, so that the sweeper visits it in time. */
  noteDue(segment: number, dueMs: number): void {
    if (dueMs < this.dueMs[segment]!) this.dueMs[segment] = dueMs;
  }

  /** Marks a record dead, and returns its segment to the pool if no live record remains there. */
  kill(ref: number): void {
    const segment = this.segmentOf(ref);
    const words = this.wordsOf(ref);
    const at = this.wordOf(ref);
    assert((words[at]! & DEAD) === 0, "a live record");
    const size = sizeAt(words, at);
    words[at] = words[at]! | DEAD;
    this.#killed++;
    this.#liveBytes[this.#queue[segment]!]! -= size;
    this.#liveRecords[this.#queue[segment]!]!--;
    this.#live[segment]! -= size;
    if (this.#live[segment] === 0) this.#give(segment);
  }

  /** How many records were ever removed or moved. While it is unchanged, record addresses stay valid. */
  get killed(): number {
    return this.#killed;
  }

  /** The closed segment with the fewest live bytes, or {@link NONE}. Scans all segments. */
  emptiest(): number {
    let best = NONE;
    let least = this.#segmentBytes + 1;
    const queues = this.#queue;
    const live = this.#live;
    const count = this.pool.numberEnd;
    for (let segment = 0; segment < count; segment++) {
      if (queues[segment] === 0 || live[segment]! >= least || !this.isClosed(segment)) continue;
      least = live[segment]!;
      best = segment;
    }
    return best;
  }

  #begin(queue: Queue): number {
    const segment = this.pool.take();
    this.#queue[segment] = queue;
    this.#used[segment] = FIRST_OFFSET;
    this.#births[segment]!++;
    this.#segments[queue]!++;
    return segment;
  }

  #advance(segment: number, size: number): number {
    const offset = this.#used[segment]!;
    assert(offset + size <= this.#segmentBytes, "a record that fits into a segment");
    this.#used[segment] = offset + size;
    this.#live[segment]! += size;
    this.#liveBytes[this.#queue[segment]!]! += size;
    this.#liveRecords[this.#queue[segment]!]!++;
    return this.refOf(segment, this.wordAt(segment, offset));
  }

  #linkNewest(segment: number, queue: Queue): void {
    const before = this.#newest[queue]!;
    this.#ranks[segment] = ++this.#lastRank;
    this.#older[segment] = before;
    this.#newer[segment] = NONE;
    if (before === NONE) this.#oldest[queue] = segment;
    else this.#newer[before] = segment;
    this.#newest[queue] = segment;
  }

  #linkBefore(segment: number, next: number): void {
    const queue = this.#queue[next]!;
    const before = this.#older[next]!;
    this.#ranks[segment] = this.#ranks[next]!;
    this.#older[segment] = before;
    this.#newer[segment] = next;
    this.#older[next] = segment;
    if (before === NONE) this.#oldest[queue] = segment;
    else this.#newer[before] = segment;
  }

  #unlink(segment: number): void {
    const queue = this.#queue[segment]!;
    const older = this.#older[segment]!;
    const newer = this.#newer[segment]!;
    if (older === NONE) this.#oldest[queue] = newer;
    else this.#newer[older] = newer;
    if (newer === NONE) this.#newest[queue] = older;
    else this.#older[newer] = older;
  }

  #give(segment: number): void {
    const queue = this.#queue[segment]!;
    this.#unlink(segment);
    this.close(segment);
    this.#queue[segment] = 0;
    this.#segments[queue]!--;
    this.dueMs[segment] = Number.POSITIVE_INFINITY;
    this.pool.give(segment);
  }
}
