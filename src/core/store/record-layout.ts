// The layout of a record in a segment: a header of 36 bytes in 32-bit words, optional words, the key, the
// value. Key and value begin at whole words, so that they are compared and copied by words. The whole is
// padded to 8 bytes.
//
// There are two kinds: an entry (a value or a tombstone), and a chunk, which is a piece of a value that is
// too large for one record. An entry's header, with the width of each field in bits:
//
//  word 0   format 2, tombstone 1, dead 1, uses 2, due 1, large 1, chunk 1, wide 1, slot 14, generation 6,
//           reported 2
//  word 1   key length 11, length of the value in the record 16, check 5
//  word 2   hash of the key                 word 5   origin
//  word 3   version, low 32 bits            word 6   operation's client, low 32 bits
//  word 4   version, high 21; attempt 11    word 7   client, high 21; sequence, high 11
//  word 8   operation's sequence, low 32 bits
//
// Optional words, present according to the flags. Each pair has its own checksum:
// - due (2 words): when a value expires or a tombstone is dropped;
// - wide (2 words): attempt, and the sequence's high bits, when they are large;
// - large (2 words and one for each chunk): length of the value, number of chunks, their references.
//
// A large entry with bytes in its own record is a patched collection (`stored-collections.ts`). Those
// bytes are the offset of the first patch in the chunks (one word), and the collection's current outline.
//
// A chunk has word 0, its length in word 1, its owner's hash in word 2, its number in word 3, then its bytes.
//
// *Uses* counts reads for eviction. *Generation* is the slot's generation, which rises when the slot is
// dropped. *Origin* breaks ties between equal versions. For *reported*, see `REPORTED_SHIFT`.
// *Dead*, *uses* and *reported* change in place. A checksum covers the rest of the header, so that a flipped
// bit fails an assertion instead of producing a wrong answer. Keys and values have no checksum: it would cost
// as much as the rest of a read.

import { assert } from "../../base/assert.ts";
import { SLOT_COUNT } from "../../base/ids.ts";
import { DATABASE_COUNT } from "../../base/keys/redis-key-encoding.ts";
import type { Entry, ValueFormat } from "../messages/values.ts";
import type { PackedEntry } from "./packed-entry.ts";
import type { EntryHead, TombstoneCause } from "./store.ts";

export const TOMBSTONE = 1 << 2;
export const DEAD = 1 << 3;
const USES_SHIFT = 4;
export const USES_MAX = 3;
const DUE = 1 << 6;
export const LARGE = 1 << 7;
export const CHUNK = 1 << 8;
const WIDE = 1 << 9;
const SLOT_SHIFT = 10;
const GENERATION_SHIFT = 24;
export const GENERATIONS = 64;
/**
 * Bit offset of the 2-bit field `reported`. Reads are reported to the other replicas, to delay eviction there
 * too. The field holds the store's report epoch (1 to 3) at the entry's last report, or 0 if a report is due.
 * Advancing the epoch makes the next read of every entry be reported. A tombstone is not read, so there the
 * field holds its cause, as an index into `TOMBSTONE_CAUSES`.
 */
const REPORTED_SHIFT = 30;
export const REPORT_EPOCHS = 3;
const TOMBSTONE_CAUSES = ["copied", "deleted", "expired", "invalidated"] as const;
const REPORTED_MASK = REPORT_EPOCHS << REPORTED_SHIFT;
const OWNER_MASK = (-1 << SLOT_SHIFT) & ~REPORTED_MASK;
const MUTABLE = DEAD | (USES_MAX << USES_SHIFT) | REPORTED_MASK;

const HEADER_WORDS = 9;
export const CHUNK_HEADER_BYTES = 16;
const KEY_LENGTH_MASK = 0x7ff;
/** The longest key that a record can hold, in bytes: twice the wire limit. */
export const KEY_BYTES_MAX = KEY_LENGTH_MASK;
/** The longest value that fits in one record, limited by the header's 16-bit length field. */
export const INLINE_BYTES_MAX = 0xffff;
const CHECK_SHIFT = 27;
const CHECKED_MASK = 2 ** CHECK_SHIFT - 1;
const HIGH_MASK = 0x1f_ffff;
const TWO_32 = 0x1_0000_0000;
const HIGH_SHIFT = 21;
const HIGH_REST = 0x7ff;

