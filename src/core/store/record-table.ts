// The record table of the off-heap store: keeps the log, the index and the slot counters consistent. It
// implements the changes that touch all three (put, remove, move); its callers decide when to make them.
//
// Invariants:
// 1. A live record of its slot's current generation is in the index and in the counters exactly once. No
//    other record is.
// 2. A live chunk belongs to exactly one live entry, which refers to it. It is in that entry's queue, or is
//    being moved there.

import { assert } from "../../base/assert.ts";
import { codeUnitAt } from "../../base/text/code-units.ts";
import {
  emptyAtOf,
  HEADER_BYTES_MAX,
  headerOf,
  mayBeCollection,
  NO_PAYLOAD,
} from "../collections/collection-format.ts";
import { sourceOfBytes, type ValueSource } from "../collections/value-source.ts";
import type { Entry } from "../messages/values.ts";
import { METADATA_FIELDS_BYTES, metadataBytesOf } from "../shared/entry-metadata.ts";
import { DatabaseCounts } from "./database-counts.ts";
import {
  compareVersions,
  type EntryVersion,
  isPrepared,
  isSameVersion,
  PREPARED_UNTIL,
  tombstoneOf,
} from "./entry.ts";
import { type KeyBuffer, readKey } from "./key-buffer.ts";
import { LargestValues } from "./largest-values.ts";
import { copyValue, type PackedEntry } from "./packed-entry.ts";
import {
  assertHeader,
  CHUNK,
  CHUNK_HEADER_BYTES,
  chunkCountAt,
  chunkLengthAt,
  chunkNumberAt,
  chunkReferencesAt,
  chunkSize,
  DEAD,
  databaseAt,
  dueAt,
  entrySize,
  formatAt,
  generationAt,
  hashAt,
  INLINE_BYTES_MAX,
  inlineBytesAt,
  isLiveEntryOf,
  isTransactionRecordAt,
  KEY_BYTES_MAX,
  keyAt,
  keyBytesAt,
  LARGE,
  originAt,
  type RecordParts,
  readEntry,
  readHead,
  readPacked,
  sizeAt,
  slotAt,
  TOMBSTONE,
  valueAt,
  valueLengthAt,
  versionAt,
  writeChunkHeader,
  writeHeader,
} from "./record-layout.ts";
import { FIRST_OFFSET, LOCKS, MAIN, type Queue, SegmentLog } from "./segment-log.ts";
import type { SegmentPool } from "./segment-pool.ts";
import { SlotCounters } from "./slot-counters.ts";
import { SlotIndex } from "./slot-index.ts";
import type { EntryHead, HashedVersion } from "./store.ts";
import { copyWords, ValueBuffers } from "./value-buffers.ts";

/** Values above this share of a segment are split into chunks, to limit waste at the end of segments. */
const INLINE_SHARE = 1 / 16;

/** A patch is merged with a last chunk below this share of a segment, to keep the list of chunks short. */
const TAIL_SHARE = 1 / 64;
/**
 * The record of a patched value begins with the lengths of the value before its patches, and of an intent.
 */
const LENGTHS_BYTES = 8;

const NO_CHUNKS: readonly number[] = [];

interface ChunkedValue {
  readonly chunks: number[];
  readonly inline: Uint8Array | undefined;
  readonly storedBytes: number;
}

export interface Put {
  readonly slot: number;
  readonly hash: number;
  readonly key: KeyBuffer;
  readonly entry: Entry;
  readonly queue: Queue;
  readonly uses: number;
  /** When a value expires or a tombstone is dropped, in wall ms; 0 for never. */
  readonly dueMs: number;
  /** The address of the key's current record, which this write replaces; 0 for none. */
  readonly replaced: number;
  /**
   * Bytes to append to the chunks of `replaced`. The entry's value is then the new outline, or these bytes.
   */
  readonly patch?: Uint8Array | undefined;
  /** Whether the record takes over the chunks of `replaced`. The entry's value is then only their head. */
  readonly keepsChunks?: boolean;
  /** The bytes of a large collection. The entry's value is then its outline. */
  readonly source?: ValueSource | undefined;
}

