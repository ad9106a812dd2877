// Packed columns of numbers, texts and bytes: the encoding of frequent messages. A column costs one array
// access per message and no object, whereas msgpack spends a header and a branch on every value.
//
// A column of numbers uses frame-of-reference encoding:
// - a head byte, `16 * baseSize + width`;
// - a base value of `baseSize` bytes: 1 or 4 for an unsigned integer, 8 for a double;
// - for each message an unsigned integer of `width` bytes (0, 1, 2 or 4) that is added to the base.
//
// With `baseSize` 0 and `width` 8, each message has a double instead. Usually `width` is small, because the
// times, versions and sequence numbers in one batch differ little, and flags often not at all.
//
// A column of texts: their lengths in bytes as numbers, then all of them as one UTF-8 text. Bytes likewise.
// Numbers of several bytes are little-endian.
//
// Writing trusts its input. Reading checks every length against the remaining bytes, and never allocates on
// the strength of a declared length alone.

import { filledArray } from "../base/structures/filled-array.ts";
import { codeUnitAt } from "../base/text/code-units.ts";
import { check, InvalidField } from "./field-codecs.ts";

/**
 * Size of the buffers (blocks) into which small frames are encoded, one after another. A block is larger than
 * most frames. It is not larger still, because one frame in use keeps its whole block in memory.
 */
const BLOCK_BYTES = 64 * 1024;
/** With less free space than this, a new frame starts in a new buffer, to avoid being copied midway. */
const ROOM_BYTES_MIN = 4 * 1024;
/**
 * The two limits of the pool that keeps the buffers of large frames for reuse: buffer count and buffer size.
 * Allocating off-heap memory for each large frame would keep the garbage collector busy.
 */
const SPARES_MAX = 4;
const SPARE_BYTES_MAX = 4 * 1024 * 1024;
/** A pooled buffer is reused only if it is at most this many times the size needed. */
const SPARE_EXCESS = 4;
/** From this size on, a separate part of a socket write costs less than the memory for a copy. */
const BORROWED_BYTES_MIN = 8 * 1024;
/** Up to this many bytes, a loop is faster than `TypedArray.set`. */
const LOOP_BYTES_MAX = 24;
/** Up to this many characters, such as a single key, a loop is faster than `TextEncoder`. */
const LOOP_CHARACTERS_MAX = 64;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });

/** A scratch array for numbers being encoded or decoded, reused from column to column. */
export type Scratch = Float64Array<ArrayBuffer>;

/** Bytes that belong at offset `at` of a frame, and were not copied there. */
export interface Borrowed {
  readonly at: number;
  readonly bytes: Uint8Array;
}

/** Writes one frame at a time: call {@link begin}, then the write methods, then {@link finish}. */
export class PackedWriter {
  #bytes = new Uint8Array(BLOCK_BYTES);
  #view = new DataView(this.#bytes.buffer);
  #start = 0;
  #end = 0;
  /** The buffer shared by small frames, saved here while a large frame is written to a buffer of its own. */
  #shared: { readonly bytes: Uint8Array<ArrayBuffer>; readonly end: number } | undefined;
  readonly #spares: Uint8Array<ArrayBuffer>[] = [];
  #scratch: Scratch = new Float64Array(256);
  #borrowed: Borrowed[] | undefined;
  /** The bytes that this frame has borrowed, which {@link length} leaves out. */
  borrowedBytes = 0;

