// The snapshot file format: pure functions that encode and decode it. Every release must be able to read the
// snapshots of all earlier releases.
//
// - File: "RINGHOLD\r\n", 0x1a, "\n"; the format number; then frames, ending with an `end` frame.
// - Frame: a 16-byte header with kind (1 byte), flags (1), slot (2), payload length (4), payload checksum (4)
//   and a checksum of the header's first 12 bytes (4). The payload follows, zero-padded to a multiple of 4
//   bytes.
//
// Frame kinds:
// - head: JSON that identifies the node and its cluster.
// - slot: all or part (a piece) of one hash slot. It starts with two entry versions. `floor` is the highest
//   version ever evicted or removed from the slot. `cleared` is the version up to which `clear` has removed
//   the slot's entries. The entries follow (`core/store/packed-entry.ts`). A damaged piece loses only its
//   own slot.
// - uses: the key hashes (xxHash32) of entries that precede it in its slot, each as often as its use count.
//   They only guide eviction, so a damaged frame is skipped. Releases up to 0.8.0 write none.
// - rules: JSON with the invalidation rules, as known after all slots were written.
// - end: the frame and entry counts, and the offset of the rules.
//
// Numbers are little-endian. Checksums are xxHash32. JSON fields and frame kinds may be added: readers skip
// those they do not know. A change that must not be skipped needs a new format number.

