// The off-heap, log-structured store: entries are records in segments outside the JavaScript heap. The
// garbage collector sees a few thousand buffers however many entries there are, so entries add no GC pauses
// or work.
//
// The parts: `segment-pool.ts` allocates memory, `segment-log.ts` appends records to queues of segments,
// `slot-index.ts` has a hash table per slot, `slot-counters.ts` has counts, digests and version bounds per
// slot, `record-table.ts` keeps these four consistent, `segment-reclaimer.ts` compacts and evicts, and
// `expiry-sweeper.ts` expires. This file implements the Store interface on top of them, by the rules in
// store.ts.
//
// Invariants, besides those rules:
// 1. Between calls, the segments in use plus the ghost table fit in the budget and its overdraft.
// 2. No returned value points into a segment: readers get copies, valid for as long as they hold them.
// 3. No call scans more than a few segments: larger jobs are amortised over the calls that follow. The
//    exceptions are storing a large value, which must free as much as it takes, and clearing a slot up to a
//    version older than some of its entries.

import { assert } from "../../base/assert.ts";
import { invalidOption } from "../../base/errors.ts";
import type { Hashes } from "../../base/hashing/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { databaseOf, isDatabasePrefix } from "../../base/keys/redis-key-encoding.ts";
import { emptyAtOf, headerOf } from "../collections/collection-format.ts";
import { type OpenCollection, wholeValueOf } from "../collections/open-collection.ts";
import { OUTLINE } from "../collections/selection.ts";
import type { SlotDigest } from "../messages/replicas.ts";
import { type Content, type Entry, VALUE_FORMAT } from "../messages/values.ts";
import {
  bareValue,
  dataVersionOf,
  freshUntil,
  hasMetadata,
  isEvictionExempt,
  isLock,
  isNegativeOrPlaceholder,
  mayBeEvictionExempt,
  withMetadataOf,
} from "../shared/entry-metadata.ts";
import {
  compareVersions,
  invalidatedEntryOf,
  isExpired,
  isPrepared,
  isRecordKey,
  isSameVersion,
  isUnevictable,
  tombstoneOf,
} from "./entry.ts";
import { ExpirySweeper } from "./expiry-sweeper.ts";
import { FINGERPRINT_BYTES, Fingerprints } from "./fingerprints.ts";
import { GhostQueue } from "./ghost-queue.ts";
import { type InvalidationRules, InvalidationTable } from "./invalidation-table.ts";
import { KeyBuffer } from "./key-buffer.ts";
import { PackedEntry } from "./packed-entry.ts";
import { entryOfPacked } from "./packed-records.ts";
import {
  countUseAt,
  DEAD,
  dueAt,
  formatAt,
  hashAt,
  originAt,
  REPORT_EPOCHS,
  reportedAt,
  setReportedAt,
  sizeAt,
  slotAt,
  TOMBSTONE,
  USES_MAX,
  usesAt,
  versionAt,
} from "./record-layout.ts";
import { RecordTable } from "./record-table.ts";
import {
  FIRST_OFFSET,
  LOCKS,
  MAIN,
  NONE,
  PINNED,
  type Queue,
  type SegmentLog,
  SMALL,
  TOMBSTONES,
  TRANSACTIONS,
} from "./segment-log.ts";
import { type AllocateMemory, SegmentPool } from "./segment-pool.ts";
import { SegmentReclaimer } from "./segment-reclaimer.ts";
import {
  type DroppedTombstone,
  type EntryHead,
  type EntrySink,
  type EvictionPolicy,
  type HashedVersion,
  headOf,
  type KeyObserver,
  type MergeOptions,
  type MergeResult,
  NO_WATCH,
  type Patch,
  type PurgeResult,
  RESERVED_SHARE_MAX,
  type RemovalCause,
  type SlotPart,
  type Store,
  type StoreListener,
  type StoreStats,
  type StoreWatch,
  type WalkPosition,
} from "./store.ts";
import { StoredCollections } from "./stored-collections.ts";
import { INDEX_BYTES, type StoredKind, storedRoom, type UnevictableUsage } from "./unevictable-budget.ts";
import { isValueHead } from "./value-head.ts";

/** The largest store: record addresses have 32 bits and count in units of 8 bytes. */
const BYTES_MAX = 2 ** 35;
const SEGMENT_BYTES_MIN = 512;
/** The largest segment size. Emptying such a segment of 100-byte entries takes half a millisecond. */
const SEGMENT_BYTES_MAX = 256 * 1024;
const SEGMENTS_WANTED = 256;

/** The largest share of the memory budget that one entry may take. */
const ENTRY_SHARE_MAX = 0.5;
const TOMBSTONE_SHARE_MAX = 0.5;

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
/** A hash slot with at most this many records is dropped at once. Larger ones are freed by a later scan. */
const EAGER_DROP_MAX = 8;
/** The share of the memory budget that may stay allocated while unused. Any more is released gradually. */
const IDLE_SHARE = 1 / 16;
/** After a failed memory allocation, try again after this many sweeps (one to a few seconds). */
const SWEEPS_PER_REFUSAL = 50;
/** An overdraft grows by this share of the memory at a time, because each step follows a futile search. */
const OVERDRAFT_STEP_SHARE = 1 / 64;
/** An overdraft is repaid while more than this share of the memory is free or evictable. */
const REPAID_ABOVE_SHARE = 1 / 16;

const STORED: MergeResult = Object.freeze({ status: "stored" });
const FULL: MergeResult = Object.freeze({ status: "full" });
const ABSENT: PurgeResult = Object.freeze({ status: "absent" });
const DONE: PurgeResult = Object.freeze({ status: "done" });
const NO_LISTENER: StoreListener = Object.freeze({ purged: () => {}, used: () => {}, idle: () => {} });

/** How many records are prefetched into the CPU cache at a time while iterating over a hash slot. */
const LOOK_AHEAD = 32;

const NO_SLOT = -1;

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

/** The S3-FIFO queue and the initial use count for a value that is being stored. */
interface Place {
  readonly queue: Queue;
  readonly uses: number;
}

/** An incoming entry that is newer than the stored entry of its key. */
interface Arrival {
  readonly slot: Slot;
  readonly hash: number;
  readonly entry: Entry;
  /** The address of the key's current record; 0 for none. */
  readonly held: number;
}