  /** @param borrowed Receives the frame's large byte arrays. Without it, they are copied like the others. */
  begin(borrowed?: Borrowed[]): void {
    this.#borrowed = borrowed;
    this.borrowedBytes = 0;
    this.#start = this.#end;
    if (this.#bytes.length - this.#end < ROOM_BYTES_MIN) this.#replace(BLOCK_BYTES);
  }

  /** The bytes written since {@link begin}. The caller owns them: later frames do not overwrite them. */
  finish(): Uint8Array {
    const frame = this.#bytes.subarray(this.#start, this.#end);
    this.#borrowed = undefined;
    if (this.#shared !== undefined) {
      const { bytes, end } = this.#shared;
      this.#shared = undefined;
      this.#use(bytes);
      this.#end = end;
    }
    return frame;
  }

  /** Returns a large frame's buffer to the pool. The caller must not use `frame` afterwards. */
  release(frame: Uint8Array): void {
    const { buffer } = frame;
    const isSpare = buffer.byteLength > BLOCK_BYTES && buffer.byteLength <= SPARE_BYTES_MAX;
    if (isSpare && this.#spares.length < SPARES_MAX) this.#spares.push(new Uint8Array(buffer as ArrayBuffer));
  }

  /** Bytes written since {@link begin}. */
  get length(): number {
    return this.#end - this.#start;
  }

  /**
   * A read-only view of the bytes written since offset `start`, which stays valid after the frame is sent.
   * `undefined` for large frames, whose memory is reused, and for those with borrowed bytes.
   */
  writtenSince(start: number): Uint8Array | undefined {
    const isKept = this.#bytes.length <= BLOCK_BYTES && this.borrowedBytes === 0;
    return isKept ? this.#bytes.subarray(this.#start + start, this.#end) : undefined;
  }

  /** A reused array for `count` numbers, to pass to {@link numbers}. Writing texts or bytes overwrites it. */
  scratch(count: number): Scratch {
    if (this.#scratch.length < count) this.#scratch = new Float64Array(2 * count);
    return this.#scratch;
  }

  byte(value: number): void {
    this.#ensure(1);
    this.#bytes[this.#end++] = value;
  }

  /** Reserves four bytes for {@link patchUint32}, big-endian as in msgpack. Returns their offset. */
  reserveUint32(): number {
    this.#ensure(4);
    const at = this.length;
    this.#end += 4;
    return at;
  }

  patchUint32(at: number, value: number): void {
    this.#view.setUint32(this.#start + at, value);
  }

  uint32(value: number): void {
    this.#ensure(4);
    this.#view.setUint32(this.#end, value, true);
    this.#end += 4;
  }

  raw(bytes: Uint8Array): void {
    this.#ensure(bytes.length);
    this.#copy(bytes);
  }

  /** Like {@link raw}, but borrows large bytes. */
  maybeBorrow(bytes: Uint8Array): void {
    if (bytes.length < BORROWED_BYTES_MIN || this.#borrowed === undefined) this.raw(bytes);
    else {
      this.#borrowed.push({ at: this.length, bytes });
      this.borrowedBytes += bytes.length;
    }
  }

  /** Writes a column of `count` numbers. Each takes at least `widthMin` bytes, even if all are equal. */
  numbers(values: Scratch, count: number, widthMin: 0 | 1 = 0): void {
    this.#ensure(9 + 8 * count);
    let least = values[0]!;
    let most = least;
    let isWhole = true;
    for (let index = 0; index < count; index++) {
      const value = values[index]!;
      if (value < least) least = value;
      else if (value > most) most = value;
      if (isWhole && value !== Math.floor(value)) isWhole = false;
    }
    const range = most - least;
    const width = range === 0 ? widthMin : isWhole ? widthOf(range) : 8;
    if (width === 8) {
      this.#bytes[this.#end++] = 8;
      for (let index = 0; index < count; index++, this.#end += 8)
        this.#view.setFloat64(this.#end, values[index]!, true);
      return;
    }
    this.#base(least, width);
    const bytes = this.#bytes;
    let end = this.#end;
    if (width === 1) {
      for (let index = 0; index < count; index++) bytes[end++] = values[index]! - least;
    } else if (width === 2) {
      for (let index = 0; index < count; index++, end += 2) {
        const offset = values[index]! - least;
        bytes[end] = offset;
        bytes[end + 1] = offset >>> 8;
      }
    } else if (width === 4) {
      for (let index = 0; index < count; index++, end += 4)
        this.#view.setUint32(end, values[index]! - least, true);
    }
    this.#end = end;
  }

  #base(base: number, width: number): void {
    if (base >= 0 && base < 0x100 && base === Math.floor(base)) {
      this.#bytes[this.#end++] = 0x10 + width;
      this.#bytes[this.#end++] = base;
    } else if (base >= 0 && base <= 0xffff_ffff && base === Math.floor(base)) {
      this.#bytes[this.#end++] = 0x40 + width;
      this.#view.setUint32(this.#end, base, true);
      this.#end += 4;
    } else {
      this.#bytes[this.#end++] = 0x80 + width;
      this.#view.setFloat64(this.#end, base, true);
      this.#end += 8;
    }
  }

  texts(values: readonly string[]): void {
    const count = values.length;
    const lengths = this.scratch(count);
    let total = 0;
    for (let index = 0; index < count; index++) {
      const { length } = values[index]!;
      lengths[index] = length;
      total += length;
    }
    const start = this.length;
    this.numbers(lengths, count);
    this.#ensure(total);
    if (total <= LOOP_CHARACTERS_MAX && this.#maybeCopyAscii(values)) return;
    // Encoding the joined texts in one native call is three times faster than a loop over their characters.
    const room = this.#bytes.subarray(this.#end, this.#end + total);
    if (encoder.encodeInto(values.join(""), room).read === total) {
      this.#end += total;
    } else {
      // Some text is not ASCII, so the lengths written above are wrong. Rewind and write the texts as bytes.
      this.#end = this.#start + start;
      this.bytes(values.map((value) => encoder.encode(value)));
    }
  }

  /** Copies the texts if all are ASCII, and returns whether it did. The caller must have reserved space. */
  #maybeCopyAscii(values: readonly string[]): boolean {
    const bytes = this.#bytes;
    let end = this.#end;
    for (const value of values) {
      for (let index = 0; index < value.length; index++) {
        const unit = codeUnitAt(value, index);
        if (unit >= 0x80) return false;
        bytes[end++] = unit;
      }
    }
    this.#end = end;
    return true;
  }

  /** Writes a column of byte arrays. */
  bytes(values: readonly Uint8Array[]): void {
    const count = values.length;
    const lengths = this.scratch(count);
    const borrowed = this.#borrowed;
    let total = 0;
    for (let index = 0; index < count; index++) {
      const { length } = values[index]!;
      lengths[index] = length;
      if (length < BORROWED_BYTES_MIN || borrowed === undefined) total += length;
    }
    this.numbers(lengths, count);
    this.#ensure(total);
    for (let index = 0; index < count; index++) this.maybeBorrow(values[index]!);
  }

  #copy(bytes: Uint8Array): void {
    const { length } = bytes;
    if (length > LOOP_BYTES_MAX) {
      this.#bytes.set(bytes, this.#end);
    } else {
      for (let index = 0; index < length; index++) this.#bytes[this.#end + index] = bytes[index]!;
    }
    this.#end += length;
  }

  #ensure(count: number): void {
    if (this.#bytes.length - this.#end < count)
      // Add spare room equal to the bytes already written. Doubling the total would waste memory when one
      // huge value is added.
      this.#replace(Math.max(BLOCK_BYTES, this.length + count + Math.max(this.length, ROOM_BYTES_MIN)));
  }

  /**
   * Moves the unfinished frame to a new buffer; finished frames stay where they are. A large frame gets a
   * buffer to itself, and the frames after it go into the previous shared buffer again.
   */
  #replace(bytesMin: number): void {
    const written = this.#bytes.subarray(this.#start, this.#end);
    const isOwnBlock = bytesMin > BLOCK_BYTES;
    // Later frames skip what this one has written so far, because `writtenSince` may have handed it out.
    if (isOwnBlock) this.#shared ??= { bytes: this.#bytes, end: this.#end };
    // Only large frames use the pool. A shared buffer is never reused: any of its frames may still be in use.
    this.#use((isOwnBlock ? this.#takeSpare(bytesMin) : undefined) ?? new Uint8Array(bytesMin));
    this.#bytes.set(written);
    this.#start = 0;
    this.#end = written.length;
  }

  #use(bytes: Uint8Array<ArrayBuffer>): void {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
  }

  #takeSpare(bytesMin: number): Uint8Array<ArrayBuffer> | undefined {
    const index = this.#spares.findIndex(
      ({ length }) => length >= bytesMin && length <= SPARE_EXCESS * bytesMin,
    );
    return index === -1 ? undefined : this.#spares.splice(index, 1)[0];
  }
}