/** The prefix "\0tx:" as one 32-bit word. Keys of transaction records begin with it. */
const TRANSACTION_RECORD_KEY = 0x3a78_7400;
/** The prefix "\0db:" as one 32-bit word. Keys in Redis databases other than 0 begin with it. */
const DATABASE_KEY = 0x3a62_6400;

/** An entry's numeric fields. */
type Stamp = Omit<Entry, "key" | "value">;

/** The fields that determine a record's size. A very large attempt or sequence number adds two words. */
export interface RecordParts {
  readonly keyBytes: number;
  /** When the value expires or the tombstone is dropped, in wall ms; 0 for never. */
  readonly dueMs: number;
  /** The value bytes stored in the record itself; 0 for tombstones and most chunked values. */
  readonly inlineBytes: number;
  /** The number of chunks of a large value; 0 for other entries. */
  readonly chunkCount: number;
}

/** The record header fields that the store supplies, as opposed to those copied from the entry. */
export interface Placement extends RecordParts {
  readonly slot: number;
  readonly generation: number;
  readonly hash: number;
  readonly uses: number;
  /** Length of the value, inline or chunked; `undefined` for a tombstone. */
  readonly valueBytes: number | undefined;
}

function isWide(entry: Stamp): boolean {
  return entry.opAttempt > HIGH_REST || entry.opSeq >= TWO_32 * (HIGH_REST + 1);
}

/** The bytes a record takes in a segment. */
export function entrySize(entry: Stamp, { dueMs, chunkCount, keyBytes, inlineBytes }: RecordParts): number {
  let words = HEADER_WORDS;
  if (dueMs !== 0) words += 2;
  if (isWide(entry)) words += 2;
  if (chunkCount > 0) words += 2 + chunkCount;
  return align(words * 4 + ((keyBytes + 3) & ~3) + inlineBytes);
}

export function chunkSize(length: number): number {
  return align(CHUNK_HEADER_BYTES + length);
}

function align(size: number): number {
  return (size + 7) & ~7;
}

/**
 * Writes an entry's header into `words` at index `at`, and returns the index where the key goes. For a large
 * value, the caller writes the addresses of its chunks, which no checksum covers.
 */
export function writeHeader(words: Int32Array, at: number, entry: Stamp, place: Placement): number {
  const { slot, generation, hash, keyBytes, uses, dueMs, inlineBytes, valueBytes, chunkCount } = place;
  const wide = isWide(entry);
  let flags = entry.format | (uses << USES_SHIFT) | (slot << SLOT_SHIFT) | (generation << GENERATION_SHIFT);
  if (valueBytes === undefined) flags |= TOMBSTONE;
  if (dueMs !== 0) flags |= DUE;
  if (wide) flags |= WIDE;
  if (chunkCount > 0) flags |= LARGE;
  const { version, opClient, opSeq, opAttempt } = entry;
  const sequenceHigh = wide ? 0 : Math.floor(opSeq / TWO_32);
  words[at] = flags;
  words[at + 1] = keyBytes | (inlineBytes << 11);
  words[at + 2] = hash;
  words[at + 3] = version;
  words[at + 4] = Math.floor(version / TWO_32) | ((wide ? 0 : opAttempt) << HIGH_SHIFT);
  words[at + 5] = entry.origin;
  words[at + 6] = opClient;
  words[at + 7] = Math.floor(opClient / TWO_32) | (sequenceHigh << HIGH_SHIFT);
  words[at + 8] = opSeq;
  let next = at + HEADER_WORDS;
  if (dueMs !== 0) next = writePair(words, next, dueMs, Math.floor(dueMs / TWO_32));
  if (wide) next = writePair(words, next, opAttempt, Math.floor(opSeq / TWO_32));
  if (chunkCount > 0) next = writePair(words, next, valueBytes ?? 0, chunkCount);
  words[at + 1] = words[at + 1]! | (checksumOf(words, at) << CHECK_SHIFT);
  return next + chunkCount;
}

