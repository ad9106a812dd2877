// Validates and encodes plain data as msgpack in one pass. Plain data consists of plain objects, arrays,
// strings, numbers, booleans, null, undefined, valid dates and BigInts of 64 bits.
//
// 1. Unless the option `records` is on, the output equals that of the general encoder
//    (`full-msgpack-codec.ts`).
// 2. This encoder reports no errors. Its methods return `false` for anything that is not plain data or that
//    `checkValue` might reject. The caller then uses the general encoder.
// 3. `FastMsgpackDecoder` must be able to read all output, because no other decoder reads the `records`
//    format.

import { codeUnitAt } from "../../base/text/code-units.ts";
import {
  DEFINITION,
  FIRST_ID,
  isFieldName,
  RECORDS_MARKER,
  STRUCTURES_MAX,
} from "./msgpack-record-format.ts";
import { kindOf } from "./object-kinds.ts";
import { writeTimestamp } from "./timestamps.ts";
import { isWellFormed, needsExtension, VALUE_CONTAINERS_MAX, VALUE_DEPTH_MAX } from "./validate-value.ts";

const BUFFER_BYTES_MIN = 8 * 1024;
/** A buffer that has grown beyond this size is released after use. */
const KEPT_BYTES_MAX = 1024 * 1024;
/** Larger values are left to the general encoder. This limit also stops the encoding of a circular value. */
const WRITTEN_BYTES_MAX = 32 * 1024 * 1024;
/** Enough bytes for any msgpack header or fixed-size value. */
const FIXED_BYTES_MAX = 16;
/** Shorter strings are encoded in JavaScript, which is faster than a call into Node. */
const SHORT_TEXT = 64;

export class FastMsgpackEncoder {
  #bytes: Buffer = Buffer.allocUnsafeSlow(0);
  #view: DataView = new DataView(this.#bytes.buffer);
  #position = 0;
  #containers = 0;
  /** The distinct lists of property names written so far; `undefined` unless option `records` is on. */
  #structures: (readonly string[])[] | undefined;
  /** Guards against re-entry: a getter of the value being encoded may itself call `cache.set`. */
  #isBusy = false;

  /** Returns the value's bytes, which the next call overwrites, or `undefined` if it is not plain data. */
  write(value: unknown, useRecords: boolean): Uint8Array | undefined {
    if (this.#isBusy) return undefined;
    this.#isBusy = true;
    this.#position = RECORDS_MARKER.length;
    this.#containers = 0;
    this.#structures = useRecords ? [] : undefined;
    try {
      return this.#value(value, 0) ? this.#written() : undefined;
    } catch {
      // A getter or a proxy threw. The caller falls back to the general encoder, which reports the error.
      return undefined;
    } finally {
      this.#isBusy = false;
      if (this.#bytes.length > KEPT_BYTES_MAX) this.#use(Buffer.allocUnsafeSlow(0));
    }
  }

  /** Returns the encoded bytes. If they use the record format, they start with `RECORDS_MARKER`. */
  #written(): Uint8Array {
    const isMarked = this.#structures !== undefined && this.#structures.length > 0;
    if (isMarked) this.#bytes.set(RECORDS_MARKER);
    const start = isMarked ? 0 : RECORDS_MARKER.length;
    return new Uint8Array(this.#view.buffer, start, this.#position - start);
  }

  #value(value: unknown, depth: number): boolean {
    if (typeof value === "string") return this.#text(value);
    if (!this.#reserve(FIXED_BYTES_MAX)) return false;
    if (typeof value === "number") return this.#number(value);
    if (typeof value === "object" && value !== null) return this.#object(value, depth);
    if (typeof value === "boolean") this.#head(value ? 0xc3 : 0xc2, 0, 0);
    else if (value === null) this.#head(0xc0, 0, 0);
    else if (value === undefined) this.#head(0xd4, 2, 0);
    else return typeof value === "bigint" && this.#bigint(value);
    return true;
  }

  #object(value: object, depth: number): boolean {
    if (Array.isArray(value))
      return value.constructor === Array && this.#mayOpen(value, depth) && this.#array(value, depth + 1);
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Date.prototype) return this.#date(value as Date);
    const isPlain = prototype === Object.prototype || (prototype === null && kindOf(value) === "object");
    return isPlain && this.#mayOpen(value, depth) && this.#properties(value as Properties, depth + 1);
  }