/** The {@link Store} that nodes use: off-heap, log-structured, with S3-FIFO eviction. */
export class SegmentStore implements Store {
  readonly #options: Readonly<Required<SegmentStoreOptions>>;
  readonly #tombstoneBytesMax: number;
  readonly #entryBytesMax: number;
  /** The largest key plus value, in bytes, that {@link mergePacked} accepts. */
  readonly #packedBytesMax: number;
  readonly #freeWanted: number;
  readonly #watch: StoreWatch;
  readonly #hashes: Hashes;
  #listener = NO_LISTENER;
  #observer: KeyObserver | undefined;
  /**
   * The current epoch, which {@link reportNextReads} advances. Once an entry's use count is at its maximum,
   * the listener is told of only one read of that entry per epoch.
   */
  #reportEpoch = 1;
  readonly #pool: SegmentPool;
  readonly #recordTable: RecordTable;
  readonly #collections: StoredCollections;
  readonly #log: SegmentLog;
  readonly #reclaimer: SegmentReclaimer;
  readonly invalidations = new InvalidationTable();
  /** The last wall time that a caller passed. */
  #wallMs = 0;
  readonly #sweeper: ExpirySweeper;
  /** A reusable buffer for the encoded key that the store is currently working on. */
  readonly #key: KeyBuffer;
  /**
   * This and the next two fields cache the last key lookup. When the store changes, this field is set to
   * `NO_SLOT`, which invalidates the cached lookup.
   */
  #foundSlot = NO_SLOT;
  #foundKey = "";
  #found = 0;
  readonly #packed = new PackedEntry();
  /** Reused for each batch, because V8 lets tens of megabytes of dead buffers pile up. */
  #fingerprintBytes = new Uint8Array(0);
  #evictionsTotal = 0;
  #persistentCollectionEvictionsTotal = 0;
  #expirationsTotal = 0;
  /** Bytes of the memory budget that {@link reserve} set aside for the node's other data. */
  #reservedBytes = 0;
  /** How many segments to keep free for the next large value. Follows recent sizes, and decays slowly. */
  #largeWanted = 0;
  #sweeps = 0;

  /** The segment from which tombstones are dropped, oldest first, when they take too much memory. */
  #dropSegment = NONE;
  #dropBirth = 0;
  #dropOffset = 0;

  /**
   * @param watch Notified of every change in the slots that it watches
   * @param allocate Allocates memory, 64 segments at a time. If an allocation fails, the store evicts entries
   * even though the budget is not used up
   * @throws {CacheError} ERR_INVALID_OPTION when an option is out of range
   */
  constructor(
    options: SegmentStoreOptions,
    hashes: Hashes,
    watch: StoreWatch = NO_WATCH,
    allocate?: AllocateMemory,
  ) {
    this.#watch = watch;
    this.#hashes = hashes;
    this.#options = resolveSegmentStoreOptions(options);
    const { bytesMax, segmentBytes, tombstoneShare } = this.#options;
    const countMax = Math.max(1, Math.floor(bytesMax / segmentBytes));
    this.#tombstoneBytesMax = Math.floor(bytesMax * tombstoneShare);
    this.#entryBytesMax = Math.min(bytesMax * ENTRY_SHARE_MAX, (countMax - 2 * FREE_MIN) * segmentBytes);
    this.#packedBytesMax = Math.min(this.#entryBytesMax, segmentBytes / 2) - RECORD_EXTRA_BYTES;
    this.#freeWanted = Math.max(FREE_MIN + 2, Math.floor(countMax * FREE_SHARE));
    this.#key = new KeyBuffer(hashes);
    this.#pool = new SegmentPool(segmentBytes, countMax, allocate);
    this.#recordTable = new RecordTable(this.#pool, this.#options.countsExpiring);
    this.#collections = new StoredCollections(this.#recordTable, bytesMax);
    this.#log = this.#recordTable.log;
    this.#reclaimer = new SegmentReclaimer(this.#recordTable, {
      onEvicted: (ref) => {
        this.#evictionsTotal++;
        if (this.#recordTable.dueOf(ref) === 0 && this.#isCollection(ref))
          this.#persistentCollectionEvictionsTotal++;
        this.#notifyGone(ref, "evict");
        this.#notePurged(this.#hashedVersionOf(ref));
      },
      onIdle: (ref) => {
        const { slot, hash } = this.#hashedVersionOf(ref);
        this.#listener.idle(slot, hash);
      },
      dropTombstone: (ref) => this.#dropTombstone(ref),
      onMoving: (ref) => {
        // A running scan for invalidated values may miss a record that moves.
        if (!this.#sweeper.isScanning || this.invalidations.seq === 0) return;
        const key = this.#recordTable.keyOf(ref);
        if (this.#isRecordInvalidated(ref, key)) this.#holdRule(key, this.#recordTable.valuePrefixOf(ref));
        else this.#holdRulesOfIntent(ref, key);
      },
    });
    this.#sweeper = new ExpirySweeper(this.#recordTable, this.invalidations, {
      onDue: (ref) => this.#onDue(ref),
      checkInvalidated: (ref) => {
        const key = this.#recordTable.keyOf(ref);
        if (this.#isRecordInvalidated(ref, key)) this.#expire(ref, this.#wallMs);
        else this.#holdRulesOfIntent(ref, key);
      },
    });
  }

  get eviction(): EvictionPolicy {
    return this.#options.eviction;
  }

  isUnevictable(entry: Entry): boolean {
    return isUnevictable(entry) || (entry.value !== undefined && this.#isKeptByPolicy(entry));
  }

  #isKeptByPolicy({ expiresAt }: Pick<Entry, "expiresAt">): boolean {
    return expiresAt === 0 && this.eviction === "volatile";
  }

  /** The queue for a value that is exempt from eviction; `undefined` for other values. */
  #unevictablePlaceOf(entry: Entry): Place | undefined {
    if (this.#isKeptByPolicy(entry) || isEvictionExempt(entry))
      return { queue: isLock(entry) ? LOCKS : PINNED, uses: 0 };
    return isUnevictable(entry) ? { queue: TRANSACTIONS, uses: 0 } : undefined;
  }