/** Writes a number of up to 53 bits as two header words. The second word also holds their checksum. */
function writePair(words: Int32Array, at: number, low: number, high: number): number {
  words[at] = low;
  words[at + 1] = high | (fold(words[at]! ^ high) << CHECK_SHIFT);
  return at + 2;
}

function assertPair(words: Int32Array, at: number): void {
  const high = words[at + 1]!;
  const checksum = fold(words[at]! ^ (high & CHECKED_MASK));
  assert(high >>> CHECK_SHIFT === checksum, "optional words with a valid checksum");
}

/** Folds a 32-bit word into a 5-bit parity checksum, which changes if any single bit flips. */
function fold(word: number): number {
  let sum = word ^ (word >>> 20);
  sum ^= sum >>> 10;
  return (sum ^ (sum >>> 5)) & 0x1f;
}

/** The checksum of a record header's fixed words: flipping any single bit changes it. */
function checksumOf(words: Int32Array, at: number): number {
  const flags = words[at]!;
  let sum = (flags & ~MUTABLE) ^ (words[at + 1]! & CHECKED_MASK) ^ words[at + 2]! ^ words[at + 3]!;
  if ((flags & CHUNK) === 0) {
    sum ^= words[at + 4]! ^ words[at + 5]! ^ words[at + 6]! ^ words[at + 7]! ^ words[at + 8]!;
  }
  return fold(sum);
}

/** The index of the first word after the header, where the chunk addresses (if any) or the key begin. */
export function chunkReferencesAt(words: Int32Array, at: number): number {
  const flags = words[at]!;
  let next = at + HEADER_WORDS;
  if ((flags & DUE) !== 0) next += 2;
  if ((flags & WIDE) !== 0) next += 2;
  if ((flags & LARGE) !== 0) next += 2;
  return next;
}

/** Asserts that the header at word `at` is intact and that its record ends within its segment. */
export function assertHeader(words: Int32Array, at: number, segmentBytes: number): void {
  assert(words[at + 1]! >>> CHECK_SHIFT === checksumOf(words, at), "a record header with a valid checksum");
  const flags = words[at]!;
  if ((flags & (DUE | WIDE | LARGE)) !== 0) {
    const end = chunkReferencesAt(words, at);
    for (let pair = at + HEADER_WORDS; pair < end; pair += 2) assertPair(words, pair);
  }
  const offset = (at * 4) & (segmentBytes - 1);
  assert(offset + sizeAt(words, at) <= segmentBytes, "a record within its segment");
}

/** Writes the header of a large value's chunk. The data follows after {@link CHUNK_HEADER_BYTES}. */
export function writeChunkHeader(
  words: Int32Array,
  at: number,
  chunk: Pick<Placement, "slot" | "generation" | "hash"> & Readonly<{ number: number; length: number }>,
): void {
  words[at] = CHUNK | (chunk.slot << SLOT_SHIFT) | (chunk.generation << GENERATION_SHIFT);
  words[at + 1] = chunk.length;
  words[at + 2] = chunk.hash;
  words[at + 3] = chunk.number;
  words[at + 1] = words[at + 1]! | (checksumOf(words, at) << CHECK_SHIFT);
}

/** The size of the record at word `at` in bytes, whatever its kind. */
export function sizeAt(words: Int32Array, at: number): number {
  const flags = words[at]!;
  if ((flags & CHUNK) !== 0) return chunkSize(chunkLengthAt(words, at));
  return align(((valueAt(words, at) - at) * 4 + inlineBytesAt(words, at)) | 0);
}

/** Whether the record at word `at` is a live entry of the slot, written since the slot was last dropped. */
export function isLiveEntryOf(words: Int32Array, at: number, slot: number, generation: number): boolean {
  const owner = (slot << SLOT_SHIFT) | (generation << GENERATION_SHIFT);
  return (words[at]! & (OWNER_MASK | DEAD | CHUNK)) === owner;
}