  #mayOpen({ toJSON }: object & { toJSON?: unknown }, depth: number): boolean {
    return toJSON === undefined && depth < VALUE_DEPTH_MAX && ++this.#containers <= VALUE_CONTAINERS_MAX;
  }

  #array(items: readonly unknown[], depth: number): boolean {
    const { length } = items;
    this.#count(length, "array");
    for (let index = 0; index < length; index++) if (!this.#value(items[index], depth)) return false;
    return true;
  }

  #properties(object: Properties, depth: number): boolean {
    const names = Object.keys(object);
    const id = this.#structures === undefined ? undefined : findStructure(this.#structures, names);
    if (id === undefined) this.#count(names.length, "map");
    else if (!this.#record(id, names)) return false;
    let index = 0;
    // `for in` is the fastest way to read properties in V8. Give up if its names differ from `Object.keys`.
    for (const name in object) {
      if (name !== names[index++]) return false;
      if (id === undefined && (name === "__proto__" || !this.#text(name))) return false;
      if (!this.#value(object[name], depth)) return false;
    }
    return index === names.length;
  }

  /** Writes an object's header in record format: the ID of its property names, and the names if new. */
  #record(id: number, names: readonly string[]): boolean {
    // `#structures` is set, because this method runs only with the option `records`.
    const structures = this.#structures!;
    if (id - FIRST_ID < structures.length) {
      this.#head(id, 0, 0);
      return true;
    }
    structures.push(names);
    this.#head(0xd4, 2, (DEFINITION << 8) | id);
    return this.#array(names, 0);
  }

  #count(count: number, kind: "array" | "map"): void {
    if (count < 0x10) this.#head((kind === "map" ? 0x80 : 0x90) | count, 0, 0);
    else if (count < 0x1_0000) this.#head(kind === "map" ? 0xde : 0xdc, 2, count);
    else this.#head(kind === "map" ? 0xdf : 0xdd, 4, count);
  }

  #number(value: number): boolean {
    if (value >>> 0 === value) {
      if (value === 0 && needsExtension(value)) return false;
      if (value < (this.#structures === undefined ? 0x80 : FIRST_ID)) this.#head(value, 0, 0);
      else if (value < 0x100) this.#head(0xcc, 1, value);
      else if (value < 0x1_0000) this.#head(0xcd, 2, value);
      else this.#head(0xce, 4, value);
    } else if (value >> 0 === value) {
      if (value >= -0x20) this.#head(0x100 + value, 0, 0);
      else if (value >= -0x80) this.#head(0xd0, 1, value);
      else if (value >= -0x8000) this.#head(0xd1, 2, value);
      else this.#head(0xd2, 4, value);
    } else {
      this.#head(0xcb, 0, 0);
      this.#view.setFloat64(this.#position, value);
      this.#position += 8;
    }
    return true;
  }

  #bigint(value: bigint): boolean {
    const isSigned = BigInt.asIntN(64, value) === value;
    if (!isSigned && BigInt.asUintN(64, value) !== value) return false;
    this.#head(isSigned ? 0xd3 : 0xcf, 0, 0);
    this.#view.setBigUint64(this.#position, value);
    this.#position += 8;
    return true;
  }

  #date(date: Date): boolean {
    if (Number.isNaN(date.getTime())) return false;
    this.#position = writeTimestamp(this.#view, this.#position, date);
    return true;
  }

  /** Writes a string. Estimates the size of its msgpack header first, and moves the text if that is wrong. */
  #text(text: string): boolean {
    if (!this.#reserve(FIXED_BYTES_MAX + 3 * text.length)) return false;
    const bytes = this.#bytes;
    const start = this.#position + textHeaderSize(text.length);
    let end = text.length < SHORT_TEXT ? writeShortText(bytes, start, text) : -1;
    if (end < 0) {
      if (!isWellFormed(text) || needsExtension(text)) return false;
      end = start + bytes.write(text, start);
    }
    const size = end - start;
    const target = this.#position + textHeaderSize(size);
    if (target !== start) bytes.copyWithin(target, start, end);
    if (size < 0x20) bytes[this.#position] = 0xa0 | size;
    else if (size < 0x100) this.#head(0xd9, 1, size);
    else if (size < 0x1_0000) this.#head(0xda, 2, size);
    else this.#head(0xdb, 4, size);
    this.#position = target + size;
    return true;
  }

  /** Writes a type byte, and then a big-endian integer of `size` bytes. */
  #head(type: number, size: 0 | 1 | 2 | 4, integer: number): void {
    const at = this.#position;
    this.#bytes[at] = type;
    if (size === 1) this.#bytes[at + 1] = integer;
    else if (size === 2) this.#view.setUint16(at + 1, integer);
    else if (size === 4) this.#view.setUint32(at + 1, integer);
    this.#position = at + 1 + size;
  }

  #reserve(size: number): boolean {
    const end = this.#position + size;
    return end <= this.#bytes.length || this.#grow(end);
  }

  #grow(end: number): boolean {
    if (end > WRITTEN_BYTES_MAX) return false;
    const bytes = Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES_MIN, 2 ** Math.ceil(Math.log2(end))));
    this.#bytes.copy(bytes, 0, 0, this.#position);
    this.#use(bytes);
    return true;
  }

  #use(bytes: Buffer): void {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
  }
}

type Properties = Readonly<Record<string, unknown>>;

/** Returns the ID for this list of property names; `undefined` if the object must be a msgpack map. */
function findStructure(
  structures: readonly (readonly string[])[],
  names: readonly string[],
): number | undefined {
  for (let index = 0; index < structures.length; index++)
    if (areEqual(structures[index]!, names)) return FIRST_ID + index;
  const isAllowed = structures.length < STRUCTURES_MAX && names.length > 0 && names.every(isFieldName);
  return isAllowed ? FIRST_ID + structures.length : undefined;
}

function areEqual(left: readonly string[], right: readonly string[]): boolean {
  if (left.length !== right.length) return false;
  for (let index = 0; index < left.length; index++) if (left[index] !== right[index]) return false;
  return true;
}

function textHeaderSize(size: number): number {
  if (size < 0x100) return size < 0x20 ? 1 : 2;
  return size < 0x1_0000 ? 3 : 5;
}

/** Writes `text` as UTF-8 and returns the end offset; -1 if it has a surrogate or a byte order mark. */
function writeShortText(bytes: Uint8Array, start: number, text: string): number {
  let at = start;
  for (let index = 0; index < text.length; index++) {
    const unit = codeUnitAt(text, index);
    if (unit < 0x80) {
      bytes[at++] = unit;
      continue;
    }
    if ((unit & 0xf800) === 0xd800 || unit === 0xfeff) return -1;
    if (unit < 0x800) {
      bytes[at++] = 0xc0 | (unit >> 6);
    } else {
      bytes[at++] = 0xe0 | (unit >> 12);
      bytes[at++] = 0x80 | ((unit >> 6) & 0x3f);
    }
    bytes[at++] = 0x80 | (unit & 0x3f);
  }
  return at;
}
