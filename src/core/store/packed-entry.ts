// A zero-copy view of an entry: the offsets of its key and value, and its numeric fields. Snapshots and slot
// copies use it to move entries without allocating a string, buffer or object for each.
//
// Both lay an entry out as a record. The little-endian layout is part of the snapshot format and of the wire:
//
//   version 8, origin 4, opAttempt 4, expiresAt 8, opClient 8, opSeq 8,
//   value length 4, key length 2, slot and format 2, key, value
//
// In a snapshot the slot is 0, because the frame names it.

import type { Slot } from "../../base/ids.ts";
import type { Entry, ValueFormat } from "../messages/values.ts";

export const RECORD_HEADER_BYTES = 48;
const NO_VALUE = 0xffff_ffff;
/** Above this many bytes, `TypedArray.set` is faster than a loop. */
const LOOP_BYTES_MAX = 256;

const NOTHING = new DataView(new ArrayBuffer(0));

/** A mutable view of one entry's bytes, reused from entry to entry. */
export class PackedEntry implements Omit<Entry, "key" | "value"> {
  version = 0;
  origin = 0;
  expiresAt = 0;
  format: ValueFormat = 0;
  opClient = 0;
  opSeq = 0;
  opAttempt = 0;
  /** The memory that holds the key and the value. */
  view: DataView = NOTHING;
  /** Byte offset of the key, which is encoded as in `utf8.ts`. */
  keyAt = 0;
  keyBytes = 0;
  valueAt = 0;
  /** The value's length; `undefined` for a tombstone. */
  valueBytes: number | undefined = undefined;
}

/** Writes a record's header, except for the lengths. */
export function writeStamp(view: DataView, at: number, stamp: Omit<Entry, "key" | "value">, slot = 0): void {
  view.setFloat64(at, stamp.version, true);
  view.setUint32(at + 8, stamp.origin, true);
  view.setUint32(at + 12, stamp.opAttempt, true);
  view.setFloat64(at + 16, stamp.expiresAt, true);
  view.setFloat64(at + 24, stamp.opClient, true);
  view.setFloat64(at + 32, stamp.opSeq, true);
  view.setUint16(at + 46, (slot << 2) | stamp.format, true);
}

export function writeLengths(
  view: DataView,
  at: number,
  keyBytes: number,
  valueBytes: number | undefined,
): void {
  view.setUint32(at + 40, valueBytes ?? NO_VALUE, true);
  view.setUint16(at + 44, keyBytes, true);
}

/** Points the entry at the record at byte `at` of its view. Returns the record's end, which is unchecked. */
export function readRecord(entry: PackedEntry, at: number): number {
  const { view } = entry;
  const valueBytes = view.getUint32(at + 40, true);
  entry.version = view.getFloat64(at, true);
  entry.origin = view.getUint32(at + 8, true);
  entry.opAttempt = view.getUint32(at + 12, true);
  entry.expiresAt = view.getFloat64(at + 16, true);
  entry.opClient = view.getFloat64(at + 24, true);
  entry.opSeq = view.getFloat64(at + 32, true);
  entry.format = (view.getUint16(at + 46, true) & 3) as ValueFormat; // two bits: 0 to 3
  entry.keyAt = at + RECORD_HEADER_BYTES;
  entry.keyBytes = view.getUint16(at + 44, true);
  entry.valueAt = entry.keyAt + entry.keyBytes;
  entry.valueBytes = valueBytes === NO_VALUE ? undefined : valueBytes;
  return entry.valueAt + (entry.valueBytes ?? 0);
}

export function slotOfRecord(view: DataView, at: number): Slot {
  return (view.getUint16(at + 46, true) >> 2) as Slot;
}

export function endOfRecord(view: DataView, at: number): number {
  const valueBytes = view.getUint32(at + 40, true);
  return (
    at + RECORD_HEADER_BYTES + view.getUint16(at + 44, true) + (valueBytes === NO_VALUE ? 0 : valueBytes)
  );
}

/** Copies the entry's key to byte `at` of `target`. */
export function copyKey({ view, keyAt, keyBytes }: PackedEntry, target: DataView, at: number): void {
  copyBytes(view, keyAt, target, at, keyBytes);
}

/** Copies the entry's value to byte `at` of `target`. A tombstone has none. */
export function copyValue(entry: PackedEntry, target: DataView, at: number): void {
  copyBytes(entry.view, entry.valueAt, target, at, entry.valueBytes ?? 0);
}

/** Copies bytes. The parameters are positional to avoid allocating an options object for every entry. */
function copyBytes(from: DataView, fromAt: number, to: DataView, toAt: number, length: number): void {
  if (length > LOOP_BYTES_MAX) {
    const bytes = new Uint8Array(from.buffer, from.byteOffset + fromAt, length);
    new Uint8Array(to.buffer, to.byteOffset + toAt, length).set(bytes);
    return;
  }
  let index = 0;
  // Copy four words per iteration. That is a third faster than one word at a time.
  for (; index + 16 <= length; index += 16) {
    const a = from.getInt32(fromAt + index, true);
    const b = from.getInt32(fromAt + index + 4, true);
    const c = from.getInt32(fromAt + index + 8, true);
    const d = from.getInt32(fromAt + index + 12, true);
    to.setInt32(toAt + index, a, true);
    to.setInt32(toAt + index + 4, b, true);
    to.setInt32(toAt + index + 8, c, true);
    to.setInt32(toAt + index + 12, d, true);
  }
  for (; index + 4 <= length; index += 4)
    to.setInt32(toAt + index, from.getInt32(fromAt + index, true), true);
  for (; index < length; index++) to.setUint8(toAt + index, from.getUint8(fromAt + index));
}
