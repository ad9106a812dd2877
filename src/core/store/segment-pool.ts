// Arena allocator for the off-heap store: fixed-size segments, taken and returned by number. The log and the
// index pages share one pool, so memory moves freely between them and one limit bounds both.
//
// Consecutive segments share an arena, which is one ArrayBuffer. With a buffer per segment there would be
// thousands, and looking up a record's buffer would itself be a CPU cache miss. A 16 MiB arena can also be
// backed by 2 MiB huge pages where those are enabled, except for the unaligned parts at both ends. The
// operating system commits an arena's memory page by page, on first write. The store keeps some idle arenas
// for reuse, and releases the rest one at a time. The lowest segment numbers are taken first, so that the
// highest arenas become idle.

import { assert } from "../../base/assert.ts";
import { OVERDRAFT_SHARE_MAX } from "./unevictable-budget.ts";

const ARENA_SHIFT = 6;
/** The number of segments in one arena (one ArrayBuffer). */
export const ARENA_SEGMENTS = 1 << ARENA_SHIFT;

/** Record addresses count in units of this many bytes. */
const UNIT_BYTES = 8;

/** Returns a zeroed buffer of that size, or `undefined` if the system is out of memory. */
export type AllocateMemory = (bytes: number) => ArrayBuffer | undefined;

const NO_WORDS = new Int32Array(0);
const NO_BYTES = new Uint8Array(0);
const NO_VIEW = new DataView(NO_BYTES.buffer);

/** Allocates segments, numbered from 0, and translates addresses into positions in arenas. */
export class SegmentPool {
  readonly segmentBytes: number;
  /** The most segments that can be in use without an overdraft. */
  readonly countMax: number;
  /** How many segments are lent on top of {@link countMax} and of the limit. */
  #overdraft = 0;
  readonly #overdraftMax: number;
  /** Every segment's number is below this. */
  readonly numberMax: number;
  /** Each arena (large buffer) as 32-bit words, as bytes and as a DataView. Empty once it is released. */
  readonly words: Int32Array[] = [];
  readonly bytes: Uint8Array[] = [];
  readonly views: DataView[] = [];
  /** By segment: 1 if its memory is allocated but not in use. */
  readonly #isIdle: Uint8Array;
  /** By arena: how many of its segments are allocated but not in use. */
  readonly #idleIn: Uint8Array;
  /** The search for a free segment starts here: no lower-numbered segment is free. */
  #idleFrom = 0;
  #idleCount = 0;
  /** Arenas whose memory was released. */
  readonly #releasedArenas: number[] = [];
  readonly #segmentWords: number;
  /** How many low bits of a record's address hold its offset within its segment. */
  readonly #unitBits: number;
  readonly #arenaBits: number;
  readonly #arenaMask: number;
  #inUse = 0;
  #limit: number;
  readonly #allocate: AllocateMemory;
  #isRefused = false;

