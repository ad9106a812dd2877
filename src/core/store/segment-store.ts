// The off-heap, log-structured store: entries are records in segments outside the JavaScript heap. The
// garbage collector sees a few thousand buffers however many entries there are, so entries add no GC pauses
// or work.
//
// The parts: `segment-pool.ts` allocates memory, `segment-log.ts` appends records to queues of segments,
// `slot-index.ts` has a hash table per slot, `slot-counters.ts` has counts, digests and version bounds per
// slot, `record-table.ts` keeps these four consistent, `segment-reclaimer.ts` compacts and evicts when
// `store-memory.ts` says so, and `expiry-sweeper.ts` expires. This file applies the rules in store.ts.
//
// Invariants, besides those rules:
// 1. Between calls, the segments in use plus the ghost table fit in the budget and its overdraft.
// 2. No returned value points into a segment: readers get copies, valid for as long as they hold them.
// 3. No call scans more than a few segments: larger jobs are amortised over the calls that follow. The
//    exceptions are storing a large value, which must free as much as it takes, and clearing a slot that has
//    a lock, or entries newer than the clear.

import type { Hashes } from "../../base/hashing/hash.ts";
import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { databaseOf, isDatabasePrefix } from "../../base/keys/redis-key-encoding.ts";
import { RecentMap } from "../../base/structures/recent-map.ts";
import { compareBytes, headerOf, NO_PAYLOAD } from "../collections/collection-format.ts";
import { type OpenCollection, sourceOf } from "../collections/open-collection.ts";
import { OUTLINE } from "../collections/selection.ts";
import { bytesOfSource, type ValueSource } from "../collections/value-source.ts";
import type { SlotDigest } from "../messages/replicas.ts";
import { type Entry, VALUE_FORMAT } from "../messages/values.ts";
import { isClearedBy, isForgettingVersion } from "../shared/cleared-entries.ts";
import {
  bareValue,
  isEvictedLast,
  isEvictionExempt,
  isLoadPlaceholder,
  isLock,
  mayHaveEvictionFlag,
  PLACEHOLDER_TTL_MS,
  withMetadataOf,
} from "../shared/entry-metadata.ts";
import {
  compareVersions,
  invalidatedEntryOf,
  isExpired,
  isInvalidation,
  isNoChange,
  isPrepared,
  isRecordKey,
  isSameVersion,
  isUnevictable,
  tombstoneOf,
} from "./entry.ts";
import { ExpirySweeper } from "./expiry-sweeper.ts";
import type { Fingerprints } from "./fingerprints.ts";
import type { InvalidationRules, InvalidationTable } from "./invalidation-table.ts";
import { KeyBuffer } from "./key-buffer.ts";
import type { PackedEntry } from "./packed-entry.ts";
import { entryOfPacked } from "./packed-records.ts";
import { isLargeCollection, LARGE_COPY_BYTES, PatchHistory } from "./patch-history.ts";
import { RecordCutoffs } from "./record-cutoffs.ts";
import {
  countUseAt,
  dueAt,
  formatAt,
  hashAt,
  originAt,
  REPORT_EPOCHS,
  reportedAt,
  setReportedAt,
  setTombstoneCauseAt,
  slotAt,
  TOMBSTONE,
  tombstoneCauseAt,
  USES_MAX,
  usesAt,
  versionAt,
} from "./record-layout.ts";
import { RecordTable } from "./record-table.ts";
import {
  LAST_MAIN,
  LAST_SMALL,
  LOCKS,
  MAIN,
  PINNED,
  type Queue,
  type SegmentLog,
  SMALL,
  TOMBSTONES,
  TRANSACTIONS,
} from "./segment-log.ts";
import { type AllocateMemory, SegmentPool } from "./segment-pool.ts";
import { SegmentReclaimer } from "./segment-reclaimer.ts";
import { resolveSegmentStoreOptions, type SegmentStoreOptions } from "./segment-store-options.ts";
import { SlotListing } from "./slot-listing.ts";
import {
  type Changes,
  type DroppedTombstone,
  type EntryHead,
  type EntrySink,
  type EvictionPolicy,
  type HashedVersion,
  type HeldVersion,
  type KeyObserver,
  type MergeOptions,
  type MergeResult,
  NO_WATCH,
  type Patch,
  type PurgeResult,
  type Removal,
  type RemovalCause,
  type SlotPart,
  type Store,
  type StoreListener,
  type StoreStats,
  type StoreWatch,
  type StreamedEntry,
  type TombstoneCause,
  type WalkPosition,
} from "./store.ts";
import type { StoreJournal } from "./store-journal.ts";
import { StoreMemory } from "./store-memory.ts";
import { StoredCollections } from "./stored-collections.ts";
import type { StoredKind, UnevictableUsage } from "./unevictable-budget.ts";
import { HEAD, isValueHead, valueHeadOf } from "./value-head.ts";
import { settledEntry } from "./write-intents.ts";

/** A hash slot with at most this many records is dropped at once. Larger ones are freed by a later scan. */
const EAGER_DROP_MAX = 8;
/** Few loads take longer. Those that find nothing leave placeholders, which must not crowd out values. */
const PLACEHOLDER_SPARED_MS = 10_000;

