// A zero-copy view of an entry: the offsets of its key and value, and its numeric fields. Snapshots and slot
// copies use it to move entries without allocating a string, buffer or object for each.

import type { Entry, ValueFormat } from "../messages/values.ts";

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