  constructor(segmentBytes: number, countMax: number, allocate: AllocateMemory = allocateMemory) {
    this.segmentBytes = segmentBytes;
    this.#allocate = allocate;
    this.#segmentWords = segmentBytes / 4;
    this.#unitBits = Math.log2(segmentBytes / UNIT_BYTES);
    this.#arenaBits = this.#unitBits + ARENA_SHIFT;
    this.#arenaMask = 2 ** this.#arenaBits - 1;
    this.countMax = countMax;
    const addressable = 2 ** (32 - this.#unitBits);
    this.#overdraftMax = Math.min(Math.ceil(countMax * OVERDRAFT_SHARE_MAX), addressable - countMax);
    const arenas = Math.ceil((countMax + this.#overdraftMax) / ARENA_SEGMENTS);
    this.numberMax = arenas * ARENA_SEGMENTS;
    this.#isIdle = new Uint8Array(this.numberMax);
    this.#idleIn = new Uint8Array(arenas);
    this.#limit = countMax;
  }

  /** Sets how many segments may be in use, at most {@link countMax}. An overdraft comes on top. */
  setLimit(limit: number): void {
    this.#limit = Math.min(limit, this.countMax) + this.#overdraft;
  }

  /** Raises the limit by up to `count` segments. Returns false if the overdraft is at its maximum. */
  maybeOverdraw(count: number): boolean {
    const lent = Math.min(count, this.#overdraftMax - this.#overdraft);
    this.#overdraft += lent;
    this.#limit += lent;
    return lent > 0;
  }

  /** Lowers the overdraft, if there is one, by a segment that is free. */
  repay(): void {
    if (this.#overdraft === 0 || this.freeCount <= 0) return;
    this.#overdraft--;
    this.#limit--;
  }

  get inUse(): number {
    return this.#inUse;
  }

  /** How many more segments may be taken; negative after the limit was lowered. */
  get freeCount(): number {
    const count = this.#limit - this.#inUse;
    return this.#isRefused ? Math.min(count, this.#idleCount) : count;
  }

  /** The most segments that can be in use: the limit, or fewer after a memory allocation has failed. */
  get usableCount(): number {
    return this.#isRefused ? Math.min(this.#limit, this.#inUse + this.#idleCount) : this.#limit;
  }

  /** Whether at least two more segments are available if the soft limit ({@link setLimit}) is ignored. */
  get hasReserve(): boolean {
    return this.#isRefused ? this.#idleCount > 1 : this.#inUse < this.countMax + this.#overdraft - 1;
  }

  /** How many segments are allocated but not in use. */
  get idleCount(): number {
    return this.#idleCount;
  }

  /** An exclusive upper bound on the numbers of the segments allocated so far. */
  get numberEnd(): number {
    return this.words.length << ARENA_SHIFT;
  }

  /** The segment of an address. An address packs a segment and an offset, in 8-byte units, into an int32. */
  segmentOf(address: number): number {
    return address >>> this.#unitBits;
  }

  /** The index of the address's first word within its arena. */
  wordOf(address: number): number {
    return (address & this.#arenaMask) << 1;
  }

  /** The arena (buffer) that holds the address, as 32-bit words. */
  wordsAt(address: number): Int32Array {
    return this.words[address >>> this.#arenaBits]!;
  }

  bytesAt(address: number): Uint8Array {
    return this.bytes[address >>> this.#arenaBits]!;
  }

  viewAt(address: number): DataView {
    return this.views[address >>> this.#arenaBits]!;
  }

  /** Converts `at`, an even word index in the buffer that holds the segment, to a record address. */
  addressOf(segment: number, at: number): number {
    return ((segment << this.#unitBits) & ~this.#arenaMask) | (at >>> 1);
  }

  /** The arena (buffer) that holds the segment, as 32-bit words. */
  wordsOf(segment: number): Int32Array {
    return this.words[segment >>> ARENA_SHIFT]!;
  }

  /** The index of the segment's first word in its arena. */
  startOf(segment: number): number {
    return (segment & (ARENA_SEGMENTS - 1)) * this.#segmentWords;
  }

  /** Allocates arenas until `count` segments are available, or an allocation fails. */
  preallocate(count: number): void {
    while (!this.#isRefused && this.#idleCount < count && this.#canAddArena()) {
      // If even the first allocation fails, throw: the store has no memory that eviction could free.
      const buffer =
        this.#allocate(this.#arenaBytes()) ?? (this.words.length === 0 ? this.#allocateOrThrow() : undefined);
      if (buffer === undefined) this.#isRefused = true;
      else this.#addArena(buffer);
    }
  }

  /** Tries again to allocate memory after the system refused an allocation. */
  retry(): void {
    if (!this.#isRefused) return;
    this.#isRefused = false;
    this.preallocate(this.#idleCount + 1);
  }

  /** Takes a free segment, without zeroing it. Ignores the soft limit ({@link setLimit}). */
  take(): number {
    assert(this.#inUse < this.countMax + this.#overdraft, "a free segment in the pool");
    this.#inUse++;
    if (this.#idleCount === 0) this.#addArena(this.#allocateOrThrow());
    const segment = this.#isIdle.indexOf(1, this.#idleFrom);
    this.#isIdle[segment] = 0;
    this.#idleIn[segment >>> ARENA_SHIFT]!--;
    this.#idleFrom = segment + 1;
    this.#idleCount--;
    return segment;
  }

  give(segment: number): void {
    this.#inUse--;
    this.#isIdle[segment] = 1;
    this.#idleIn[segment >>> ARENA_SHIFT]!++;
    this.#idleCount++;
    if (segment < this.#idleFrom) this.#idleFrom = segment;
  }

  /** Frees one unused arena (buffer of 64 segments), if at least `keep` spare segments remain afterwards. */
  maybeRelease(keep: number): boolean {
    if (this.#idleCount < keep + ARENA_SEGMENTS) return false;
    const arena = this.#idleIn.lastIndexOf(ARENA_SEGMENTS);
    if (arena === -1) return false;
    this.#setIdle(arena, 0);
    this.words[arena] = NO_WORDS;
    this.bytes[arena] = NO_BYTES;
    this.views[arena] = NO_VIEW;
    this.#releasedArenas.push(arena);
    return true;
  }

  #arenaBytes(): number {
    return this.segmentBytes * ARENA_SEGMENTS;
  }

  #canAddArena(): boolean {
    return this.#releasedArenas.length > 0 || this.numberEnd < this.countMax + this.#overdraft;
  }

  /** Allocates a buffer of segments, and throws if out of memory. For callers that cannot back out. */
  #allocateOrThrow(): ArrayBuffer {
    return new ArrayBuffer(this.#arenaBytes());
  }

  #addArena(buffer: ArrayBuffer): void {
    const arena = this.#releasedArenas.pop() ?? this.words.length;
    this.words[arena] = new Int32Array(buffer);
    this.bytes[arena] = new Uint8Array(buffer);
    this.views[arena] = new DataView(buffer);
    this.#setIdle(arena, 1);
    this.#idleFrom = Math.min(this.#idleFrom, arena << ARENA_SHIFT);
  }

  /** Marks an arena's segments as free after the arena is allocated, or as unavailable after its release. */
  #setIdle(arena: number, isIdle: 0 | 1): void {
    this.#isIdle.fill(isIdle, arena << ARENA_SHIFT, (arena + 1) << ARENA_SHIFT);
    this.#idleIn[arena] = isIdle * ARENA_SEGMENTS;
    this.#idleCount += isIdle === 1 ? ARENA_SEGMENTS : -ARENA_SEGMENTS;
  }
}

function allocateMemory(bytes: number): ArrayBuffer | undefined {
  try {
    return new ArrayBuffer(bytes);
  } catch {
    return undefined;
  }
}