export function slotAt(words: Int32Array, at: number): number {
  return (words[at]! >>> SLOT_SHIFT) & (SLOT_COUNT - 1);
}

export function generationAt(words: Int32Array, at: number): number {
  return (words[at]! >>> GENERATION_SHIFT) & (GENERATIONS - 1);
}

export function hashAt(words: Int32Array, at: number): number {
  return words[at + 2]!;
}

export function usesAt(words: Int32Array, at: number): number {
  return (words[at]! >>> USES_SHIFT) & USES_MAX;
}

export function setUsesAt(words: Int32Array, at: number, uses: number): void {
  words[at] = (words[at]! & ~(USES_MAX << USES_SHIFT)) | (uses << USES_SHIFT);
}

/** Increments the record's S3-FIFO use count, up to {@link USES_MAX}. */
export function countUseAt(words: Int32Array, at: number): void {
  const uses = usesAt(words, at);
  if (uses < USES_MAX) setUsesAt(words, at, uses + 1);
}

export function reportedAt(words: Int32Array, at: number): number {
  return words[at]! >>> REPORTED_SHIFT;
}

export function setReportedAt(words: Int32Array, at: number, epoch: number): void {
  if ((words[at]! & TOMBSTONE) === 0) words[at] = (words[at]! & ~REPORTED_MASK) | (epoch << REPORTED_SHIFT);
}

export function tombstoneCauseAt(words: Int32Array, at: number): TombstoneCause {
  return TOMBSTONE_CAUSES[reportedAt(words, at)]!; // two bits
}

export function setTombstoneCauseAt(words: Int32Array, at: number, cause: TombstoneCause): void {
  words[at] = (words[at]! & ~REPORTED_MASK) | (TOMBSTONE_CAUSES.indexOf(cause) << REPORTED_SHIFT);
}

export function versionAt(words: Int32Array, at: number): number {
  return (words[at + 4]! & HIGH_MASK) * TWO_32 + (words[at + 3]! >>> 0);
}

export function originAt(words: Int32Array, at: number): number {
  return words[at + 5]! >>> 0;
}

/** When the value expires or the tombstone is dropped, in wall ms; 0 for never. */
export function dueAt(words: Int32Array, at: number): number {
  if ((words[at]! & DUE) === 0) return 0;
  return (words[at + HEADER_WORDS + 1]! & CHECKED_MASK) * TWO_32 + (words[at + HEADER_WORDS]! >>> 0);
}

export function keyBytesAt(words: Int32Array, at: number): number {
  return words[at + 1]! & KEY_LENGTH_MASK;
}

export function inlineBytesAt(words: Int32Array, at: number): number {
  return (words[at + 1]! >>> 11) & INLINE_BYTES_MAX;
}

/** The index of the word at which the record's key begins. */
export function keyAt(words: Int32Array, at: number): number {
  const flags = words[at]!;
  if ((flags & (DUE | WIDE | LARGE)) === 0) return at + HEADER_WORDS;
  const next = chunkReferencesAt(words, at);
  return (flags & LARGE) !== 0 ? next + (words[next - 1]! & CHECKED_MASK) : next;
}

/** Whether the entry is an internal transaction record rather than a user's value. */
export function isTransactionRecordAt(words: Int32Array, at: number): boolean {
  return words[keyAt(words, at)] === TRANSACTION_RECORD_KEY;
}

/** The number of the Redis database that the entry belongs to, read from its key without decoding it. */
export function databaseAt(words: Int32Array, at: number): number {
  const first = keyAt(words, at);
  if (words[first] !== DATABASE_KEY || keyBytesAt(words, at) < 7) return 0;
  // The prefix "\0db:" is followed by the database number (two digits) and a colon.
  const next = words[first + 1]!;
  const tens = (next & 0xff) - 0x30;
  const ones = ((next >> 8) & 0xff) - 0x30;
  const isNumber = tens >= 0 && ones >= 0 && ones <= 9 && ((next >> 16) & 0xff) === 0x3a;
  return isNumber && 10 * tens + ones < DATABASE_COUNT ? 10 * tens + ones : 0;
}

