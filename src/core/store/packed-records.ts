// The entries of a copied slot as one byte array. They go from the source's segments to the receiver's
// without a string, buffer or object for each. `packed-entry.ts` has the layout.

import { slotOfKey, slotOfPacked } from "../../base/hashing/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { readUtf8, utf8Length, writeUtf8 } from "../../base/text/utf8.ts";
import type { Entry } from "../messages/values.ts";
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
} from "./packed-entry.ts";
import type { StreamedEntry } from "./store.ts";

/** A writer allocates buffers up to this size itself. Frames with more records hand theirs back. */
const OWN_BYTES_MAX = 64 * 1024;
const FIRST_BYTES = 4 * 1024;

type Stamp = Omit<Entry, "key" | "value">;

/** Appends records to a growing buffer. */
export class RecordWriter {
  length = 0;
  readonly #borrow: ((bytesMin: number) => Uint8Array) | undefined;
  #bytes: Uint8Array = new Uint8Array(0);
  #view = new DataView(this.#bytes.buffer);

  /** @param borrow Supplies large buffers, which may hold old data. */
  constructor(borrow?: (bytesMin: number) => Uint8Array) {
    this.#borrow = borrow;
  }

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  packed(slot: Slot, entry: PackedEntry): void {
    const at = this.#header(slot, entry, entry.keyBytes, entry.valueBytes);
    copyKey(entry, this.#view, at);
    copyValue(entry, this.#view, at + entry.keyBytes);
  }

  entry(slot: Slot, entry: Entry | StreamedEntry): void {
    const { key, value } = entry;
    const keyBytes = utf8Length(key);
    const at = this.#header(slot, entry, keyBytes, value?.length);
    writeUtf8(this.#bytes, at, key);
    if (value instanceof Uint8Array) this.#bytes.set(value, at + keyBytes);
    else value?.fill(this.#bytes.subarray(at + keyBytes, this.length));
  }

  /** Makes room for a record and writes its header. Returns the offset of its key. */
  #header(slot: Slot, stamp: Stamp, keyBytes: number, valueBytes: number | undefined): number {
    const at = this.length;
    const end = at + RECORD_HEADER_BYTES + keyBytes + (valueBytes ?? 0);
    if (end > this.#bytes.length) this.#grow(end);
    writeStamp(this.#view, at, stamp, slot);
    writeLengths(this.#view, at, keyBytes, valueBytes);
    this.length = end;
    return at + RECORD_HEADER_BYTES;
  }

  #grow(bytes: number): void {
    const borrowed = bytes > OWN_BYTES_MAX ? this.#borrow?.(bytes) : undefined;
    const grown = borrowed ?? new Uint8Array(Math.max(bytes, FIRST_BYTES, 4 * this.#bytes.length));
    grown.set(this.bytes);
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer, grown.byteOffset, grown.length);
  }
}

/** A cursor over records. Call {@link next} before each. */
export class RecordReader {
  /** The current record. The object is reused. */
  readonly packed = new PackedEntry();
  slot = 0 as Slot;
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.packed.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Whether all bytes were read. After {@link next} has returned false, the rest is a truncated record. */
  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  /** Whether the current record's key is UTF-8 of the declared length, and belongs to the declared slot. */
  get hasValidKey(): boolean {
    const { view, keyAt, keyBytes } = this.packed;
    const plainSlot = slotOfPacked(view, keyAt, keyBytes);
    if (plainSlot !== undefined) return plainSlot === this.slot;
    const key = keyOfPacked(this.packed);
    return key !== undefined && utf8Length(key) === keyBytes && slotOfKey(key) === this.slot;
  }

  /** Moves to the next record. Returns false if there is no whole one. */
  next(): boolean {
    if (this.#at + RECORD_HEADER_BYTES > this.#bytes.length) return false;
    const end = readRecord(this.packed, this.#at);
    this.slot = slotOfRecord(this.packed.view, this.#at);
    if (end <= this.#bytes.length) this.#at = end;
    return end <= this.#bytes.length;
  }
}

/** Consecutive records of one slot. */
export interface SlotRecords {
  readonly slot: Slot;
  readonly count: number;
  readonly bytes: Uint8Array;
}

/** Divides valid records by slot, in their order. */
export function recordsBySlot(bytes: Uint8Array): SlotRecords[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const runs: SlotRecords[] = [];
  for (let at = 0; at < bytes.length; ) {
    const start = at;
    const slot = slotOfRecord(view, at);
    let count = 0;
    for (; at < bytes.length && slotOfRecord(view, at) === slot; count++) at = endOfRecord(view, at);
    runs.push({ slot, count, bytes: bytes.subarray(start, at) });
  }
  return runs;
}

export function packEntries(entries: readonly Entry[]): Uint8Array {
  const writer = new RecordWriter();
  for (const entry of entries) writer.entry(slotOfKey(entry.key), entry);
  return writer.bytes;
}

/** Decodes the records, or only those that are `isWanted`. The values are views of `bytes`. */
export function unpackEntries(bytes: Uint8Array, isWanted?: (entry: PackedEntry) => boolean): Entry[] {
  const entries: Entry[] = [];
  for (const reader = new RecordReader(bytes); reader.next(); )
    if (isWanted?.(reader.packed) ?? true) entries.push(entryOfPacked(reader.packed));
  return entries;
}

/** The entry's value is a view of the packed entry's memory. */
export function entryOfPacked(packed: PackedEntry): Entry {
  const { version, origin, expiresAt, format, opClient, opSeq, opAttempt, view, valueAt, valueBytes } =
    packed;
  const value =
    valueBytes === undefined ? undefined : new Uint8Array(view.buffer, view.byteOffset + valueAt, valueBytes);
  // The decoder of the message has checked `hasValidKey`.
  return { key: keyOfPacked(packed)!, version, origin, expiresAt, format, value, opClient, opSeq, opAttempt };
}

function keyOfPacked({ view, keyAt, keyBytes }: PackedEntry): string | undefined {
  return readUtf8(new Uint8Array(view.buffer, view.byteOffset + keyAt, keyBytes), 0, keyBytes);
}