/** Returns the bytes needed for an unsigned integer up to `range`: 1, 2, 4, or 8 (stored as a double). */
function widthOf(range: number): number {
  if (range < 0x100) return 1;
  if (range < 0x1_0000) return 2;
  return range <= 0xffff_ffff ? 4 : 8;
}

/** Decodes the output of {@link PackedWriter}. Its methods throw `InvalidField` on malformed input. */
export class PackedReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Bytes not read yet. */
  get left(): number {
    return this.#bytes.length - this.#position;
  }

  /** Skips the next bytes if they equal `known`, and returns whether it did. */
  maybeSkip(known: Uint8Array): boolean {
    if (known.length > this.left) return false;
    for (let index = 0; index < known.length; index++)
      if (this.#bytes[this.#position + index] !== known[index]) return false;
    this.#position += known.length;
    return true;
  }

  /** A copy of the last `count` bytes that were read. */
  copyLast(count: number): Uint8Array {
    return new Uint8Array(this.#bytes.subarray(this.#position - count, this.#position));
  }

  uint32(): number {
    return this.#view.getUint32(this.#take(4), true);
  }

  byte(): number {
    return this.#bytes[this.#take(1)]!;
  }

  /** Reads a column of `count` numbers within `range` into `out`, and returns `out`. Allows fractions. */
  numbers(out: Scratch, count: number, range: NumberRange): Scratch {
    this.#column(out, count, range);
    return out;
  }

  /** Reads a column of numbers into `out`. Returns true if the encoding guarantees safe integers. */
  #column(out: Scratch, count: number, { min, max, expected }: NumberRange): boolean {
    const head = this.byte();
    const width = head & 0x0f;
    const base = this.#readBase(head >> 4, width);
    const bytes = this.#bytes;
    let at = this.#take(width * count);
    if (width === 0) {
      for (let index = 0; index < count; index++) out[index] = base;
    } else if (width === 1) {
      for (let index = 0; index < count; index++) out[index] = base + bytes[at++]!;
    } else if (width === 2) {
      for (let index = 0; index < count; index++, at += 2)
        out[index] = base + bytes[at]! + 256 * bytes[at + 1]!;
    } else if (width === 4) {
      for (let index = 0; index < count; index++, at += 4) out[index] = base + this.#view.getUint32(at, true);
    } else {
      for (let index = 0; index < count; index++, at += 8) out[index] = this.#view.getFloat64(at, true) + 0;
    }
    const most = base + (width === 4 ? 0xffff_ffff : (1 << (8 * width)) - 1);
    // Check each value's range, unless the encoding cannot represent one outside it. This also rejects NaN.
    if (!(width < 8 && base >= min && most <= max))
      for (let index = 0; index < count; index++) check(out[index]! >= min && out[index]! <= max, expected);
    return width < 8 && Number.isSafeInteger(base) && most <= Number.MAX_SAFE_INTEGER;
  }

  /** Like {@link numbers}, but rejects values that are not safe integers. */
  integers(out: Scratch, count: number, range: NumberRange): Scratch {
    if (this.#column(out, count, range)) return out;
    for (let index = 0; index < count; index++) check(Number.isSafeInteger(out[index]), range.expected);
    return out;
  }

  #readBase(size: number, width: number): number {
    check(width === 0 || width === 1 || width === 2 || width === 4 || width === 8, "a valid column width");
    if (width === 8) {
      check(size === 0, "doubles without a base");
      return 0;
    }
    if (size === 1) return this.byte();
    if (size === 4) return this.uint32();
    check(size === 8, "a column base of 1, 4 or 8 bytes");
    return this.#view.getFloat64(this.#take(8), true) + 0;
  }

  /** Reads a column of texts whose lengths in bytes are within `range`. */
  texts(count: number, lengths: Scratch, range: NumberRange): string[] {
    const total = this.#readLengths(lengths, count, range);
    const start = this.#take(total);
    const all = textOf(this.#bytes.subarray(start, start + total));
    const texts = filledArray<string>(count);
    let at = 0;
    if (all.length === total) {
      // The text has one UTF-16 code unit per byte, so it is all ASCII and can be sliced by byte lengths.
      for (let index = 0; index < count; index++) {
        const end = at + lengths[index]!;
        texts[index] = all.slice(at, end);
        at = end;
      }
      return texts;
    }
    at = start;
    for (let index = 0; index < count; index++) {
      const end = at + lengths[index]!;
      texts[index] = textOf(this.#bytes.subarray(at, end));
      at = end;
    }
    return texts;
  }

  /** Reads a column of byte arrays, as views of the frame. */
  bytes(count: number, lengths: Scratch, range: NumberRange): Uint8Array[] {
    const total = this.#readLengths(lengths, count, range);
    let at = this.#take(total) + this.#bytes.byteOffset;
    const { buffer } = this.#bytes;
    const parts = filledArray<Uint8Array>(count);
    for (let index = 0; index < count; index++) {
      const length = lengths[index]!;
      parts[index] = new Uint8Array(buffer, at, length);
      at += length;
    }
    return parts;
  }

  #readLengths(lengths: Scratch, count: number, range: NumberRange): number {
    this.integers(lengths, count, range);
    let total = 0;
    for (let index = 0; index < count; index++) total += lengths[index]!;
    return total;
  }

  /** Advances by `count` bytes and returns their start offset. Throws if the frame is too short. */
  #take(count: number): number {
    check(count <= this.left, "a length within the frame");
    const at = this.#position;
    this.#position += count;
    return at;
  }
}

/**
 * Decodes strict UTF-8. Lenient decoding would replace each invalid byte with the three-byte U+FFFD. The text
 * could then exceed its size limit, and a node that it is forwarded to would reject it.
 *
 * @throws {InvalidField}
 */
function textOf(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch {
    throw new InvalidField("expected text in UTF-8");
  }
}

/** The valid range of a column's numbers. */
export interface NumberRange {
  readonly min: number;
  readonly max: number;
  /** The description of a valid number that error messages show, such as "a known constant". */
  readonly expected: string;
}