/** Between this many versions and twice as many are kept. A WATCH usually needs one for a few round trips. */
const HIDDEN_VERSIONS_MAX = 8_192;
/** The recent patches of large collections take this share of the budget, on top of it, up to a limit. */
const HISTORY_SHARE = 1 / 32;
const HISTORY_BYTES_MAX = 8 * 1024 * 1024;

const STORED: MergeResult = Object.freeze({ status: "stored" });
const FULL: MergeResult = Object.freeze({ status: "full" });
const ABSENT: PurgeResult = Object.freeze({ status: "absent" });
const DONE: PurgeResult = Object.freeze({ status: "done" });
const NO_LISTENER: StoreListener = Object.freeze({ purged: () => {}, used: () => {}, idle: () => {} });

const NO_SLOT = -1;
const ORDINARY_QUEUES = [SMALL, MAIN] as const;
const MARKED_QUEUES = [LAST_SMALL, LAST_MAIN] as const;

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
  /** The bytes of a large collection. The entry's value is then its outline. */
  readonly source?: ValueSource;
}

/** The {@link Store} that nodes use: off-heap, log-structured, with S3-FIFO eviction. */
export class SegmentStore implements Store {
  readonly #options: Required<SegmentStoreOptions>;
  readonly #tombstoneBytesMax: number;
  #watch: StoreWatch;
  readonly #hashes: Hashes;
  #listener = NO_LISTENER;
  #observer: KeyObserver | undefined;
  #journal: StoreJournal | undefined;
  #isFormer = new Uint8Array(SLOT_COUNT);
  /**
   * The current epoch, which {@link reportNextReads} advances. Once an entry's use count is at its maximum,
   * the listener is told of only one read of that entry per epoch.
   */
  #reportEpoch = 1;
  readonly #table: RecordTable;
  readonly #collections: StoredCollections;
  readonly #history: PatchHistory;
  /** By the key's hash. */
  readonly #hiddenVersions = new RecentMap<number, number>(HIDDEN_VERSIONS_MAX);
  readonly #log: SegmentLog;
  readonly #reclaimer: SegmentReclaimer;
  readonly #cutoffs: RecordCutoffs;
  readonly #listing: SlotListing;
  readonly #memory: StoreMemory;
  readonly invalidations: InvalidationTable;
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
  #evictionsTotal = 0;
  #persistentCollectionEvictionsTotal = 0;
  #expirationsTotal = 0;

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
    const { bytesMax, segmentBytes, tombstoneShare, countsExpiring } = this.#options;
    const countMax = Math.max(1, Math.floor(bytesMax / segmentBytes));
    this.#tombstoneBytesMax = Math.floor(bytesMax * tombstoneShare);
    this.#key = new KeyBuffer(hashes);
    this.#table = new RecordTable(new SegmentPool(segmentBytes, countMax, allocate), countsExpiring);
    this.#collections = new StoredCollections(this.#table, bytesMax);
    this.#history = new PatchHistory(Math.min(HISTORY_BYTES_MAX, bytesMax * HISTORY_SHARE));
    this.#log = this.#table.log;
    this.#cutoffs = new RecordCutoffs(this.#table);
    this.invalidations = this.#cutoffs.rules;
    this.#listing = new SlotListing(this.#table, this.#collections, this.#cutoffs);
    this.#reclaimer = new SegmentReclaimer(this.#table, {
      onEvicted: (ref) => {
        this.#evictionsTotal++;
        if (this.#table.dueOf(ref) === 0 && this.#isCollection(ref))
          this.#persistentCollectionEvictionsTotal++;
        this.#notifyGone(ref, "evict");
        const evicted = this.#hashedVersionOf(ref);
        this.#journal?.removed(evicted.slot, this.#table.keyOf(ref), evicted);
        this.#notePurged(evicted);
      },
      onIdle: (ref) => {
        const { slot, hash } = this.#hashedVersionOf(ref);
        this.#listener.idle(slot, hash);
      },
      isLoading: (ref) => {
        const ageMs = this.#wallMs + PLACEHOLDER_TTL_MS - this.#table.dueOf(ref);
        return Math.abs(ageMs) < PLACEHOLDER_SPARED_MS && isLoadPlaceholder(this.#table.valuePrefixOf(ref));
      },
      dropTombstone: (ref) => this.#dropTombstone(ref),
      onMoving: (ref) => {
        // A running scan for invalidated values may miss a record that moves.
        if (!this.#sweeper.isScanning || this.invalidations.seq === 0) return;
        if (this.#cutoffs.maybeHoldRules(ref, this.#table.keyOf(ref))) this.#sweeper.invalidated();
      },
    });
    this.#memory = new StoreMemory(this.#table, this.#reclaimer, bytesMax);
    this.#sweeper = new ExpirySweeper(this.#table, this.invalidations, {
      onDue: (ref) => this.#onDue(ref),
      checkInvalidated: (ref) => {
        const key = this.#table.keyOf(ref);
        if (this.#cutoffs.covers(ref, key)) this.#expire(ref, this.#wallMs);
        else if (this.#cutoffs.maybeHoldRules(ref, key)) this.#sweeper.invalidated();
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
    return isPacked && headerOf(this.#table.valuePrefixOf(ref)) !== undefined;
  }

  peek(slot: Slot, key: string, select?: Uint8Array): Entry | undefined {
    const ref = this.#find(slot, key);
    return ref === 0 ? undefined : this.#collections.entryOf(ref, key, select);
  }

  openCollection(slot: Slot, key: string): OpenCollection | undefined {
    const ref = this.#find(slot, key);
    return ref === 0 ? undefined : this.#collections.open(ref, key);
  }

  stream(slot: Slot, key: string): StreamedEntry | undefined {
    const ref = this.#find(slot, key);
    return ref === 0 ? undefined : this.#collections.stream(ref, key);
  }

  changesSince(slot: Slot, key: string, held: HeldVersion): Changes | "later" | undefined {
    const head = this.head(slot, key);
    if (head !== undefined && isPrepared(head)) return this.#history.has(key) ? "later" : undefined;
    const entry = (head?.size ?? 0) < LARGE_COPY_BYTES ? undefined : this.peek(slot, key, HEAD);
    const delta = entry && isLargeCollection(entry) ? this.#history.deltaSince(key, held, entry) : undefined;
    return entry && delta && { entry, delta };
  }

  head(slot: Slot, key: string): EntryHead | undefined {
    const ref = this.#find(slot, key);
    return ref === 0 ? undefined : this.#table.headOf(ref, key);
  }

  isChunked(slot: Slot, key: string): boolean {
    const ref = this.#find(slot, key);
    return ref !== 0 && this.#table.canAppend(ref, NO_PAYLOAD, NO_PAYLOAD);
  }

  removalOf(slot: Slot, key: string): Removal | undefined {
    const ref = this.#find(slot, key);
    if (ref === 0 || !this.#table.isTombstone(ref)) return undefined;
    const [words, at] = [this.#log.wordsOf(ref), this.#log.wordOf(ref)];
    return { cause: tombstoneCauseAt(words, at), atMs: dueAt(words, at) - this.#options.tombstoneTtlMs };
  }

  hiddenVersionOf(key: string): number {
    return this.#hiddenVersions.get(this.hashOf(key)) ?? 0;
  }

  get(slot: Slot, key: string, wallMs: number, select?: Uint8Array): Entry | undefined {
    this.#wallMs = wallMs;
    const ref = this.#find(slot, key);
    if (ref === 0) return undefined;
    const words = this.#log.wordsOf(ref);
    const at = this.#log.wordOf(ref);
    if ((words[at]! & TOMBSTONE) !== 0) return undefined;
    const dueMs = dueAt(words, at);
    if (dueMs !== 0 && wallMs >= dueMs) return undefined;
    this.#countReadAt(slot, words, at);
    const entry = this.#collections.entryOf(ref, key, select);
    if (entry.value !== undefined) this.#table.lender.lend(entry.value);
    return entry;
  }

  borrow(bytes: number): Uint8Array {
    const room = this.#table.lender.room(bytes);
    this.#table.lender.lend(room);
    return room;
  }

  giveBack(value: Uint8Array): void {
    this.#table.lender.giveBack(value);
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

  setJournal(journal: StoreJournal | undefined): void {
    this.#journal = journal;
  }

  #merge(slot: Slot, given: Entry, wallMs: number, options: MergeOptions | undefined): MergeResult {
    this.#wallMs = wallMs;
    const held = this.#find(slot, given.key);
    const settled = options?.patch && this.#collections.settled(held, given);
    const entry = settled?.entry ?? given;
    const { hash } = this.#key;
    this.#foundSlot = NO_SLOT;
    if (held === 0) {
      const { ledger } = this.#table;
      const isMissed = options?.belowFloor === true;
      const floor = isMissed ? ledger.cleared(slot) : ledger.floor(slot);
      if (isMissed ? isClearedBy(entry, floor) : entry.version <= floor)
        return { status: "newer", heldVersion: floor };
    } else {
      const heldVersion = this.#table.versionOf(held);
      const order = compareVersions(entry, heldVersion);
      if (order === 0 && !this.#mayBeOldInvalidation(entry, held)) return STORED;
      if (order < 0) return { status: "newer", heldVersion: heldVersion.version };
      // An intent keeps the version of a value, but not that of a tombstone.
      const isDelete = entry.value === undefined;
      const isOnDelete = this.#table.isTombstone(held);
      const isHiding = (isDelete || isOnDelete) && isNoChange(entry, isDelete);
      if (isHiding && !isNoChange(this.#table.headOf(held, entry.key), isOnDelete))
        this.#hiddenVersions.set(hash, heldVersion.version);
    }
    const patch = settled === undefined ? options?.patch : settled.patch;
    if (patch === undefined) this.#collections.forget(entry.key);
    const isExpiredNow = isExpired(entry, wallMs);
    if (entry.value === undefined || isExpiredNow || this.#isInvalidated(slot, entry)) {
      const dropAt = (isExpiredNow ? entry.expiresAt : wallMs) + this.#options.tombstoneTtlMs;
      const tombstone =
        entry.value === undefined || isExpiredNow ? tombstoneOf(entry) : invalidatedEntryOf(entry);
      const cause = isExpiredNow ? "expired" : arrivedCauseOf(tombstone, options);
      this.#storeTombstone({ slot, hash, entry: tombstone, held }, dropAt, cause);
      this.#journal?.stored(slot, tombstone);
      if (this.#watch.watches(slot)) this.#watch.changed(slot, entry);
      return STORED;
    }
    const arrival = { slot, hash, entry, held };
    const result =
      patch === undefined ? this.#storeValue(arrival, options) : this.#storePatch(arrival, patch);
    if (result !== STORED) return result;
    // A write intent and its outcome are two steps.
    if (patch && (isPrepared(entry) ? this.#history.has(entry.key) : isLargeCollection(entry)))
      this.#history.add(entry.key, entry, patch);
    this.#journal?.stored(slot, entry, patch);
    if (this.#watch.watches(slot)) this.#watch.changed(slot, entry);
    return result;
  }

  /** Whether a tombstone with the held value's version may be all that is left of an invalidation. */
  #mayBeOldInvalidation({ value, version }: Entry, held: number): boolean {
    return (
      value === undefined && version <= this.invalidations.retiredVersion && !this.#table.isTombstone(held)
    );
  }

  watchWith(watch: StoreWatch): void {
    this.#watch = watch;
  }

  listen(listener: StoreListener): void {
    this.#listener = listener;
  }

  hashOf(key: string): number {
    return this.#hashes.hash32(key) | 0;
  }

  countUse(slot: Slot, hash: number): void {
    const ref = this.#table.index.seek(slot, hash);
    if (ref !== 0) countUseAt(this.#log.wordsOf(ref), this.#log.wordOf(ref));
  }

  countRead(slot: Slot, hash: number): void {
    const ref = this.#table.index.seek(slot, hash);
    if (ref !== 0) this.#countReadAt(slot, this.#log.wordsOf(ref), this.#log.wordOf(ref));
  }

  #countReadAt(slot: Slot, words: Int32Array, at: number): void {
    if (usesAt(words, at) === USES_MAX && reportedAt(words, at) === this.#reportEpoch) return;
    countUseAt(words, at);

    setReportedAt(words, at, this.#reportEpoch);
    this.#listener.used(slot, hashAt(words, at));
  }

  reportNextRead(slot: Slot, hash: number): void {
    const ref = this.#table.index.seek(slot, hash);
    if (ref !== 0) setReportedAt(this.#log.wordsOf(ref), this.#log.wordOf(ref), 0);
  }

  reportNextReads(): void {
    this.#reportEpoch = (this.#reportEpoch % REPORT_EPOCHS) + 1;
  }

  applyPurge(purged: HashedVersion, isFinal: boolean): PurgeResult {
    const ref = this.#table.findVersion(purged);
    if (ref === 0) return ABSENT;
    const order = compareVersions(this.#table.versionOf(ref), purged);
    if (order > 0 || (order === 0 && this.#table.isTombstone(ref))) return DONE;
    this.#foundSlot = NO_SLOT;
    if (this.#table.isTombstone(ref)) {
      this.#dropTombstone(ref);
      return ABSENT;
    }
    const dueMs = this.#table.dueOf(ref);
    const key = this.#table.keyOf(ref);
    if ((dueMs !== 0 && dueMs <= this.#wallMs) || this.#cutoffs.covers(ref, key)) {
      this.#expire(ref, this.#wallMs);
      return this.applyPurge(purged, isFinal);
    }
    if (order < 0 || (!isFinal && this.#holdsUnevictable(ref))) return { status: "disputed", key };
    this.#reclaimer.evict(ref);
    return DONE;
  }

  discard(slot: Slot, key: string): void {
    const ref = this.#find(slot, key);
    if (ref === 0) return;
    this.#foundSlot = NO_SLOT;
    const discarded = this.#table.versionOf(ref);
    this.raiseFloor(slot, discarded.version);
    this.#journal?.removed(slot, key, discarded);
    this.#notifyGone(ref, "delete");
    this.#table.remove(ref);
  }

  expect(slot: Slot, count: number): void {
    if (count > 0 && this.#memory.makeRoom(0)) this.#table.index.maybeBegin(slot, count);
  }

  mergePacked(slot: Slot, entry: PackedEntry, wallMs: number): boolean {
    this.#wallMs = wallMs;
    this.#foundSlot = NO_SLOT;
    const { ledger } = this.#table;
    const { valueBytes } = entry;
    const key = this.#key;
    if (valueBytes === undefined || this.#table.isLarge(valueBytes) || isExpired(entry, wallMs)) return false;
    const hasCutoffs = this.invalidations.seq > 0 || ledger.cleared(slot) > 0;
    if (mayNeedOtherQueue(entry) || (hasCutoffs && this.#isInvalidated(slot, entryOfPacked(entry))))
      return false;
    if (this.#isKeptByPolicy(entry) || this.#observer !== undefined || !key.maybeSetPacked(entry))
      return false;
    if (this.#table.find(slot, key.hash, key) !== 0) return false;
    if (key.length + valueBytes > this.#memory.packedBytesMax) return false;
    if (!this.#memory.makeRoom(valueBytes) || !this.#table.index.hasRoom(slot, key.hash)) return false;
    const ref = this.#table.putPacked(slot, key, entry);
    if (this.#watch.watches(slot))
      this.#watch.changed(slot, this.#table.entryOf(ref, this.#table.keyOf(ref)));
    return true;
  }

  floor(slot: Slot): number {
    return this.#table.ledger.floor(slot);
  }

  clearedVersion(slot: Slot): number {
    return this.#table.ledger.cleared(slot);
  }

  forgottenVersion(slot: Slot): number {
    return this.#table.ledger.forgotten.get(slot) ?? 0;
  }

  newest(slot: Slot): number {
    return this.#table.ledger.newest(slot);
  }

  raiseFloor(slot: Slot, version: number): void {
    this.#table.ledger.raiseFloor(slot, version);
  }

  clear(slot: Slot, version: number): number {
    this.#foundSlot = NO_SLOT;
    const { ledger } = this.#table;
    const before = ledger.valuesIn(slot);
    if (version >= ledger.newest(slot) && ledger.locks[slot] === 0) this.#removeAll(slot);
    else this.#removeUpTo(slot, version);
    ledger.raiseCleared(slot, version);
    this.#journal?.cleared(slot, version);
    if (this.#watch.watches(slot)) this.#watch.cleared(slot);
    this.#observer?.cleared(slot);
    return before - ledger.valuesIn(slot);
  }

  entries(slot: Slot, part?: SlotPart): Iterable<Entry> {
    return this.#listing.entries(slot, part);
  }

  heads(slot: Slot, part?: SlotPart, prefix?: string): Iterable<EntryHead> {
    return this.#listing.heads(slot, part, prefix);
  }

  get hadLargeValues(): boolean {
    return this.#table.hadLargeValues;
  }

  largestHeads(slots: ReadonlySet<Slot>): readonly EntryHead[] {
    return [...this.#table.findLargest(slots)].map((ref) => this.#listing.headOf(ref));
  }

  pack(slot: Slot, taker: EntrySink): number {
    return this.#listing.pack(slot, taker);
  }

  packAfter(slot: Slot, after: WalkPosition, taker: EntrySink): string {
    return this.#listing.packAfter(slot, after, taker);
  }

  fingerprints(slot: Slot, after: WalkPosition, wallMs: number): Iterable<Fingerprints> {
    return this.#listing.fingerprints(slot, after, wallMs);
  }

  usedHashes(slot: Slot, after?: WalkPosition, last?: WalkPosition): readonly number[] {
    return this.#listing.usedHashes(slot, after, last);
  }

  versionsAbove(slot: Slot, above: number): Iterable<readonly [string, number]> {
    return this.#listing.versionsAbove(slot, above);
  }

  count(slot: Slot): number {
    return this.#table.ledger.valuesIn(slot);
  }

  countIn(database: number, slot?: Slot): number {
    return this.#table.valuesOf(database, slot);
  }

  countExpiring(database: number, slot?: Slot): number {
    const { expiring } = this.#table;
    return (slot === undefined ? expiring?.total(database) : expiring?.inSlot(slot, database)) ?? 0;
  }

  digest(slot: Slot): SlotDigest {
    return this.#table.ledger.digest(slot);
  }

  strictDigest(slot: Slot): SlotDigest {
    return this.#table.ledger.strictDigest(slot);
  }

  setFormerSlots(slots: readonly Slot[]): void {
    const wasFormer = this.#isFormer;
    this.#isFormer = new Uint8Array(SLOT_COUNT);
    for (const slot of slots) {
      this.#isFormer[slot] = 1;
      if (wasFormer[slot] === 0) this.#journal?.dropped(slot);
    }
  }

  isFormer(slot: Slot): boolean {
    return this.#isFormer[slot] === 1;
  }

  drop(slot: Slot): void {
    this.#foundSlot = NO_SLOT;
    if (this.count(slot) > 0) this.#reclaimer.slotDropped();
    this.#journal?.dropped(slot);
    this.#removeAll(slot);
    this.#table.ledger.resetFloors(slot);
  }

  invalidate(rules: InvalidationRules): boolean {
    this.#foundSlot = NO_SLOT;
    if (!this.invalidations.add(rules)) return false;
    for (const [prefix, version] of rules.prefixes)
      if (prefix === "" || isDatabasePrefix(prefix)) this.#table.noteFlushed(databaseOf(prefix), version);
    this.#sweeper.invalidated();
    this.#journal?.invalidated(rules);
    this.#watch.invalidated(rules);
    return true;
  }

  sweep(wallMs: number, budget: number, versionMax = Number.POSITIVE_INFINITY): number {
    this.#foundSlot = NO_SLOT;
    this.#wallMs = wallMs;
    this.#sweeper.sweep(wallMs, budget, versionMax);
    this.#collections.sweep(wallMs);
    return this.#memory.sweep(budget) ? wallMs : this.#sweeper.nextDueMs();
  }

  reserve(bytes: number): boolean {
    return this.#memory.reserve(bytes);
  }

  unevictableUsage(): UnevictableUsage {
    return this.#memory.unevictableUsage();
  }

  stats(): StoreStats {
    const { ledger } = this.#table;
    return {
      entries: ledger.values,
      tombstones: ledger.total - ledger.values,
      bytes: this.#log.pool.inUse * this.#options.segmentBytes + this.#reclaimer.ghosts.bytes,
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

  /** The address of the key's record, or 0. Cached, because a replica often reads a key, then writes it. */
  #find(slot: Slot, key: string): number {
    if (this.#foundSlot === slot && this.#foundKey === key) return this.#found;
    this.#foundKey = key;
    this.#foundSlot = slot;
    this.#key.set(key);
    this.#found = this.#table.find(slot, this.#key.hash, this.#key);
    if (this.#found !== 0 && this.#cutoffs.covers(this.#found, key)) {
      this.#expire(this.#found, this.#wallMs);
      this.#found = this.#table.find(slot, this.#key.hash, this.#key);
    }
    return this.#found;
  }

  cutoffOf(entry: Entry, cleared: number): number {
    return this.#cutoffs.cutoffOf(entry, cleared);
  }

  #isInvalidated(slot: Slot, entry: Entry): boolean {
    return this.cutoffOf(entry, this.clearedVersion(slot)) > 0;
  }

  #storeValue({ slot, hash, entry, held, source }: Arrival, options?: MergeOptions): MergeResult {
    const isCold = options?.cold === true;
    const killed = this.#log.killed;
    const key = this.#key;
    const dueMs = entry.expiresAt;
    const valueBytes = (source ?? entry.value)?.length ?? 0;
    if (this.#table.bytesFor(entry, { keyBytes: key.length, valueBytes, dueMs }) > this.#memory.entryBytesMax)
      return FULL;
    const place = this.#unevictablePlaceOf(entry);
    const hasRoom =
      place === undefined && !this.#holdsUnevictable(held)
        ? this.#memory.makeRoom(valueBytes)
        : this.#makeBudgetedRoom({ entry, held, valueBytes }, options?.isRestored === true);
    if (!hasRoom || !this.#table.index.hasRoom(slot, hash)) return FULL;
    // Freeing memory may have moved or evicted the key's current record. If so, look it up again.
    const replaced = this.#log.killed === killed ? held : this.#table.find(slot, hash, key);
    const arrival = { slot, hash, entry, held: replaced };
    const { queue, uses } =
      place?.queue === TRANSACTIONS
        ? this.#intentPlaceOf(arrival, isCold)
        : (place ?? this.#placeOf(arrival, isCold));
    this.#table.put({ slot, hash, key, entry, queue, uses, dueMs, replaced, source });
    if (uses === 0) this.#reclaimer.order.arrived(queue, key.length + valueBytes);
    if (isCold && options?.isCounted !== true && (queue === MAIN || queue === LAST_MAIN) && uses === 0)
      this.#listener.idle(slot, hash);
    return STORED;
  }

  #holdsUnevictable(ref: number): boolean {
    if (ref === 0) return false;
    const queue = this.#log.queueOf(ref);
    return queue === PINNED || queue === LOCKS || queue === TRANSACTIONS || this.#table.isIntent(ref);
  }

  /** Makes room for a value that is unevictable or replaces such a one, by `unevictable-budget.ts`. */
  #makeBudgetedRoom(
    { entry, held, valueBytes }: Pick<Arrival, "entry" | "held"> & { readonly valueBytes: number },
    isRestored: boolean,
  ): boolean {
    const isUpdate = this.#holdsUnevictable(held);
    const growth = valueBytes + (isUpdate ? -this.#table.lengthsOf(held).storedBytes : this.#key.length);
    const kind = isRestored || growth <= 0 ? "owed" : storedKindOf(entry, isUpdate);
    if (growth > 0 && this.isUnevictable(entry) && growth > this.#memory.roomFor(kind)) return false;
    return kind === "owed" ? this.#memory.makeOwedRoom(valueBytes) : this.#memory.makeRoom(valueBytes);
  }

  /** Stores a touch by a new record for the held chunks, unless it changes their metadata or their queue. */
  #maybeKeepChunks({ slot, hash, entry, held }: Arrival): boolean {
    const table = this.#table;
    const { storedBytes } = table.lengthsOf(held);
    if (!table.isLarge(storedBytes) || table.isPatched(held)) return false;
    const prefix = table.valuePrefixOf(held);
    const head = valueHeadOf(prefix, storedBytes);
    if (head === undefined || prefix.format !== entry.format || compareBytes(head, entry.value!) !== 0)
      return false;
    const [key, dueMs] = [this.#key, entry.expiresAt];
    const bytes = table.bytesFor(entry, { keyBytes: key.length, valueBytes: storedBytes, dueMs });
    const { queue, uses } =
      this.#unevictablePlaceOf(entry) ?? this.#placeOf({ slot, hash, entry, held }, false);
    if (bytes > this.#memory.entryBytesMax || queue !== this.#log.queueOf(held)) return false;
    table.put({ slot, hash, key, entry, queue, uses, dueMs, replaced: held, keepsChunks: true });
    return true;
  }

  /**
   * Stores a partial write intent. A large value stays in place, and in its queue, where it is not evicted.
   */
  #storeIntent({ slot, hash, entry }: Arrival, { base }: Patch): MergeResult {
    const [table, key] = [this.#table, this.#key];
    const intent = entry.value!; // a tombstone does not get here
    if (!this.#memory.makeRoom(intent.length)) return FULL;
    // Freeing memory may have moved or evicted the key's record.
    const held = table.find(slot, hash, key);
    if (!this.#collections.maybePrepare(held, entry, base)) return this.#lacksBase(held);
    if (!table.canAppend(held, NO_PAYLOAD, intent))
      return this.#storeValue({ slot, hash, entry: this.#collections.filled(held, entry), held });
    const [queue, uses] = [this.#log.queueOf(held), usesAt(this.#log.wordsOf(held), this.#log.wordOf(held))];
    table.put({ slot, hash, key, entry, queue, uses, dueMs: entry.expiresAt, replaced: held, patch: intent });
    return STORED;
  }

  #lacksBase(held: number): MergeResult {
    return { status: "newer", heldVersion: held === 0 ? 0 : this.#table.versionOf(held).version };
  }

  #storePatch(arrival: Arrival, patch: Patch): MergeResult {
    const { slot, hash, entry } = arrival;
    if (isPrepared(entry)) return this.#storeIntent(arrival, patch);
    const isTouch = isValueHead(entry);
    const hasRoomForRecord = isTouch && this.#memory.makeRoom(0);
    // Freeing memory may have moved or evicted the key's record.
    const held = isTouch ? this.#table.find(slot, hash, this.#key) : arrival.held;
    if (isTouch && held !== 0 && isSameVersion(this.#table.versionOf(held), patch.base)) {
      if (hasRoomForRecord && this.#maybeKeepChunks({ slot, hash, entry, held })) return STORED;
      const { format, value } = bareValue(this.#collections.entryOf(held, entry.key));
      const whole = value && { ...entry, ...withMetadataOf(entry, { format, value }) };
      if (whole !== undefined) return this.#storeValue({ slot, hash, entry: whole, held });
    }
    const open = this.#collections.patched(held, entry, patch);
    if (open === undefined) return this.#lacksBase(held);
    const key = this.#key;
    const hasRoom = this.#memory.makeRoom(patch.bytes.length);
    // Freeing memory may have moved or evicted the key's record.
    const replaced = this.#table.find(slot, hash, key);
    const { queue, uses } =
      this.#unevictablePlaceOf(entry) ?? this.#placeOf({ slot, hash, entry, held: replaced }, false);
    const staysInQueue = replaced !== 0 && this.#log.queueOf(replaced) === queue;
    if (hasRoom && staysInQueue && this.#collections.shouldAppend(replaced, open, patch.bytes)) {
      const dueMs = entry.expiresAt;
      this.#table.put({ slot, hash, key, entry, queue, uses, dueMs, replaced, patch: patch.bytes });
    } else {
      const source = sourceOf(open);
      const whole = this.#table.isLarge(source.length)
        ? { entry, source }
        : { entry: { ...entry, value: bytesOfSource(source) } };
      if (this.#storeValue({ slot, hash, ...whole, held: replaced }) === FULL) return FULL;
    }
    this.#collections.keep(entry.key, entry, open);
    return STORED;
  }

  /**
   * Chooses the S3-FIFO eviction queue for a value. An existing key stays in its queue. A new key copied from
   * another replica skips the small (probation) queue, because that replica already tracks the key's
   * popularity. If the key is rarely read, that replica evicts it and tells this node to do the same.
   */
  #placeOf({ hash, entry, held }: Arrival, isCold: boolean): Place {
    const heldQueue = held === 0 ? TOMBSTONES : this.#log.queueOf(held);
    const [small, main] = isEvictedLast(entry) ? MARKED_QUEUES : ORDINARY_QUEUES;
    if (heldQueue === TOMBSTONES)
      return { queue: isCold || this.#reclaimer.ghosts.recall(hash) ? main : small, uses: 0 };
    const heldUses = usesAt(this.#log.wordsOf(held), this.#log.wordOf(held));
    if (heldQueue === TRANSACTIONS) return { queue: heldUses === 0 ? small : main, uses: heldUses };
    const isOnProbation = heldQueue === SMALL || heldQueue === LAST_SMALL;
    const queue = isOnProbation ? small : main;
    if (isCold) return { queue, uses: heldUses };
    // A conditional write may have counted its own read.
    const isCreation = isOnProbation && heldUses <= 1 && this.#completes(held, entry);
    return { queue, uses: isCreation ? 0 : Math.min(USES_MAX, heldUses + 1) };
  }

  /**
   * A write intent keeps the use count that its result will have, and 0 only if that is on probation. Else a
   * flood of transactions would push out the values in use.
   */
  #intentPlaceOf(arrival: Arrival, isCold: boolean): Place {
    if (!isPrepared(arrival.entry)) return { queue: TRANSACTIONS, uses: 0 };
    const { queue, uses } = this.#placeOf(
      { ...arrival, entry: settledEntry(arrival.entry, "committed") },
      isCold,
    );
    return { queue: TRANSACTIONS, uses: queue === MAIN || queue === LAST_MAIN ? Math.max(1, uses) : uses };
  }

  /** Whether the write is the second half of creating an entry: a load's result, or the first TTL. */
  #completes(held: number, { expiresAt }: Entry): boolean {
    const table = this.#table;
    return table.dueOf(held) === 0 ? expiresAt !== 0 : isLoadPlaceholder(table.valuePrefixOf(held));
  }

  #storeTombstone({ slot, hash, entry, held }: Arrival, dropAt: number, cause: TombstoneCause): void {
    const killed = this.#log.killed;
    const key = this.#key;
    const bytes = this.#table.bytesFor(entry, { keyBytes: key.length, valueBytes: 0, dueMs: dropAt });
    const hasRoom =
      bytes <= this.#tombstoneBytesMax && this.#memory.makeRoom(0) && this.#table.index.hasRoom(slot, hash);
    const replaced = this.#log.killed === killed ? held : this.#table.find(slot, hash, key);
    if (!hasRoom) {
      // No room for the tombstone. Raise the slot's floor instead, so that an older write of the key is still
      // rejected.
      if (replaced !== 0) this.#table.remove(replaced);
      this.#notePurged({ slot, hash, version: entry.version, origin: entry.origin }, entry);
      return;
    }
    const ref = this.#table.put({
      slot,
      hash,
      key,
      entry,
      queue: TOMBSTONES,
      uses: 0,
      dueMs: dropAt,
      replaced,
    });
    setTombstoneCauseAt(this.#log.wordsOf(ref), this.#log.wordOf(ref), cause);
    this.#reclaimer.dropTombstonesBeyond(this.#tombstoneBytesMax);
  }

  /** Drops a tombstone. Raises the slot's floor to its version, so older writes of the key still fail. */
  #dropTombstone(ref: number): void {
    this.#notePurged(this.#hashedVersionOf(ref), this.#table.headOf(ref, ""));
    this.#table.remove(ref);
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

  #removeAll(slot: Slot): void {
    const { ledger } = this.#table;
    if (ledger.allIn(slot) === 0) return;
    if (ledger.allIn(slot) <= EAGER_DROP_MAX || !this.#table.maybeOrphanSlot(slot)) {
      for (const ref of [...this.#table.index.refs(slot)]) this.#table.remove(ref);
    } else this.#sweeper.slotOrphaned();
  }

  /** Removes the slot's entries up to `version`. Visits every record of the slot. */
  #removeUpTo(slot: Slot, version: number): void {
    const tombstones: Entry[] = [];
    for (const ref of [...this.#table.index.refs(slot)]) {
      const own = this.#table.versionOf(ref).version;
      const isSpared = this.#log.queueOf(ref) === LOCKS && !isForgettingVersion(version);
      if (own <= version && !isSpared) this.#table.remove(ref);
      else if (this.#cutoffs.covers(ref, this.#table.keyOf(ref), version))
        tombstones.push(invalidatedEntryOf(this.#table.tombstoneOf(ref)));
    }
    // These entries have old data under a version above the slot's floor.
    for (const tombstone of tombstones) this.#merge(slot, tombstone, this.#wallMs, undefined);
  }

  #notifyGone(ref: number, cause: RemovalCause): void {
    const slot = slotAt(this.#log.wordsOf(ref), this.#log.wordOf(ref)) as Slot;
    if (this.#watch.watches(slot)) this.#watch.gone(slot, this.#table.keyOf(ref));
    if (this.#observer === undefined) return;
    const key = this.#table.keyOf(ref);
    if (this.#observer.wants(slot, key))
      this.#observer.removed(slot, this.#collections.entryOf(ref, key, OUTLINE), cause);
  }

  /** Handles an expired value, or a tombstone past its TTL, that the sweeper found. */
  #onDue(ref: number): void {
    if (this.#table.isTombstone(ref)) this.#dropTombstone(ref);
    else this.#expire(ref, this.#table.removalDueOf(ref));
  }

  /** Replaces a value that expired or was invalidated at `wallMs` with a tombstone. */
  #expire(ref: number, wallMs: number): void {
    this.#expirationsTotal++;
    const dueMs = this.#table.dueOf(ref);
    const isDue = dueMs !== 0 && dueMs <= wallMs;
    this.#notifyGone(ref, isDue ? "expire" : "delete");
    const words = this.#log.wordsOf(ref);
    const at = this.#log.wordOf(ref);
    const slot = slotAt(words, at) as Slot;
    const expired = this.#table.tombstoneOf(ref);
    const entry = this.#cutoffs.covers(ref, expired.key) ? invalidatedEntryOf(expired) : expired;
    this.#key.set(entry.key);
    const arrival = { slot, hash: hashAt(words, at), entry, held: ref };
    const cause = isDue || entry === expired ? "expired" : "invalidated";
    this.#storeTombstone(arrival, wallMs + this.#options.tombstoneTtlMs, cause);
  }
}

function arrivedCauseOf(tombstone: Entry, options: MergeOptions | undefined): TombstoneCause {
  if (isInvalidation(tombstone)) return "invalidated";
  return options?.cold === true ? "copied" : "deleted";
}

function storedKindOf(entry: Entry, isUpdate: boolean): StoredKind {
  if (isPrepared(entry)) return "transaction";
  if (isUpdate || isRecordKey(entry.key)) return "owed";
  return isLock(entry) ? "lock" : "pinned";
}

function mayNeedOtherQueue(entry: PackedEntry): boolean {
  const { view, keyAt, valueAt, valueBytes = 0 } = entry;
  return isPrepared(entry) || view.getUint8(keyAt) === 0 || mayHaveEvictionFlag(view, valueAt, valueBytes);
}