/** Finds, reads, stores, moves and removes records by reference. */
export class RecordTable {
  readonly log: SegmentLog;
  readonly index: SlotIndex;
  readonly ledger = new SlotCounters();
  /** Created with the first chunked value. */
  #largest: LargestValues | undefined;
  /** Value counts per numbered database. Created only when a database other than 0 is used or flushed. */
  #databases: DatabaseCounts | undefined;
  /** Whether a hash was ever stored whose fields all expire. Until then no value is checked for that. */
  #hasExpiringHashes = false;
  /** The same for the values that have a TTL, if they are counted. */
  readonly expiring: DatabaseCounts | undefined;
  readonly #pool: SegmentPool;
  readonly lender = new ValueBuffers();
  readonly #inlineBytesMax: number;
  readonly #chunkBytesMax: number;
  /** The header fields for {@link putPacked}, reused by every call to avoid an allocation. */
  readonly #place = {
    ...{ slot: 0, generation: 0, hash: 0, keyBytes: 0, uses: 0, dueMs: 0, inlineBytes: 0 },
    ...{ valueBytes: 0, chunkCount: 0 },
  };

  constructor(pool: SegmentPool, countsExpiring = false) {
    this.expiring = countsExpiring ? new DatabaseCounts(() => 0) : undefined;
    this.#pool = pool;
    this.log = new SegmentLog(pool);
    this.index = new SlotIndex(pool);
    const inlineMax = Math.floor(pool.segmentBytes * INLINE_SHARE);
    this.#inlineBytesMax = Math.min(inlineMax, INLINE_BYTES_MAX);
    this.#chunkBytesMax = pool.segmentBytes - FIRST_OFFSET - CHUNK_HEADER_BYTES;
  }

  /** Returns the address of the key's record, or 0 if there is none. */
  find(slot: number, hash: number, key: KeyBuffer): number {
    const { log, index } = this;
    const generation = this.ledger.generation(slot);
    for (let ref = index.seek(slot, hash); ref !== 0; ref = index.next()) {
      const words = log.wordsOf(ref);
      const at = log.wordOf(ref);
      assertHeader(words, at, this.#pool.segmentBytes);
      assert(isLiveEntryOf(words, at, slot, generation), "the index to point at a live record of this slot");
      assert(hashAt(words, at) === hash, "an index entry whose record has the same key hash");
      if (key.isAt(words, keyAt(words, at), keyBytesAt(words, at))) return ref;
    }
    return 0;
  }

  /**
   * Returns the address of the record with this key hash and version. If there is none, returns the address
   * of the lowest version among the keys that share the hash, or 0 if no key has the hash.
   */
  findVersion(wanted: HashedVersion): number {
    const { index } = this;
    let oldest = 0;
    for (let ref = index.seek(wanted.slot, wanted.hash); ref !== 0; ref = index.next()) {
      const version = this.versionOf(ref);
      if (isSameVersion(version, wanted)) return ref;
      if (oldest === 0 || compareVersions(version, this.versionOf(oldest)) < 0) oldest = ref;
    }
    return oldest;
  }

  get hadLargeValues(): boolean {
    return this.#largest !== undefined;
  }

  /** Returns the addresses of the largest values in these slots, and of any keys with the same hashes. */
  findLargest(slots: ReadonlySet<number>): ReadonlySet<number> {
    const refs = new Set<number>();
    for (const [slot, hash] of this.#largest ?? []) {
      if (!slots.has(slot)) continue;
      for (let ref = this.index.seek(slot, hash); ref !== 0; ref = this.index.next()) refs.add(ref);
    }
    return refs;
  }

  isTombstone(ref: number): boolean {
    return (this.log.wordsOf(ref)[this.log.wordOf(ref)]! & TOMBSTONE) !== 0;
  }

  /** When the value expires or the tombstone is dropped, in wall ms; 0 for never. */
  dueOf(ref: number): number {
    return dueAt(this.log.wordsOf(ref), this.log.wordOf(ref));
  }

  /** Like {@link dueOf}, but no later than when the last field of a hash expires. */
  removalDueOf(ref: number): number {
    const dueMs = this.dueOf(ref);
    if (!this.#hasExpiringHashes || this.isTombstone(ref)) return dueMs;
    const emptyAt = emptyAtOf(this.valuePrefixOf(ref));
    return emptyAt < (dueMs || Number.POSITIVE_INFINITY) ? emptyAt : dueMs;
  }

  #noteEmptyAt(ref: number, content: Pick<Entry, "format" | "value">): void {
    const emptyAt = emptyAtOf(content);
    if (emptyAt === Number.POSITIVE_INFINITY) return;
    this.#hasExpiringHashes = true;
    this.log.noteDue(this.log.segmentOf(ref), emptyAt);
  }

  isPatched(ref: number): boolean {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    return (words[at]! & LARGE) !== 0 && inlineBytesAt(words, at) > 0;
  }

  isIntent(ref: number): boolean {
    return this.dueOf(ref) === PREPARED_UNTIL;
  }

  /** The size of a stored value without and with its patches, and of the write intent in place after them. */
  lengthsOf(ref: number): Readonly<Record<"baseBytes" | "storedBytes" | "intentBytes", number>> {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const bytes = (words[at]! & LARGE) !== 0 ? valueLengthAt(words, at) : inlineBytesAt(words, at);
    if (!this.isPatched(ref)) return { baseBytes: bytes, storedBytes: bytes, intentBytes: 0 };
    const intentBytes = words[valueAt(words, at) + 1]!;
    return { baseBytes: words[valueAt(words, at)]!, storedBytes: bytes - intentBytes, intentBytes };
  }

  /** A copy of the write intent that the record holds. It is partial if it is stored in place. */
  intentOf(ref: number, key: string): Entry {
    const { intentBytes } = this.lengthsOf(ref);
    if (intentBytes === 0) return this.entryOf(ref, key);
    const { chunks } = this.#chunksOf(ref);
    const intent = new Uint8Array(intentBytes);
    for (let end = intentBytes; end > 0; ) {
      const bytes = this.#bytesOfChunk(chunks.pop()!); // an intent has chunks of its own
      end -= bytes.length;
      intent.set(bytes, end);
    }
    return this.entryWith(ref, key, intent);
  }

  /** Whether the record has chunks, and room for the references and the outline that a patch adds. */
  canAppend(ref: number, outline: Uint8Array, patch: Uint8Array): boolean {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const size = sizeAt(words, at) + outline.length + 4 * this.#chunkCountMax(patch.length);
    return (words[at]! & LARGE) !== 0 && size < this.#pool.segmentBytes / 4;
  }

  /** The record's entry with another value. */
  entryWith(ref: number, key: string, value: Uint8Array | undefined): Entry {
    return readEntry(this.log.wordsOf(ref), this.log.wordOf(ref), key, value);
  }

  versionOf(ref: number): EntryVersion {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    return { version: versionAt(words, at), origin: originAt(words, at) };
  }

  keyOf(ref: number): string {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    return readKey(words, keyAt(words, at), keyBytesAt(words, at));
  }

  /** The entry with a copy of its stored bytes, which include any patches and a write intent in place. */
  entryOf(ref: number, key: string): Entry {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const flags = words[at]!;
    if ((flags & TOMBSTONE) !== 0) return readEntry(words, at, key, undefined);
    const value =
      (flags & LARGE) !== 0
        ? this.#assemble(words, at, this.lender.room(valueLengthAt(words, at)))
        : this.lender.copy(words, valueAt(words, at), inlineBytesAt(words, at));
    return readEntry(words, at, key, value);
  }

  /**
   * Returns the value's format and its first bytes: at least its metadata and a collection's
   * header. The bytes are valid until the store next changes. Not for tombstones.
   */
  valuePrefixOf(ref: number): Pick<Entry, "format" | "value"> {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const format = formatAt(words, at);
    const isPatched = this.isPatched(ref);
    if ((words[at]! & LARGE) !== 0 && !isPatched) return { format, value: this.#prefixOfChunks(words, at) };
    const start = valueAt(words, at) * 4;
    const end = start + inlineBytesAt(words, at);
    return {
      format,
      value: this.log.bytesOf(ref).subarray(isPatched ? start + LENGTHS_BYTES : start, end),
    };
  }

  #prefixOfChunks(words: Int32Array, at: number): Uint8Array {
    const first = chunkReferencesAt(words, at);
    let value = this.#bytesOfChunk(words[first]!);
    // The first chunk of a large value may be very short, so join chunks until the headers are whole.
    for (let number = 1; number < chunkCountAt(words, at); number++) {
      const headersEnd = metadataBytesOf({ format: formatAt(words, at), value }) + HEADER_BYTES_MAX;
      if (value.length >= Math.max(METADATA_FIELDS_BYTES, headersEnd)) break;
      const next = this.#bytesOfChunk(words[first + number]!);
      const both = new Uint8Array(value.length + next.length);
      both.set(value);
      both.set(next, value.length);
      value = both;
    }
    return value;
  }

  #bytesOfChunk(chunk: number): Uint8Array {
    const at = this.log.wordOf(chunk);
    const start = at * 4 + CHUNK_HEADER_BYTES;
    return this.log.bytesOf(chunk).subarray(start, start + chunkLengthAt(this.log.wordsOf(chunk), at));
  }

  /**
   * Makes `entry` a zero-copy view of the record, valid until the store next changes. Returns false for
   * chunked values and for transaction entries, which a {@link PackedEntry} cannot fully describe.
   */
  showPacked(ref: number, entry: PackedEntry): boolean {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    if ((words[at]! & LARGE) !== 0 || isTransactionRecordAt(words, at)) return false;
    readPacked(words, at, entry);
    entry.view = this.#pool.viewAt(ref);
    return !isPrepared(entry);
  }

  /** The entry without its value, which is not read. */
  headOf(ref: number, key: string): EntryHead {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const isLarge = (words[at]! & LARGE) !== 0;
    const isTombstone = (words[at]! & TOMBSTONE) !== 0;
    const size = isLarge ? this.#largeSizeOf(ref) : inlineBytesAt(words, at);
    return readHead(words, at, key, isTombstone ? undefined : size);
  }

  #largeSizeOf(ref: number): number {
    if (!this.isPatched(ref) || this.isIntent(ref)) return this.lengthsOf(ref).storedBytes;
    // The prefix of a patched collection is its outline.
    const outline = this.valuePrefixOf(ref);
    return metadataBytesOf(outline) + headerOf(outline)!.byteLength;
  }

  /** The tombstone that would replace the value. The value is not read. */
  tombstoneOf(ref: number): Entry {
    const entry = readEntry(this.log.wordsOf(ref), this.log.wordOf(ref), this.keyOf(ref), undefined);
    return { ...tombstoneOf(entry), format: 0 };
  }

  /** Copies the stored bytes of a value, as {@link entryOf} does, into a target of their size. */
  copyValue(ref: number, target: Uint8Array): void {
    const [words, at] = [this.log.wordsOf(ref), this.log.wordOf(ref)];
    if ((words[at]! & LARGE) !== 0) this.#assemble(words, at, target);
    else target.set(this.valuePrefixOf(ref).value!); // it is no tombstone
  }

  #assemble(words: Int32Array, at: number, value: Uint8Array): Uint8Array {
    const first = chunkReferencesAt(words, at);
    const count = chunkCountAt(words, at);
    let offset = 0;
    for (let number = 0; number < count; number++) {
      const ref = words[first + number]!;
      const chunkWords = this.log.wordsOf(ref);
      const chunkAt = this.log.wordOf(ref);
      assertHeader(chunkWords, chunkAt, this.#pool.segmentBytes);
      assert((chunkWords[chunkAt]! & (CHUNK | DEAD)) === CHUNK, "a live chunk");
      assert(chunkNumberAt(chunkWords, chunkAt) === number, "a large value's chunks in order");
      assert(hashAt(chunkWords, chunkAt) === hashAt(words, at), "a chunk with its value's key hash");
      const bytes = this.#bytesOfChunk(ref);
      value.set(bytes, offset);
      offset += bytes.length;
    }
    assert(offset === value.length, "chunk lengths that add up to the value's length");
    return value;
  }

  /** An upper bound on the entry's stored size; `Infinity` if its key or header cannot fit in a segment. */
  bytesFor(
    entry: Omit<Entry, "key" | "value">,
    { keyBytes, valueBytes: length, dueMs }: Pick<RecordParts, "keyBytes" | "dueMs"> & { valueBytes: number },
  ): number {
    const isLarge = this.isLarge(length);
    const chunkCount = isLarge ? this.#chunkCountMax(length) : 0;
    const place = { dueMs, chunkCount, keyBytes, inlineBytes: isLarge ? 0 : length };
    const size = entrySize(entry, place);
    if (keyBytes > KEY_BYTES_MAX || size > this.#pool.segmentBytes / 2) return Number.POSITIVE_INFINITY;
    return size + (isLarge ? length + chunkCount * chunkSize(0) : 0);
  }

  /** Whether a value of this size is split into chunks. */
  isLarge(valueBytes: number): boolean {
    return valueBytes > this.#inlineBytesMax;
  }

  #chunkCountMax(length: number): number {
    return Math.ceil(length / this.#chunkBytesMax) + 1;
  }

  /** The most segments that {@link put} may take for a value of this size, including index pages. */
  segmentsFor(valueBytes: number): number {
    return 3 + (this.isLarge(valueBytes) ? this.#chunkCountMax(valueBytes) : 0);
  }

  /**
   * Stores an entry, replacing the record at address `put.replaced` if there is one. The caller must first
   * make room: see {@link bytesFor}, {@link segmentsFor} and {@link SlotIndex.hasRoom}. Returns its address.
   */
  put(put: Put): number {
    const { slot, hash, key, entry, replaced, patch, source } = put;
    const { value } = entry;
    const appended =
      put.keepsChunks === true ? this.#chunksOf(replaced) : patch && this.#appendPatch(put, patch);
    const valueBytes = source?.length ?? value?.length;
    const isLarge = appended !== undefined || this.isLarge(valueBytes ?? 0);
    const chunks =
      appended?.chunks ?? (isLarge ? this.#putChunks(put, source ?? sourceOfBytes(value!), []) : NO_CHUNKS);
    const inline = isLarge ? appended?.inline : value;
    const place = {
      slot,
      hash,
      generation: this.ledger.generation(slot),
      keyBytes: key.length,
      uses: put.uses,
      dueMs: put.dueMs,
      inlineBytes: inline?.length ?? 0,
      valueBytes: appended?.storedBytes ?? valueBytes,
      chunkCount: chunks.length,
    };
    const size = entrySize(entry, place);
    if (replaced !== 0) this.#forget(replaced);
    const isInPlace = replaced !== 0 && !isLarge && this.#canOverwrite(replaced, put.queue, size);
    const ref = isInPlace ? replaced : this.log.append(put.queue, size);
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const keyWord = writeHeader(words, at, entry, place);

    for (let number = 0; number < chunks.length; number++) {
      words[keyWord - chunks.length + number] = chunks[number]!;
    }
    key.copyTo(words, keyWord);
    if (inline !== undefined) this.log.bytesOf(ref).set(inline, (keyWord + ((key.length + 3) >> 2)) * 4);
    if (put.dueMs !== 0) this.log.noteDue(this.log.segmentOf(ref), put.dueMs);
    this.#noteEmptyAt(ref, entry);
    const isValue = value !== undefined && !isTransactionRecordAt(words, at);
    if (isValue && put.dueMs !== 0) this.expiring?.add(slot, databaseAt(words, at), entry.version);
    // The keys of numbered databases begin with a zero byte, so other keys need no further check.
    if (isValue && (this.#databases !== undefined || codeUnitAt(entry.key, 0) === 0))
      this.#countValue(slot, words, at);
    this.ledger.add(slot, hash, entry, isValue);
    if (put.queue === LOCKS) this.ledger.locks[slot]!++;
    if (isLarge && isValue) {
      this.#largest ??= new LargestValues();
      this.#largest.add(slot, hash, valueLengthAt(words, at));
    }
    if (replaced === 0) this.index.insert(slot, hash, ref);
    else if (!isInPlace) {
      this.index.replace(slot, hash, replaced, ref);
      if (appended === undefined) this.#markDead(replaced);
      else this.log.kill(replaced);
    }
    return ref;
  }

  #chunksOf(ref: number): ChunkedValue {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const first = chunkReferencesAt(words, at);
    const chunks: number[] = [];
    for (let left = chunkCountAt(words, at); left > 0; left--) chunks.push(words[first + chunks.length]!);
    return { chunks, inline: undefined, storedBytes: valueLengthAt(words, at) };
  }

  /**
   * Adds the patch to the chunks of the replaced record, in place of any write intent, and returns the parts
   * of the new record.
   */
  #appendPatch(put: Put, patch: Uint8Array): ChunkedValue {
    const { chunks } = this.#chunksOf(put.replaced);
    const { baseBytes, storedBytes, intentBytes } = this.lengthsOf(put.replaced);
    for (let left = intentBytes; left > 0; this.log.kill(chunks.pop()!))
      left -= this.#bytesOfChunk(chunks.at(-1)!).length;
    const isIntent = isPrepared(put.entry);
    const last = this.#bytesOfChunk(chunks.at(-1)!);
    let tail = patch;
    if (!isIntent && patch.length > 0 && last.length + patch.length <= this.#pool.segmentBytes * TAIL_SHARE) {
      tail = new Uint8Array(last.length + patch.length);
      tail.set(last);
      tail.set(patch, last.length);
      this.log.kill(chunks.pop()!);
    }
    const outline = isIntent ? NO_PAYLOAD : put.entry.value!; // a patch comes with an outline
    const inline = new Uint8Array(LENGTHS_BYTES + outline.length);
    new Int32Array(inline.buffer, 0, 2).set([baseBytes, isIntent ? patch.length : 0]);
    inline.set(outline, LENGTHS_BYTES);
    return {
      chunks: this.#putChunks(put, sourceOfBytes(tail), chunks),
      inline,
      storedBytes: storedBytes + patch.length,
    };
  }

  /** Stores a new key's unchunked value in the main queue, as {@link put} does. Returns its address. */
  putPacked(slot: number, key: KeyBuffer, entry: PackedEntry): number {
    const { hash } = key;
    const valueBytes = entry.valueBytes ?? 0;
    const place = this.#place;
    place.slot = slot;
    place.generation = this.ledger.generation(slot);
    place.hash = hash;
    place.keyBytes = key.length;
    place.dueMs = entry.expiresAt;
    place.inlineBytes = valueBytes;
    place.valueBytes = valueBytes;
    const ref = this.log.append(MAIN, entrySize(entry, place));
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const keyWord = writeHeader(words, at, entry, place);
    key.copyTo(words, keyWord);
    copyValue(entry, this.#pool.viewAt(ref), (keyWord + ((key.length + 3) >> 2)) * 4);
    if (place.dueMs !== 0) this.log.noteDue(this.log.segmentOf(ref), place.dueMs);
    if (valueBytes > 0 && mayBeCollection(entry.view.getUint8(entry.valueAt)))
      this.#noteEmptyAt(ref, this.valuePrefixOf(ref));
    const isValue = !isTransactionRecordAt(words, at);
    if (isValue) this.#countValue(slot, words, at);
    if (isValue && place.dueMs !== 0) this.expiring?.add(slot, databaseAt(words, at), entry.version);
    this.ledger.add(slot, hash, entry, isValue);
    this.index.insert(slot, hash, ref);
    return ref;
  }

  /** Adds a new value to the count of its numbered database. Call it before updating the slot counters. */
  #countValue(slot: number, words: Int32Array, at: number): void {
    const database = databaseAt(words, at);
    const counts = database === 0 ? this.#databases : this.#databaseCounts();
    counts?.add(slot, database, versionAt(words, at));
  }

  #databaseCounts(): DatabaseCounts {
    this.#databases ??= new DatabaseCounts((slot) => this.ledger.valuesIn(slot));
    return this.#databases;
  }

  /** The number of values in a numbered database: in one hash slot, or in all if `slot` is `undefined`. */
  valuesOf(database: number, slot: number | undefined): number {
    const counts = this.#databases;
    if (counts !== undefined)
      return slot === undefined ? counts.total(database) : counts.inSlot(slot, database);
    if (database !== 0) return 0;
    return slot === undefined ? this.ledger.values : this.ledger.valuesIn(slot);
  }

  /** Updates the counts after a database was flushed: only its values newer than `version` still count. */
  noteFlushed(database: number, version: number): void {
    const newerIn = (slot: number, needsTtl: boolean): number => {
      if (this.ledger.newest(slot) <= version) return 0;
      let count = 0;
      for (const ref of this.index.refs(slot)) {
        const words = this.log.wordsOf(ref);
        const at = this.log.wordOf(ref);
        const isValue = (words[at]! & TOMBSTONE) === 0 && !isTransactionRecordAt(words, at);
        if (needsTtl && dueAt(words, at) === 0) continue;
        if (isValue && databaseAt(words, at) === database && versionAt(words, at) > version) count++;
      }
      return count;
    };
    this.#databaseCounts().flush(database, version, (slot) => newerIn(slot, false));
    this.expiring?.flush(database, version, (slot) => newerIn(slot, true));
  }

  /** Whether the record can be overwritten in place. No reader keeps a view of a record across a write. */
  #canOverwrite(ref: number, queue: Queue, size: number): boolean {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    return this.log.queueOf(ref) === queue && (words[at]! & LARGE) === 0 && sizeAt(words, at) === size;
  }

  /** Stores the bytes as chunks that follow those in `refs`, and adds their references to it. */
  #putChunks({ slot, hash, queue }: Put, value: ValueSource, refs: number[]): number[] {
    const generation = this.ledger.generation(slot);
    for (let offset = 0; offset < value.length; ) {
      // The first chunk fills the free space of the current segment, unless that space is too small.
      const room = this.log.roomIn(queue) - CHUNK_HEADER_BYTES;
      const isWorthIt = room > this.#inlineBytesMax || room >= value.length - offset + 8;
      const lengthMax = isWorthIt && offset === 0 ? room : this.#chunkBytesMax;
      const length = Math.min(value.length - offset, lengthMax);
      const ref = this.log.append(queue, chunkSize(length));
      const at = this.log.wordOf(ref);
      const chunk = { slot, hash, generation, number: refs.length, length };
      writeChunkHeader(this.log.wordsOf(ref), at, chunk);
      value.fill(this.#bytesOfChunk(ref));
      refs.push(ref);
      offset += length;
    }
    return refs;
  }

  /** Removes an entry and its chunks. */
  remove(ref: number): void {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    assertHeader(words, at, this.#pool.segmentBytes);
    const [slot, hash] = [slotAt(words, at), hashAt(words, at)];
    this.#forget(ref);
    this.index.remove(slot, hash, ref);
    this.#markDead(ref);
  }

  /** Subtracts an entry from its slot's counts and digest. */
  #forget(ref: number): void {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const isValue = (words[at]! & TOMBSTONE) === 0 && !isTransactionRecordAt(words, at);
    if (isValue) this.#databases?.subtract(slotAt(words, at), databaseAt(words, at), versionAt(words, at));
    if (isValue && dueAt(words, at) !== 0)
      this.expiring?.subtract(slotAt(words, at), databaseAt(words, at), versionAt(words, at));
    if ((words[at]! & LARGE) !== 0) this.#largest?.remove(slotAt(words, at), hashAt(words, at));
    if (this.log.queueOf(ref) === LOCKS) this.ledger.locks[slotAt(words, at)]!--;
    this.ledger.subtract(slotAt(words, at), hashAt(words, at), this.versionOf(ref), isValue);
  }

  /** Marks an entry and its chunks dead. */
  #markDead(ref: number): void {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    const count = chunkCountAt(words, at);
    const first = chunkReferencesAt(words, at);
    for (let number = 0; number < count; number++) this.log.kill(words[first + number]!);
    this.log.kill(ref);
  }

  /** Whether the record is left over from a slot that has since been dropped (an older slot generation). */
  isOrphan(words: Int32Array, at: number): boolean {
    return generationAt(words, at) !== this.ledger.generation(slotAt(words, at));
  }

  /** Given the address of a live chunk (a piece of a large value), returns the address of its entry. */
  ownerOf(chunk: number): number {
    const words = this.log.wordsOf(chunk);
    const at = this.log.wordOf(chunk);
    const number = chunkNumberAt(words, at);
    const { index } = this;
    for (let ref = index.seek(slotAt(words, at), hashAt(words, at)); ref !== 0; ref = index.next()) {
      const ownerWords = this.log.wordsOf(ref);
      const ownerAt = this.log.wordOf(ref);
      if (number >= chunkCountAt(ownerWords, ownerAt)) continue;
      if (ownerWords[chunkReferencesAt(ownerWords, ownerAt) + number] === chunk) return ref;
    }
    assert(false, "every live chunk to belong to an entry");
    return 0;
  }

  /** Moves a record to the end of `queue`, or next to segment `beside` if given. Returns its new address. */
  move(ref: number, queue: Queue, beside: number | undefined): number {
    const words = this.log.wordsOf(ref);
    const at = this.log.wordOf(ref);
    assertHeader(words, at, this.#pool.segmentBytes);
    const size = sizeAt(words, at);
    const moved = beside === undefined ? this.log.append(queue, size) : this.log.appendBeside(beside, size);
    const target = { words: this.log.wordsOf(moved), at: this.log.wordOf(moved) };
    copyWords({ words, at }, target, size >> 2);
    if ((words[at]! & CHUNK) !== 0) {
      const owner = this.ownerOf(ref);
      const ownerWords = this.log.wordsOf(owner);
      const first = chunkReferencesAt(ownerWords, this.log.wordOf(owner));
      ownerWords[first + chunkNumberAt(words, at)] = moved;
    } else {
      this.index.replace(slotAt(words, at), hashAt(words, at), ref, moved);
      const dueMs = this.removalDueOf(moved);
      if (dueMs !== 0) this.log.noteDue(this.log.segmentOf(moved), dueMs);
    }
    this.log.kill(ref);
    return moved;
  }

  /**
   * Drops a hash slot in constant time, and leaves its records for the sweeper to free. Does nothing and
   * returns false if the slot has no generation number left. The caller must then remove the records itself.
   */
  maybeOrphanSlot(slot: number): boolean {
    if (!this.ledger.canOrphan(slot)) return false;
    this.ledger.orphan(slot);
    this.#databases?.dropSlot(slot);
    this.expiring?.dropSlot(slot);
    this.#largest?.dropSlot(slot);
    this.index.dropSlot(slot);
    return true;
  }
}