import { type Xxh32Progress, xxh32 } from "../base/hashing/xxh32.ts";
import { SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { Entry } from "../core/messages/values.ts";
import {
  copyKey,
  copyValue,
  endOfRecord,
  PackedEntry,
  RECORD_HEADER_BYTES,
  readRecord,
  slotOfRecord,
  writeLengths,
  writeStamp,
} from "../core/store/packed-entry.ts";
import type { StreamedEntry } from "../core/store/store.ts";

export const FORMAT = 1;
const MAGIC = Buffer.from("RINGHOLD\r\n\u001a\n", "latin1");
export const PREAMBLE_BYTES = MAGIC.length + 4;

/** Frame kinds; `changes` is the journal's. A number is never reused. */
export const FRAME = { head: 1, slot: 2, rules: 3, end: 4, uses: 5, changes: 6 } as const;
export const FRAME_HEADER_BYTES = 16;
export const END_BYTES = FRAME_HEADER_BYTES + 24;
/** Size limit of a frame's payload. It has room for the largest configurable value plus its key. */
const PAYLOAD_BYTES_MAX = 512 * 1024 * 1024;

const SLOT_HEADER_BYTES = 16;
/** Frame flag that marks the last frame of a hash slot. A large slot spans several frames. */
const IS_LAST = 1;

/** The entries of one hash slot that one frame holds. A large slot is split into several such pieces. */
export interface SlotPiece {
  readonly slot: Slot;
  /**
   * Whether this is the hash slot's last frame. Only the last frame's `floor` and `cleared` are used, because
   * those versions can rise while the slot is being written.
   */
  readonly isLast: boolean;
  readonly floor: number;
  readonly cleared: number;
  readonly count: number;
  /** The frame's entries. The iterator reuses one object, and throws {@link DamagedSnapshot} on bad data. */
  readonly entries: Iterable<PackedEntry>;
}

/** The content of a frame of kind `uses`. */
export interface SlotUses {
  readonly slot: Slot;
  readonly usedHashes: Int32Array;
}

export interface SnapshotEnd {
  readonly frames: number;
  readonly entries: number;
  /** The file offset of the first frame of invalidation rules. */
  readonly rulesAt: number;
}

/** The file is not a snapshot, or is incomplete or corrupt. `message` completes "The file ...". */
export class DamagedSnapshot extends Error {
  override readonly name = "DamagedSnapshot";
}

/** The file ends within a frame, as a journal may after a crash. */
export class TruncatedFrame extends DamagedSnapshot {}

/** The file was written by a newer release. `message` completes "The file ...". */
export class NewerFormat extends Error {
  override readonly name = "NewerFormat";
}

/** Throws {@link DamagedSnapshot} unless `condition` holds. */
export function checkFormat(condition: boolean, reason = "is damaged"): asserts condition {
  if (!condition) throw new DamagedSnapshot(reason);
}

/** The bytes that every snapshot begins with. */
export function preamble(): Buffer {
  const bytes = Buffer.alloc(PREAMBLE_BYTES);
  MAGIC.copy(bytes);
  bytes.writeUInt32LE(FORMAT, MAGIC.length);
  return bytes;
}

/** @throws {DamagedSnapshot} when the file is not a snapshot; {NewerFormat} when its format is newer */
export function checkPreamble(bytes: Buffer): void {
  checkFormat(bytes.subarray(0, MAGIC.length).equals(MAGIC), "is not a snapshot");
  const format = bytes.readUInt32LE(MAGIC.length);
  checkFormat(format > 0);
  if (format > FORMAT)
    throw new NewerFormat(`was written by a newer release (format ${format}, here ${FORMAT})`);
}

/** Encodes consecutive frames into one write buffer, which grows when an entry does not fit. */
export class FrameBuffer {
  #bytes: Buffer;
  /** The buffer whose bytes `take` returned last time. The next `take` reuses it for encoding. */
  #taken: Buffer | undefined;
  #view: DataView;
  #at = 0;
  #frameAt = 0;

  constructor(size: number) {
    this.#bytes = Buffer.from(new ArrayBuffer(size));
    this.#view = new DataView(this.#bytes.buffer);
  }

  /** Bytes encoded since the last {@link take}. */
  get length(): number {
    return this.#at;
  }

  /** The encoded bytes; valid until the next change. */
  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#at);
  }

  /** Returns the encoded bytes, valid until the next call. Encoding continues in a second buffer. */
  take(): Buffer {
    const bytes = this.drain();
    const next = this.#taken ?? Buffer.from(new ArrayBuffer(this.#bytes.length));
    this.#taken = this.#bytes;
    this.#bytes = next;
    this.#view = new DataView(next.buffer);
    return bytes;
  }

  /** Returns the encoded bytes, valid until the next change. */
  drain(): Buffer {
    const { bytes } = this;
    this.#at = 0;
    return bytes;
  }

  json(kind: number, value: unknown): void {
    this.raw(kind, Buffer.from(JSON.stringify(value), "utf8"));
  }

  raw(kind: number, payload: Uint8Array): void {
    this.#begin();
    this.#reserve(payload.length);
    this.#bytes.set(payload, this.#at);
    this.#at += payload.length;
    this.#end(kind);
  }

  end({ frames, entries, rulesAt }: SnapshotEnd): void {
    this.#begin();
    this.#reserve(24);
    for (const number of [frames, entries, rulesAt]) this.#float(number);
    this.#end(FRAME.end);
  }

  uses(slot: Slot, hashes: readonly number[]): void {
    this.#begin();
    this.#reserve(4 * hashes.length);
    new Int32Array(this.#bytes.buffer, this.#at, hashes.length).set(hashes);
    this.#at += 4 * hashes.length;
    this.#end(FRAME.uses | (slot << 16));
  }

  /** Begins a frame for one hash slot; entries follow, then {@link endSlot}. */
  beginSlot(): void {
    this.#begin();
    this.#reserve(SLOT_HEADER_BYTES);
    this.#at += SLOT_HEADER_BYTES;
  }

  /** The size so far of the frame being encoded. */
  get frameBytes(): number {
    return this.#at - this.#frameAt;
  }

  entry(entry: Entry): void {
    const { key, value } = entry;
    this.#reserve(RECORD_HEADER_BYTES + 3 * key.length + (value?.length ?? 0));
    this.#entryStart(entry, value?.length);
    if (value === undefined) return;
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
  }

  /** Adds an entry, and ends the frame as a piece that is not the last. Yields after each `stepBytes`. */
  *endSlotWith(slot: Slot, entry: StreamedEntry, stepBytes: number): Generator<void, void> {
    const { key, value } = entry;
    this.#reserve(RECORD_HEADER_BYTES + 3 * key.length + value.length);
    this.#entryStart(entry, value.length);
    const payloadAt = this.#frameAt + FRAME_HEADER_BYTES;
    this.#bytes.fill(0, payloadAt, payloadAt + SLOT_HEADER_BYTES);
    const progress: Xxh32Progress = [];
    for (const end = this.#at + value.length; this.#at < end; yield) {
      const target = this.#bytes.subarray(this.#at, Math.min(end, this.#at + stepBytes));
      value.fill(target);
      this.#at += target.length;
      checksum(this.#bytes, payloadAt, this.#at - payloadAt, progress);
    }
    this.#end(FRAME.slot | (slot << 16), progress);
  }

  /** Writes an entry up to its value. */
  #entryStart(entry: Omit<Entry, "value">, valueBytes: number | undefined): void {
    const keyBytes = this.#bytes.write(entry.key, this.#at + RECORD_HEADER_BYTES, "utf8");
    this.#entryHeader(entry, keyBytes, valueBytes);
    this.#at += keyBytes;
  }

  packed(entry: PackedEntry): void {
    const { keyBytes, valueBytes } = entry;
    this.#reserve(RECORD_HEADER_BYTES + keyBytes + (valueBytes ?? 0));
    this.#entryHeader(entry, keyBytes, valueBytes);
    copyKey(entry, this.#view, this.#at);
    this.#at += keyBytes;
    if (valueBytes === undefined) return;
    copyValue(entry, this.#view, this.#at);
    this.#at += valueBytes;
  }

  #entryHeader(entry: Omit<Entry, "key" | "value">, keyBytes: number, valueBytes: number | undefined): void {
    writeStamp(this.#view, this.#at, entry);
    writeLengths(this.#view, this.#at, keyBytes, valueBytes);
    this.#at += RECORD_HEADER_BYTES;
  }

  endSlot({ slot, isLast, floor, cleared }: Omit<SlotPiece, "count" | "entries">): void {
    const at = this.#frameAt + FRAME_HEADER_BYTES;
    this.#view.setFloat64(at, floor, true);
    this.#view.setFloat64(at + 8, cleared, true);
    this.#end(FRAME.slot | (isLast ? IS_LAST << 8 : 0) | (slot << 16));
  }

  #begin(): void {
    this.#frameAt = this.#at;
    this.#reserve(FRAME_HEADER_BYTES);
    this.#at += FRAME_HEADER_BYTES;
  }

  /** Finishes the frame by writing its header. `word` packs the frame's kind, flags and hash slot number. */
  #end(word: number, progress?: Xxh32Progress): void {
    const from = this.#frameAt;
    const length = this.#at - from - FRAME_HEADER_BYTES;
    this.#reserve(4);
    while ((this.#at & 3) !== 0) this.#bytes[this.#at++] = 0;
    const view = this.#view;
    view.setUint32(from, word, true);
    view.setUint32(from + 4, length, true);
    view.setUint32(from + 8, checksum(this.#bytes, from + FRAME_HEADER_BYTES, length, progress), true);
    view.setUint32(from + 12, checksum(this.#bytes, from, 12), true);
  }

  #float(value: number): void {
    this.#view.setFloat64(this.#at, value, true);
    this.#at += 8;
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes + 4;
    if (needed <= this.#bytes.length) return;
    // Leave room behind a large value, or the next frame would have it copied again.
    const grown = Buffer.from(new ArrayBuffer((needed + (this.#bytes.length >> 1) + 3) & ~3));
    this.#bytes.copy(grown, 0, 0, this.#at);
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }
}

export interface FrameHeader {
  readonly kind: number;
  /** Whether this is the last frame of its hash slot. Only meaningful for frames of kind `slot`. */
  readonly isLast: boolean;
  readonly slot: Slot;
  readonly length: number;
  readonly checksum: number;
}

/** The size in the file of a payload of `length` bytes. */
export function paddedLength(length: number): number {
  return (length + 3) & ~3;
}

/** @throws {DamagedSnapshot} when the header is invalid; the next frame cannot be located then */
export function readFrameHeader(bytes: Buffer, at: number): FrameHeader {
  const [word, length] = [bytes.readUInt32LE(at), bytes.readUInt32LE(at + 4)];
  const isWhole = bytes.readUInt32LE(at + 12) === checksum(bytes, at, 12);
  const slot = word >>> 16;
  checkFormat(isWhole && length <= PAYLOAD_BYTES_MAX && slot < SLOT_COUNT);
  const isLast = ((word >>> 8) & IS_LAST) !== 0;
  return { kind: word & 0xff, isLast, slot: slot as Slot, length, checksum: bytes.readUInt32LE(at + 8) };
}

/** Whether the payload matches its checksum. */
export function isIntact(header: FrameHeader, bytes: Buffer, at: number): boolean {
  return checksum(bytes, at, header.length) === header.checksum;
}

/** @throws {DamagedSnapshot} when the payload is not JSON */
export function readJson(payload: Buffer): unknown {
  try {
    return JSON.parse(payload.toString("utf8"));
  } catch {
    throw new DamagedSnapshot("is damaged");
  }
}

/** @throws {DamagedSnapshot} when the end frame is malformed */
export function readEnd(payload: Buffer): SnapshotEnd {
  checkFormat(payload.length >= 24);
  const frames = payload.readDoubleLE(0);
  const entries = payload.readDoubleLE(8);
  const rulesAt = payload.readDoubleLE(16);
  checkFormat([frames, entries, rulesAt].every(isCount));
  return { frames, entries, rulesAt };
}

/** Decodes a hash slot's frame without copying. @throws {DamagedSnapshot} when it is malformed */
export function readSlot({ slot, isLast }: FrameHeader, payload: Buffer): SlotPiece {
  checkFormat(payload.length >= SLOT_HEADER_BYTES);
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  const [floor, cleared] = [view.getFloat64(0, true), view.getFloat64(8, true)];
  checkFormat(isCount(floor) && isCount(cleared));
  return { slot, isLast, floor, cleared, count: countEntries(view), entries: new EntryReader(view) };
}

/** Decodes a frame of use counts without copying. */
export function readUses({ slot }: FrameHeader, payload: Buffer): SlotUses {
  return { slot, usedHashes: new Int32Array(payload.buffer, payload.byteOffset, payload.length >> 2) };
}

/** Iterates over the entries of a slot frame, reusing one object. A generator would be slower. */
class EntryReader implements IterableIterator<PackedEntry, undefined> {
  readonly #view: DataView;
  /** The view's length, cached because reading `byteLength` for every entry is slow. */
  readonly #end: number;
  #at = SLOT_HEADER_BYTES;
  readonly #result = { done: false as const, value: new PackedEntry() };

  constructor(view: DataView) {
    this.#view = view;
    this.#end = view.byteLength;
    this.#result.value.view = view;
  }

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<PackedEntry, undefined> {
    const view = this.#view;
    const at = this.#at;
    if (at >= this.#end) return { done: true, value: undefined };
    checkFormat(at + RECORD_HEADER_BYTES <= this.#end);
    const entry = this.#result.value;
    this.#at = readRecord(entry, at);
    checkFormat(this.#at <= this.#end && slotOfRecord(view, at) === 0 && hasValidFields(entry));
    return this.#result;
  }
}

/** Counts the entries of a slot frame by following their length fields. */
function countEntries(view: DataView): number {
  const last = view.byteLength - RECORD_HEADER_BYTES;
  let count = 0;
  for (let at = SLOT_HEADER_BYTES; at <= last; count++) at = endOfRecord(view, at);
  return count;
}

function hasValidFields({ version, expiresAt, opClient, opSeq }: PackedEntry): boolean {
  const areCounts = isCount(version) && isCount(expiresAt) && isCount(opClient) && isCount(opSeq);
  return areCounts && version > 0;
}

/** Whether the value is a non-negative safe integer. */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** xxHash32 of a byte range. `at` must be a multiple of 4, as the offset of every frame is. */
function checksum(bytes: Buffer, at: number, length: number, progress?: Xxh32Progress): number {
  return xxh32(new Int32Array(bytes.buffer, bytes.byteOffset + at, (length + 3) >> 2), length, progress);
}