  #isCollection(ref: number): boolean {
    const isPacked = formatAt(this.#log.wordsOf(ref), this.#log.wordOf(ref)) === VALUE_FORMAT.msgpack;
    return isPacked && headerOf(this.#recordTable.valuePrefixOf(ref)) !== undefined;
  }

  peek(slot: Slot, key: string, select?: Uint8Array): Entry | undefined {
    const ref = this.#find(slot, key);
    return ref === 0 ? undefined : this.#collections.entryOf(ref, key, select);
  }

  openCollection(slot: Slot, key: string): OpenCollection | undefined {
    const ref = this.#find(slot, key);
    return ref === 0 ? undefined : this.#collections.open(ref, key);
  }

  head(slot: Slot, key: string): EntryHead | undefined {
    const ref = this.#find(slot, key);
    return ref === 0 ? undefined : this.#recordTable.headOf(ref, key);
  }

  get(slot: Slot, key: string, wallMs: number, select?: Uint8Array): Entry | undefined {
    this.#wallMs = wallMs;
    const recordTable = this.#recordTable;
    const ref = this.#find(slot, key);
    if (ref === 0) return undefined;
    const words = this.#log.wordsOf(ref);
    const at = this.#log.wordOf(ref);
    if ((words[at]! & TOMBSTONE) !== 0) return undefined;
    const dueMs = dueAt(words, at);
    if (dueMs !== 0 && wallMs >= dueMs) return undefined;
    this.#countReadAt(slot, words, at);
    const entry = this.#collections.entryOf(ref, key, select);
    if (entry.value !== undefined) recordTable.lender.lend(entry.value);
    return entry;
  }

  borrow(bytes: number): Uint8Array {
    const room = this.#recordTable.lender.room(bytes);
    this.#recordTable.lender.lend(room);
    return room;
  }

  giveBack(value: Uint8Array): void {
    this.#recordTable.lender.giveBack(value);
  }

  merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult {
    const observer = this.#observer;
    if (observer === undefined || !observer.wants(slot, entry.key))
      return this.#merge(slot, entry, wallMs, options);
    const before = this.peek(slot, entry.key, OUTLINE);
    const result = this.#merge(slot, entry, wallMs, options);
    if (result !== STORED || (before !== undefined && compareVersions(entry, before) === 0)) return result;
    const isInvalidated = this.#isInvalidated(slot, entry);
    observer.stored({ slot, entry, before, wallMs, isCold: options?.cold === true, isInvalidated });
    return result;
  }

  observe(observer: KeyObserver | undefined): void {
    this.#observer = observer;
  }

  #merge(slot: Slot, entry: Entry, wallMs: number, options: MergeOptions | undefined): MergeResult {
    this.#wallMs = wallMs;
    const held = this.#find(slot, entry.key);
    const { hash } = this.#key;
    this.#foundSlot = NO_SLOT;
    if (held === 0) {
      const { ledger } = this.#recordTable;
      const floor = options?.belowFloor === true ? ledger.cleared(slot) : ledger.floor(slot);
      if (entry.version <= floor) return { status: "newer", heldVersion: floor };
    } else {
      const heldVersion = this.#recordTable.versionOf(held);
      const order = compareVersions(entry, heldVersion);
      if (order === 0 && !this.#mayBeOldInvalidation(entry, held)) return STORED;
      if (order < 0) return { status: "newer", heldVersion: heldVersion.version };
    }
    const patch = options?.patch;
    if (patch === undefined) this.#collections.forget(entry.key);
    const isExpiredNow = isExpired(entry, wallMs);
    if (entry.value === undefined || isExpiredNow || this.#isInvalidated(slot, entry)) {
      const dropAt = (isExpiredNow ? entry.expiresAt : wallMs) + this.#options.tombstoneTtlMs;
      const tombstone =
        entry.value === undefined || isExpiredNow ? tombstoneOf(entry) : invalidatedEntryOf(entry);
      this.#storeTombstone({ slot, hash, entry: tombstone, held }, dropAt);
      if (this.#watch.watches(slot)) this.#watch.changed(slot, entry);
      return STORED;
    }
    const arrival = { slot, hash, entry, held };
    const result =
      patch === undefined ? this.#storeValue(arrival, options) : this.#storePatch(arrival, patch);
    if (result === STORED && this.#watch.watches(slot)) this.#watch.changed(slot, entry);
    return result;
  }

  /** Whether a tombstone with the held value's version may be all that is left of an invalidation. */
  #mayBeOldInvalidation({ value, version }: Entry, held: number): boolean {
    return (
      value === undefined &&
      version <= this.invalidations.retiredVersion &&
      !this.#recordTable.isTombstone(held)
    );
  }

  listen(listener: StoreListener): void {
    this.#listener = listener;
  }

  hashOf(key: string): number {
    return this.#hashes.hash32(key) | 0;
  }

  countUse(slot: Slot, hash: number): void {
    const ref = this.#recordTable.index.seek(slot, hash);
    if (ref !== 0) countUseAt(this.#log.wordsOf(ref), this.#log.wordOf(ref));
  }

  countRead(slot: Slot, hash: number): void {
    const ref = this.#recordTable.index.seek(slot, hash);
    if (ref !== 0) this.#countReadAt(slot, this.#log.wordsOf(ref), this.#log.wordOf(ref));
  }

  #countReadAt(slot: Slot, words: Int32Array, at: number): void {
    if (usesAt(words, at) === USES_MAX && reportedAt(words, at) === this.#reportEpoch) return;
    countUseAt(words, at);

    setReportedAt(words, at, this.#reportEpoch);
    this.#listener.used(slot, hashAt(words, at));
  }

  reportNextRead(slot: Slot, hash: number): void {
    const ref = this.#recordTable.index.seek(slot, hash);
    if (ref !== 0) setReportedAt(this.#log.wordsOf(ref), this.#log.wordOf(ref), 0);
  }

  reportNextReads(): void {
    this.#reportEpoch = (this.#reportEpoch % REPORT_EPOCHS) + 1;
  }

  usedHashes(slot: Slot, after?: WalkPosition, last?: WalkPosition): readonly number[] {
    const hashes: number[] = [];
    for (const refs of this.#refsByTable(slot, after)) {
      for (const ref of refs) {
        const words = this.#log.wordsOf(ref);
        const at = this.#log.wordOf(ref);
        if (last !== undefined && this.#isAfter(ref, last)) return hashes;
        for (let uses = usesAt(words, at); uses > 0; uses--) hashes.push(hashAt(words, at));
      }
    }
    return hashes;
  }

  applyPurge(purged: HashedVersion, isFinal: boolean): PurgeResult {
    const recordTable = this.#recordTable;
    const ref = recordTable.findVersion(purged);
    if (ref === 0) return ABSENT;
    const order = compareVersions(recordTable.versionOf(ref), purged);
    if (order > 0 || (order === 0 && recordTable.isTombstone(ref))) return DONE;
    this.#foundSlot = NO_SLOT;
    if (recordTable.isTombstone(ref)) {
      this.#dropTombstone(ref);
      return ABSENT;
    }
    const dueMs = recordTable.dueOf(ref);
    const key = recordTable.keyOf(ref);
    if ((dueMs !== 0 && dueMs <= this.#wallMs) || this.#isRecordInvalidated(ref, key)) {
      this.#expire(ref, this.#wallMs);
      return this.applyPurge(purged, isFinal);
    }
    const queue = this.#log.queueOf(ref);
    if (order < 0 || (!isFinal && queue !== SMALL && queue !== MAIN)) return { status: "disputed", key };
    this.#reclaimer.evict(ref);
    return DONE;
  }

  discard(slot: Slot, key: string): void {
    const ref = this.#find(slot, key);
    if (ref === 0) return;
    this.#foundSlot = NO_SLOT;
    this.raiseFloor(slot, this.#recordTable.versionOf(ref).version);
    this.#notifyGone(ref, "delete");
    this.#recordTable.remove(ref);
  }

  expect(slot: Slot, count: number): void {
    if (count > 0 && this.#makeRoom(0)) this.#recordTable.index.maybeBegin(slot, count);
  }

  mergePacked(slot: Slot, entry: PackedEntry, wallMs: number): boolean {
    this.#wallMs = wallMs;
    this.#foundSlot = NO_SLOT;
    const recordTable = this.#recordTable;
    const { ledger } = recordTable;
    const { valueBytes } = entry;
    const key = this.#key;
    if (valueBytes === undefined || recordTable.isLarge(valueBytes) || isExpired(entry, wallMs)) return false;
    const hasCutoffs = this.invalidations.seq > 0 || ledger.cleared(slot) > 0;
    if (isUnevictablePacked(entry) || (hasCutoffs && this.#isInvalidated(slot, entryOfPacked(entry))))
      return false;
    if (this.#isKeptByPolicy(entry) || this.#observer !== undefined || !key.maybeSetPacked(entry))
      return false;
    if (recordTable.find(slot, key.hash, key) !== 0) return false;
    if (key.length + valueBytes > this.#packedBytesMax) return false;
    if (!this.#makeRoom(valueBytes) || !recordTable.index.hasRoom(slot, key.hash)) return false;
    const ref = recordTable.putPacked(slot, key, entry);
    if (this.#watch.watches(slot))
      this.#watch.changed(slot, recordTable.entryOf(ref, recordTable.keyOf(ref)));
    return true;
  }

  floor(slot: Slot): number {
    return this.#recordTable.ledger.floor(slot);
  }

  clearedVersion(slot: Slot): number {
    return this.#recordTable.ledger.cleared(slot);
  }

  newest(slot: Slot): number {
    return this.#recordTable.ledger.newest(slot);
  }

  raiseFloor(slot: Slot, version: number): void {
    this.#recordTable.ledger.raiseFloor(slot, version);
  }

  clear(slot: Slot, version: number): number {
    this.#foundSlot = NO_SLOT;
    const { ledger } = this.#recordTable;
    const before = ledger.valuesIn(slot);
    if (version >= ledger.newest(slot)) this.#removeAll(slot);
    else this.#removeUpTo(slot, version);
    ledger.raiseCleared(slot, version);
    if (this.#watch.watches(slot)) this.#watch.cleared(slot);
    this.#observer?.cleared(slot);
    return before - ledger.valuesIn(slot);
  }

  *entries(slot: Slot, part?: SlotPart): Generator<Entry, void> {
    for (const refs of this.#refsByTable(slot, part)) {
      for (let index = 0; index < refs.length; index++) {
        if (index % LOOK_AHEAD === 0) this.#log.prefetch(refs, index, LOOK_AHEAD);
        yield this.#listedEntry(refs[index]!);
      }
    }
  }

  #listedEntry(ref: number): Entry {
    const key = this.#recordTable.keyOf(ref);
    return this.#isRecordInvalidated(ref, key)
      ? invalidatedEntryOf(this.#recordTable.tombstoneOf(ref))
      : this.#collections.entryOf(ref, key);
  }

  packAfter(slot: Slot, after: WalkPosition, taker: EntrySink): string {
    const table = this.#recordTable;
    const hasRules = this.invalidations.seq > 0;
    let ref = 0;
    for (const refs of this.#refsAfter(slot, after)) {
      for (let index = 0; index < refs.length; index++) {
        if (taker.isFull) return table.keyOf(ref);
        if (index % LOOK_AHEAD === 0) this.#log.prefetch(refs, index, LOOK_AHEAD);
        ref = refs[index]!;
        const isInvalidated = hasRules && this.#isRecordInvalidated(ref, table.keyOf(ref));
        if (!isInvalidated && table.showPacked(ref, this.#packed)) taker.packed(this.#packed);
        else taker.entry(this.#listedEntry(ref));
      }
    }
    return "";
  }

  #refsByTable(slot: Slot, part: SlotPart | undefined): Iterable<readonly number[]> {
    const { index } = this.#recordTable;
    if (part === undefined) return index.refsByTable(slot);
    if (!("onlyHash" in part)) return this.#refsAfter(slot, part);
    const refs: number[] = [];
    for (let ref = index.seek(slot, part.onlyHash | 0); ref !== 0; ref = index.next()) refs.push(ref);
    return [refs.sort(this.#byKey)];
  }

  readonly #byKey = (ref: number, other: number): number =>
    this.#recordTable.keyOf(ref) < this.#recordTable.keyOf(other) ? -1 : 1;

  *#refsAfter(slot: Slot, after: WalkPosition): Generator<readonly number[], void> {
    for (const refs of this.#recordTable.index.sortedRefsByTable(slot, after.hash, this.#byKey)) {
      const first = after.key === "" ? 0 : refs.findIndex((ref) => this.#isAfter(ref, after));
      if (first !== -1) yield first === 0 ? refs : refs.slice(first);
    }
  }

  #isAfter(ref: number, { hash, key }: WalkPosition): boolean {
    const own = hashAt(this.#log.wordsOf(ref), this.#log.wordOf(ref)) >>> 0;
    return own > hash || (own === hash && this.#recordTable.keyOf(ref) > key);
  }

  pack(slot: Slot, taker: EntrySink): number {
    let count = 0;
    for (const refs of this.#recordTable.index.refsByTable(slot)) {
      for (let index = 0; index < refs.length; index++) {
        if (taker.isFull) return count;
        if (index % LOOK_AHEAD === 0) this.#log.prefetch(refs, index, LOOK_AHEAD);
        const ref = refs[index]!;
        if (this.#recordTable.showPacked(ref, this.#packed)) taker.packed(this.#packed);
        else taker.entry(this.#collections.entryOf(ref, this.#recordTable.keyOf(ref)));
        count++;
      }
    }
    return count;
  }

  *fingerprints(slot: Slot, after: WalkPosition, wallMs: number): Generator<Fingerprints, void> {
    for (const refs of this.#refsAfter(slot, after)) yield this.#fingerprintsOf(refs, wallMs);
  }

  #fingerprintsOf(refs: readonly number[], wallMs: number): Fingerprints {
    const log = this.#log;
    const size = refs.length * FINGERPRINT_BYTES;
    if (this.#fingerprintBytes.length < size) this.#fingerprintBytes = new Uint8Array(2 * size);
    const fingerprints = new Fingerprints(this.#fingerprintBytes.subarray(0, size));
    for (let index = 0; index < refs.length; index++) {
      if (index % LOOK_AHEAD === 0) log.prefetch(refs, index, LOOK_AHEAD);
      const words = log.wordsOf(refs[index]!);
      const at = log.wordOf(refs[index]!);
      const dueMs = dueAt(words, at);
      fingerprints.set(index, {
        hash: hashAt(words, at),
        version: versionAt(words, at),
        origin: originAt(words, at),
        isValue: (words[at]! & TOMBSTONE) === 0 && (dueMs === 0 || wallMs < dueMs),
        uses: usesAt(words, at),
      });
    }
    return fingerprints;
  }

  *heads(slot: Slot, part?: SlotPart): Generator<EntryHead, void> {
    for (const refs of this.#refsByTable(slot, part)) {
      for (const ref of refs) yield this.#listedHead(ref);
    }
  }

  largestHeads(slots: ReadonlySet<Slot>): readonly EntryHead[] {
    return [...this.#recordTable.findLargest(slots)].map((ref) => this.#listedHead(ref));
  }

  #listedHead(ref: number): EntryHead {
    const key = this.#recordTable.keyOf(ref);
    return this.#isRecordInvalidated(ref, key)
      ? headOf(invalidatedEntryOf(this.#recordTable.tombstoneOf(ref)))
      : this.#asRead(this.#recordTable.headOf(ref, key), ref);
  }

  *versionsAbove(slot: Slot, above: number): Generator<readonly [string, number], void> {
    for (const refs of this.#refsByTable(slot, undefined)) {
      for (const ref of refs) {
        const { version } = this.#recordTable.versionOf(ref);
        if (version > above) yield [this.#recordTable.keyOf(ref), version];
      }
    }
  }

  #asRead(head: EntryHead, ref: number): EntryHead {
    if (head.size === undefined || head.format !== VALUE_FORMAT.msgpack) return head;
    const { format, value } = this.#recordTable.valuePrefixOf(ref);
    const emptyAt = emptyAtOf({ format, value });
    if (emptyAt < (head.expiresAt || Number.POSITIVE_INFINITY)) return { ...head, expiresAt: emptyAt };
    if (!hasMetadata(format, value)) return head;
    const expiresAt = freshUntil({ expiresAt: head.expiresAt, format, value });
    return { ...head, expiresAt, size: isNegativeOrPlaceholder({ format, value }) ? undefined : head.size };
  }

  count(slot: Slot): number {
    return this.#recordTable.ledger.valuesIn(slot);
  }

  countIn(database: number, slot?: Slot): number {
    return this.#recordTable.valuesOf(database, slot);
  }

  countExpiring(database: number, slot?: Slot): number {
    const { expiring } = this.#recordTable;
    return (slot === undefined ? expiring?.total(database) : expiring?.inSlot(slot, database)) ?? 0;
  }

  digest(slot: Slot): SlotDigest {
    return this.#recordTable.ledger.digest(slot);
  }

  strictDigest(slot: Slot): SlotDigest {
    return this.#recordTable.ledger.strictDigest(slot);
  }

  drop(slot: Slot): void {
    this.#foundSlot = NO_SLOT;
    if (this.count(slot) > 0) this.#reclaimer.slotDropped();
    this.#removeAll(slot);
    this.#recordTable.ledger.resetFloors(slot);
  }

  invalidate(rules: InvalidationRules): boolean {
    this.#foundSlot = NO_SLOT;
    if (!this.invalidations.add(rules)) return false;
    for (const [prefix, version] of rules.prefixes)
      if (prefix === "" || isDatabasePrefix(prefix))
        this.#recordTable.noteFlushed(databaseOf(prefix), version);
    this.#sweeper.invalidated();
    this.#watch.invalidated(rules);
    return true;
  }

  sweep(wallMs: number, budget: number, versionMax = Number.POSITIVE_INFINITY): number {
    this.#foundSlot = NO_SLOT;
    this.#wallMs = wallMs;
    if (++this.#sweeps % SWEEPS_PER_REFUSAL === 0) this.#pool.retry();
    this.#sweeper.sweep(wallMs, budget, versionMax);
    this.#collections.sweep(wallMs);
    if (budget > 0) {
      this.#largeWanted *= LARGE_DECAY;
      if (this.#spareBytes() > this.#options.bytesMax * REPAID_ABOVE_SHARE) this.#pool.repay();
      this.#reclaimer.work(budget * RECLAIM_PER_UNIT, { freeGoal: this.#sweepGoal() });
      this.#pool.maybeRelease(Math.ceil(this.#pool.countMax * IDLE_SHARE));
    }
    return this.#pool.freeCount < this.#sweepGoal() ? wallMs : this.#sweeper.nextDueMs();
  }

  reserve(bytes: number): boolean {
    if (bytes > this.#options.bytesMax * RESERVED_SHARE_MAX) return false;
    if (bytes > this.#reservedBytes && bytes > storedRoom("lock", this.unevictableUsage())) return false;
    this.#reservedBytes = bytes;
    return true;
  }

  unevictableUsage(): UnevictableUsage {
    const pinnedBytes = this.#indexedBytes(PINNED);
    const transactionBytes = this.#indexedBytes(TRANSACTIONS);
    const bytes = pinnedBytes + transactionBytes + this.#indexedBytes(LOCKS);
    return {
      bytesMax: this.#options.bytesMax,
      bytes,
      pinnedBytes,
      transactionBytes,
      reservedBytes: this.#reservedBytes,
    };
  }

  #indexedBytes(queue: Queue): number {
    return this.#log.liveBytes(queue) + INDEX_BYTES * this.#log.liveRecords(queue);
  }

  /** The memory that is free or holds evictable values. */
  #spareBytes(): number {
    const freeBytes = this.#pool.freeCount * this.#pool.segmentBytes;
    return freeBytes + this.#log.liveBytes(SMALL) + this.#log.liveBytes(MAIN);
  }

  stats(): StoreStats {
    const { ledger } = this.#recordTable;
    return {
      entries: ledger.values,
      tombstones: ledger.total - ledger.values,
      bytes: this.#pool.inUse * this.#pool.segmentBytes + this.#reclaimer.ghosts.bytes,
      bytesMax: this.#options.bytesMax,
      reclaimableBytes: this.#log.deadBytes,
      pinnedBytes: this.#log.liveBytes(PINNED) + this.#log.liveBytes(LOCKS),
      eviction: this.eviction,
      evictionsTotal: this.#evictionsTotal,
      persistentCollectionEvictionsTotal: this.#persistentCollectionEvictionsTotal,
      displacedCollectionBytesTotal: this.#collections.displacedBytesTotal,
      expirationsTotal: this.#expirationsTotal,
    };
  }

  /** How many records were overwritten, moved or removed so far. Tests use it as a measure of work done. */
  get recordsKilledTotal(): number {
    return this.#log.killed;
  }

  /** How many segments background maintenance tries to keep free for the next writes. */
  #sweepGoal(): number {
    return Math.max(this.#freeWanted, this.#largeWanted);
  }

  /** The address of the key's record, or 0. Cached, because a replica often reads a key, then writes it. */
  #find(slot: Slot, key: string): number {
    if (this.#foundSlot === slot && this.#foundKey === key) return this.#found;
    this.#foundKey = key;
    this.#foundSlot = slot;
    this.#key.set(key);
    this.#found = this.#recordTable.find(slot, this.#key.hash, this.#key);
    if (this.#found !== 0 && this.#isRecordInvalidated(this.#found, key)) {
      this.#expire(this.#found, this.#wallMs);
      this.#found = this.#recordTable.find(slot, this.#key.hash, this.#key);
    }
    return this.#found;
  }

  cutoffOf(entry: Content & Pick<Entry, "key" | "version">, cleared: number): number {
    const { key, version, format, value } = entry;
    if (value === undefined || (cleared === 0 && !this.invalidations.mayCover(key))) return 0;
    const cutoff = Math.max(cleared, this.invalidations.versionFor(key, format, value));
    if (cutoff >= dataVersionOf(entry)) return cutoff;
    const intent = isPrepared(entry) ? this.#listener.readPrepared?.(value) : undefined;
    if (intent === undefined) return 0;
    const cutoffs = [intent.before, intent.after]
      .filter((content) => content.value !== undefined)
      .map((content) => this.cutoffOf({ ...content, key, version, expiresAt: 0 }, cleared));
    return cutoffs.includes(0) ? 0 : Math.max(0, ...cutoffs);
  }

  #isInvalidated(slot: Slot, entry: Entry): boolean {
    return this.cutoffOf(entry, this.clearedVersion(slot)) > 0;
  }

  #isRecordInvalidated(ref: number, key: string, cleared = 0): boolean {
    const table = this.#recordTable;
    if ((cleared === 0 && !this.invalidations.mayCover(key)) || table.isTombstone(ref)) return false;
    const expiresAt = table.dueOf(ref);
    const { format, value } = isPrepared({ expiresAt }) ? table.entryOf(ref, key) : table.valuePrefixOf(ref);
    return (
      this.cutoffOf({ key, version: table.versionOf(ref).version, format, value, expiresAt }, cleared) > 0
    );
  }

  /** A write intent hides the tags of its two values, so their rules must outlast its transaction. */
  #holdRulesOfIntent(ref: number, key: string): void {
    if (!isPrepared({ expiresAt: this.#recordTable.dueOf(ref) })) return;
    const intent = this.#listener.readPrepared?.(this.#recordTable.entryOf(ref, key).value);
    if (intent === undefined) return;
    this.#holdRule(key, intent.before);
    this.#holdRule(key, intent.after);
  }

  /** Leaves the value's invalidation to another scan. */
  #holdRule(key: string, { format, value }: Pick<Entry, "format" | "value">): void {
    if (this.invalidations.maybeHold(key, format, value)) this.#sweeper.invalidated();
  }

  #storeValue({ slot, hash, entry, held }: Arrival, options?: MergeOptions): MergeResult {
    const isCold = options?.cold === true;
    const recordTable = this.#recordTable;
    const killed = this.#log.killed;
    const key = this.#key;
    const dueMs = entry.expiresAt;
    const valueBytes = entry.value?.length ?? 0;
    if (recordTable.bytesFor(entry, { keyBytes: key.length, valueBytes, dueMs }) > this.#entryBytesMax)
      return FULL;
    const place = this.#unevictablePlaceOf(entry);
    const hasRoom =
      place === undefined && !this.#holdsUnevictable(held)
        ? this.#makeRoom(valueBytes)
        : this.#makeBudgetedRoom(entry, held, options?.isRestored === true);
    if (!hasRoom || !recordTable.index.hasRoom(slot, hash)) return FULL;
    // Freeing memory may have moved or evicted the key's current record. If so, look it up again.
    const replaced = this.#log.killed === killed ? held : recordTable.find(slot, hash, key);
    const { queue, uses } = place ?? this.#placeOf(replaced, hash, isCold);
    recordTable.put({ slot, hash, key, entry, queue, uses, dueMs, replaced });
    if (isCold && options?.isCounted !== true && queue === MAIN && uses === 0)
      this.#listener.idle(slot, hash);
    return STORED;
  }

  #holdsUnevictable(ref: number): boolean {
    const queue = ref === 0 ? undefined : this.#log.queueOf(ref);
    return queue === PINNED || queue === LOCKS || queue === TRANSACTIONS;
  }

  /** Makes room for a value that is unevictable or replaces such a one, by `unevictable-budget.ts`. */
  #makeBudgetedRoom(entry: Entry, held: number, isRestored: boolean): boolean {
    const valueBytes = entry.value?.length ?? 0;
    const isUpdate = this.#holdsUnevictable(held);
    const growth =
      valueBytes + (isUpdate ? -this.#recordTable.lengthsOf(held).storedBytes : this.#key.length);
    const kind = isRestored || growth <= 0 ? "owed" : storedKindOf(entry, isUpdate);
    if (growth > 0 && this.isUnevictable(entry) && growth > this.#roomFor(kind)) return false;
    const step = Math.ceil(this.#pool.countMax * OVERDRAFT_STEP_SHARE);
    while (!this.#makeRoom(valueBytes)) if (kind !== "owed" || !this.#pool.maybeOverdraw(step)) return false;
    return true;
  }

  /** An overdraft is for gaps and the index. The records must fit, as in any store of this size. */
  #roomFor(kind: StoredKind): number {
    const log = this.#log;
    const liveBytes = log.liveBytes(PINNED) + log.liveBytes(LOCKS) + log.liveBytes(TRANSACTIONS);
    const liveBytesMax = (this.#pool.countMax - FREE_MIN / 2) * this.#pool.segmentBytes;
    return Math.min(liveBytesMax - liveBytes, storedRoom(kind, this.unevictableUsage()));
  }

  #storePatch({ slot, hash, entry, held }: Arrival, patch: Patch): MergeResult {
    const recordTable = this.#recordTable;
    if (isValueHead(entry) && held !== 0 && isSameVersion(recordTable.versionOf(held), patch.base)) {
      const { format, value } = bareValue(this.#collections.entryOf(held, entry.key));
      const whole = value && { ...entry, ...withMetadataOf(entry, { format, value }) };
      if (whole !== undefined) return this.#storeValue({ slot, hash, entry: whole, held });
    }
    const open = this.#collections.patched(held, entry, patch);
    if (open === undefined)
      return { status: "newer", heldVersion: held === 0 ? 0 : recordTable.versionOf(held).version };
    const key = this.#key;
    const hasRoom = this.#makeRoom(patch.bytes.length);
    // Freeing memory may have moved or evicted the key's record.
    const replaced = recordTable.find(slot, hash, key);
    const { queue, uses } = this.#unevictablePlaceOf(entry) ?? this.#placeOf(replaced, hash, false);
    const staysInQueue = replaced !== 0 && this.#log.queueOf(replaced) === queue;
    if (hasRoom && staysInQueue && this.#collections.shouldAppend(replaced, open, patch.bytes)) {
      recordTable.put({
        slot,
        hash,
        key,
        entry,
        queue,
        uses,
        dueMs: entry.expiresAt,
        replaced,
        patch: patch.bytes,
      });
    } else {
      const whole = { ...entry, value: wholeValueOf(open) };
      if (this.#storeValue({ slot, hash, entry: whole, held: replaced }) === FULL) return FULL;
    }
    this.#collections.keep(entry.key, entry, open);
    return STORED;
  }

  /**
   * Chooses the S3-FIFO eviction queue for a value. An existing key stays in its queue. A new key copied from
   * another replica skips the small (probation) queue, because that replica already tracks the key's
   * popularity. If the key is rarely read, that replica evicts it and tells this node to do the same.
   */
  #placeOf(held: number, hash: number, isCold: boolean): Place {
    const heldQueue = held === 0 ? TOMBSTONES : this.#log.queueOf(held);
    if (heldQueue === TOMBSTONES)
      return { queue: isCold || this.#reclaimer.ghosts.recall(hash) ? MAIN : SMALL, uses: 0 };
    const uses = usesAt(this.#log.wordsOf(held), this.#log.wordOf(held));
    return { queue: heldQueue === SMALL ? SMALL : MAIN, uses: isCold ? uses : Math.min(USES_MAX, uses + 1) };
  }

  #storeTombstone({ slot, hash, entry, held }: Arrival, dropAt: number): void {
    const recordTable = this.#recordTable;
    const killed = this.#log.killed;
    const key = this.#key;
    const bytes = recordTable.bytesFor(entry, { keyBytes: key.length, valueBytes: 0, dueMs: dropAt });
    const hasRoom =
      bytes <= this.#tombstoneBytesMax && this.#makeRoom(0) && recordTable.index.hasRoom(slot, hash);
    const replaced = this.#log.killed === killed ? held : recordTable.find(slot, hash, key);
    if (!hasRoom) {
      // No room for the tombstone. Raise the slot's floor instead, so that an older write of the key is still
      // rejected.
      if (replaced !== 0) recordTable.remove(replaced);
      this.#notePurged({ slot, hash, version: entry.version, origin: entry.origin }, entry);
      return;
    }
    recordTable.put({ slot, hash, key, entry, queue: TOMBSTONES, uses: 0, dueMs: dropAt, replaced });
    this.#dropExcessTombstones();
  }

  /** Drops a tombstone. Raises the slot's floor to its version, so older writes of the key still fail. */
  #dropTombstone(ref: number): void {
    this.#notePurged(this.#hashedVersionOf(ref), this.#recordTable.headOf(ref, ""));
    this.#recordTable.remove(ref);
  }

  #notePurged(purged: HashedVersion, tombstone?: DroppedTombstone): void {
    this.raiseFloor(purged.slot, purged.version);
    this.#listener.purged(purged, tombstone);
  }

  #hashedVersionOf(ref: number): HashedVersion {
    const words = this.#log.wordsOf(ref);
    const at = this.#log.wordOf(ref);
    const slot = slotAt(words, at) as Slot;
    return { slot, hash: hashAt(words, at), version: versionAt(words, at), origin: originAt(words, at) };
  }

  /** Drops the oldest tombstones until the rest fit in `tombstoneShare`. Amortised constant cost. */
  #dropExcessTombstones(): void {
    const log = this.#log;
    while (log.liveBytes(TOMBSTONES) > this.#tombstoneBytesMax) {
      const segment = log.oldest(TOMBSTONES);
      assert(segment !== NONE, "a segment of tombstones");
      if (segment !== this.#dropSegment || log.birthOf(segment) !== this.#dropBirth) {
        this.#dropSegment = segment;
        this.#dropBirth = log.birthOf(segment);
        this.#dropOffset = FIRST_OFFSET;
      }
      assert(this.#dropOffset < log.usedOf(segment), "a live tombstone in the segment");
      const words = this.#pool.wordsOf(segment);
      const at = log.wordAt(segment, this.#dropOffset);
      this.#dropOffset += sizeAt(words, at);
      if ((words[at]! & DEAD) !== 0) continue;
      const ref = log.refOf(segment, at);
      if (this.#recordTable.isOrphan(words, at)) log.kill(ref);
      else this.#dropTombstone(ref);
    }
  }

  /** Frees enough segments for a value of this size. Returns false if that is impossible. */
  #makeRoom(valueBytes: number): boolean {
    const pool = this.#pool;
    const needed = FREE_MIN + this.#recordTable.segmentsFor(valueBytes) - 3;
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
    const ghostBytes = Math.max(ghosts.bytes, GhostQueue.bytesFor(this.#recordTable.ledger.total));
    const bytesMax = this.#options.bytesMax - ghostBytes - this.#reservedBytes;
    this.#pool.setLimit(Math.floor(bytesMax / this.#pool.segmentBytes));
  }

  #removeAll(slot: Slot): void {
    const { ledger } = this.#recordTable;
    if (ledger.allIn(slot) === 0) return;
    if (ledger.allIn(slot) <= EAGER_DROP_MAX || !this.#recordTable.maybeOrphanSlot(slot)) {
      this.#removeUpTo(slot, Number.POSITIVE_INFINITY);
    } else this.#sweeper.slotOrphaned();
  }

  /** Removes the slot's entries up to `version`. Visits every record of the slot. */
  #removeUpTo(slot: Slot, version: number): void {
    const recordTable = this.#recordTable;
    const tombstones: Entry[] = [];
    for (const ref of [...recordTable.index.refs(slot)]) {
      if (recordTable.versionOf(ref).version <= version) recordTable.remove(ref);
      else if (this.#isRecordInvalidated(ref, recordTable.keyOf(ref), version))
        tombstones.push(invalidatedEntryOf(recordTable.tombstoneOf(ref)));
    }
    // These entries have old data under a version above the slot's floor.
    for (const tombstone of tombstones) this.#merge(slot, tombstone, this.#wallMs, undefined);
  }

  #notifyGone(ref: number, cause: RemovalCause): void {
    const slot = slotAt(this.#log.wordsOf(ref), this.#log.wordOf(ref)) as Slot;
    if (this.#watch.watches(slot)) this.#watch.gone(slot, this.#recordTable.keyOf(ref));
    if (this.#observer === undefined) return;
    const key = this.#recordTable.keyOf(ref);
    if (this.#observer.wants(slot, key))
      this.#observer.removed(slot, this.#collections.entryOf(ref, key, OUTLINE), cause);
  }

  /** Handles an expired value, or a tombstone past its TTL, that the sweeper found. */
  #onDue(ref: number): void {
    if (this.#recordTable.isTombstone(ref)) this.#dropTombstone(ref);
    else this.#expire(ref, this.#recordTable.removalDueOf(ref));
  }

  /** Replaces a value that expired or was invalidated at `wallMs` with a tombstone. */
  #expire(ref: number, wallMs: number): void {
    const recordTable = this.#recordTable;
    this.#expirationsTotal++;
    const dueMs = recordTable.dueOf(ref);
    this.#notifyGone(ref, dueMs !== 0 && dueMs <= wallMs ? "expire" : "delete");
    const words = this.#log.wordsOf(ref);
    const at = this.#log.wordOf(ref);
    const slot = slotAt(words, at) as Slot;
    const expired = recordTable.tombstoneOf(ref);
    const entry = this.#isRecordInvalidated(ref, expired.key) ? invalidatedEntryOf(expired) : expired;
    this.#key.set(entry.key);
    const arrival = { slot, hash: hashAt(words, at), entry, held: ref };
    this.#storeTombstone(arrival, wallMs + this.#options.tombstoneTtlMs);
  }
}

function storedKindOf(entry: Entry, isUpdate: boolean): StoredKind {
  if (isPrepared(entry)) return "transaction";
  if (isUpdate || isRecordKey(entry.key)) return "owed";
  return isLock(entry) ? "lock" : "pinned";
}

function isUnevictablePacked(entry: PackedEntry): boolean {
  const { view, keyAt, valueAt, valueBytes = 0 } = entry;
  return isPrepared(entry) || view.getUint8(keyAt) === 0 || mayBeEvictionExempt(view, valueAt, valueBytes);
}

/** Fills in the defaults. @throws {CacheError} ERR_INVALID_OPTION when an option is out of range */
function resolveSegmentStoreOptions(options: SegmentStoreOptions): Readonly<Required<SegmentStoreOptions>> {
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