/** The index of the word at which an unchunked value begins. */
export function valueAt(words: Int32Array, at: number): number {
  return keyAt(words, at) + ((keyBytesAt(words, at) + 3) >> 2);
}

/** The total length in bytes of a value that is split into chunks. */
export function valueLengthAt(words: Int32Array, at: number): number {
  return words[chunkReferencesAt(words, at) - 2]!;
}

export function chunkCountAt(words: Int32Array, at: number): number {
  return (words[at]! & LARGE) === 0 ? 0 : words[chunkReferencesAt(words, at) - 1]! & CHECKED_MASK;
}

export function chunkLengthAt(words: Int32Array, at: number): number {
  return words[at + 1]! & CHECKED_MASK;
}

export function chunkNumberAt(words: Int32Array, at: number): number {
  return words[at + 3]!;
}

/** Decodes the entry whose header is at word `at`. A tombstone's `expiresAt` is always 0. */
export function readEntry(words: Int32Array, at: number, key: string, value: Uint8Array | undefined): Entry {
  return {
    key,
    version: versionAt(words, at),
    origin: originAt(words, at),
    expiresAt: value === undefined ? 0 : dueAt(words, at),
    format: formatAt(words, at),
    value,
    opClient: clientAt(words, at),
    opSeq: sequenceAt(words, at),
    opAttempt: attemptAt(words, at),
  };
}

/** Decodes an entry without its value. `size` is the value's length, `undefined` for a tombstone. */
export function readHead(words: Int32Array, at: number, key: string, size: number | undefined): EntryHead {
  return {
    key,
    version: versionAt(words, at),
    origin: originAt(words, at),
    expiresAt: size === undefined ? 0 : dueAt(words, at),
    format: formatAt(words, at),
    opClient: clientAt(words, at),
    opSeq: sequenceAt(words, at),
    opAttempt: attemptAt(words, at),
    size,
  };
}

/** Fills in `entry`, except its `view`, from the record at word `at`. Not for large values. */
export function readPacked(words: Int32Array, at: number, entry: PackedEntry): void {
  const isTombstone = (words[at]! & TOMBSTONE) !== 0;
  entry.version = versionAt(words, at);
  entry.origin = originAt(words, at);
  entry.expiresAt = isTombstone ? 0 : dueAt(words, at);
  entry.format = formatAt(words, at);
  entry.opClient = clientAt(words, at);
  entry.opSeq = sequenceAt(words, at);
  entry.opAttempt = attemptAt(words, at);
  entry.keyAt = keyAt(words, at) * 4;
  entry.keyBytes = keyBytesAt(words, at);
  entry.valueAt = valueAt(words, at) * 4;
  entry.valueBytes = isTombstone ? undefined : inlineBytesAt(words, at);
}

export function formatAt(words: Int32Array, at: number): ValueFormat {
  return (words[at]! & 3) as ValueFormat; // two bits: 0 to 3
}

function clientAt(words: Int32Array, at: number): number {
  return (words[at + 7]! & HIGH_MASK) * TWO_32 + (words[at + 6]! >>> 0);
}

function sequenceAt(words: Int32Array, at: number): number {
  const isWide = (words[at]! & WIDE) !== 0;
  const high = isWide ? words[wideAt(words, at) + 1]! & CHECKED_MASK : words[at + 7]! >>> HIGH_SHIFT;
  return high * TWO_32 + (words[at + 8]! >>> 0);
}

function attemptAt(words: Int32Array, at: number): number {
  return (words[at]! & WIDE) !== 0 ? words[wideAt(words, at)]! >>> 0 : words[at + 4]! >>> HIGH_SHIFT;
}

function wideAt(words: Int32Array, at: number): number {
  return at + HEADER_WORDS + ((words[at]! & DUE) !== 0 ? 2 : 0);
}
