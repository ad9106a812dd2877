// Validates and encodes plain data as msgpack in one pass. Plain data consists of plain objects, arrays,
// strings, numbers, booleans, null, undefined, valid dates and BigInts of 64 bits.
//
// 1. Unless the option `records` is on, the output equals that of the general encoder
//    (`full-msgpack-codec.ts`).
// 2. This encoder reports no errors. Its methods take the offset at which to write, and return the offset
//    after what they wrote. They return `FAILED` for anything that is not plain data or that `checkValue`
//    might reject. The caller then uses the general encoder.
// 3. `FastMsgpackDecoder` must be able to read all output, because no other decoder reads the `records`
//    format.
// 4. A getter or a proxy can change an object's names between two listings. So each value is read by its
//    name, never by `Object.values`, and a listing that differs from the first fails.

import { codeUnitAt } from "../../base/text/code-units.ts";
import { writeUtf8 } from "../../base/text/utf8.ts";
import {
  textHeaderSize,
  writeArrayHeader,
  writeBigint,
  writeHead,
  writeMapHeader,
  writeNumber,
  writeTextHeader,
} from "./msgpack-heads.ts";
import {
  DEFINITION,
  FIRST_ID,
  isFieldName,
  RECORDS_MARKER,
  STRUCTURES_MAX,
} from "./msgpack-record-format.ts";
import { kindOf } from "./object-kinds.ts";
import { type Properties, SHAPE_NAMES_MAX, type Shape, Shapes, startsWithDigit } from "./shapes.ts";
import { writeTimestamp } from "./timestamps.ts";
import {
  isWellFormed,
  needsExtension,
  OVERSIZE_FACTOR,
  VALUE_CONTAINERS_MAX,
  VALUE_DEPTH_MAX,
} from "./validate-value.ts";

const BUFFER_BYTES_MIN = 8 * 1024;
/** A buffer that has grown beyond this size is released after use. */
const KEPT_BYTES_MAX = 1024 * 1024;
/** Larger values are left to the general encoder. This limit also stops the encoding of a circular value. */
const WRITTEN_BYTES_MAX = 32 * 1024 * 1024;
/** Free bytes that the buffer keeps: enough for a header, a fixed-size value or a shape's name. */
const SPARE_BYTES = 256;
const FAILED = -1;
/** Shorter strings are encoded in JavaScript, which is faster than a call into Node. */
const SHORT_TEXT = 24;

export class FastMsgpackEncoder {
  readonly #shapes: Shapes;
  #bytes: Buffer = Buffer.allocUnsafeSlow(0);
  #view: DataView = new DataView(this.#bytes.buffer);
  /** The size of the buffer without `SPARE_BYTES`. */
  #limit = -1;
  /** `checkValue` rejects a longer array without reading it, which for holes is slow. */
  #itemsMax = 0;
  #containers = 0;
  /** The distinct lists of property names written so far; `undefined` unless option `records` is on. */
  #structures: (readonly string[])[] | undefined;
  /** Guards against re-entry: a getter of the value being encoded may itself call `cache.set`. */
  #isBusy = false;

  constructor(shapes = new Shapes()) {
    this.#shapes = shapes;
  }

  /** Returns the value's bytes, which the next call overwrites, or `undefined` if it is not plain data. */
  write(value: unknown, useRecords: boolean, bytesMax: number = WRITTEN_BYTES_MAX): Uint8Array | undefined {
    if (this.#isBusy) return undefined;
    this.#isBusy = true;
    this.#itemsMax = Math.min(WRITTEN_BYTES_MAX, Math.floor(OVERSIZE_FACTOR * bytesMax));
    this.#containers = 0;
    this.#structures = useRecords ? [] : undefined;
    try {
      const end = this.#value(value, RECORDS_MARKER.length, 0, this.#shapes.empty);
      return end === FAILED ? undefined : this.#written(end);
    } catch {
      // A getter or a proxy threw. The caller falls back to the general encoder, which reports the error.
      return undefined;
    } finally {
      this.#isBusy = false;
      if (this.#bytes.length > KEPT_BYTES_MAX) this.#use(Buffer.allocUnsafeSlow(0));
    }
  }

  /** Returns the encoded bytes. If they use the record format, they start with `RECORDS_MARKER`. */
  #written(end: number): Uint8Array {
    const isMarked = this.#structures !== undefined && this.#structures.length > 0;
    if (isMarked) this.#bytes.set(RECORDS_MARKER);
    const start = isMarked ? 0 : RECORDS_MARKER.length;
    return new Uint8Array(this.#view.buffer, start, end - start);
  }

  /** @param outer The nearest remembered property that contains the value. It predicts an object's shape. */
  #value(value: unknown, at: number, depth: number, outer: Shape): number {
    if (typeof value === "string") return this.#text(value, at);
    if (!this.#reserve(at)) return FAILED;
    const view = this.#view;
    if (typeof value === "number") {
      if (value === 0 && needsExtension(value)) return FAILED;
      return writeNumber(view, at, value, this.#structures === undefined ? 0x80 : FIRST_ID);
    }
    if (value === null) return writeHead(view, at, 0xc0);
    if (typeof value === "object") return this.#object(value, at, depth, outer);
    if (typeof value === "boolean") return writeHead(view, at, value ? 0xc3 : 0xc2);
    if (value === undefined) return writeHead(view, at, 0xd4, 2, 0);
    return typeof value === "bigint" ? (writeBigint(view, at, value) ?? FAILED) : FAILED;
  }

  #object(value: object, at: number, depth: number, outer: Shape): number {
    if (Array.isArray(value)) {
      if (value.constructor !== Array || !this.#mayOpen((value as Convertible).toJSON, depth)) return FAILED;
      return this.#items(value, writeArrayHeader(this.#view, at, value.length), depth + 1, outer);
    }
    if (!hasObjectConstructor(value) && !isPlain(value))
      return isValidDate(value) ? writeTimestamp(this.#view, at, value) : FAILED;
    if (!this.#mayOpen((value as Convertible).toJSON, depth)) return FAILED;
    return this.#properties(value as Properties, at, depth + 1, outer);
  }

  #mayOpen(toJSON: unknown, depth: number): boolean {
    return toJSON === undefined && depth < VALUE_DEPTH_MAX && ++this.#containers <= VALUE_CONTAINERS_MAX;
  }

  #items(items: readonly unknown[], start: number, depth: number, outer: Shape): number {
    const { length } = items;
    if (length > this.#itemsMax) return FAILED;
    let at = start;
    for (let index = 0; index < length && at !== FAILED; index++)
      at = this.#value(items[index], at, depth, outer);
    return at;
  }

  #properties(object: Properties, start: number, depth: number, outer: Shape): number {
    const names = Object.keys(object);
    // Some built-ins without properties, such as iterators, inherit the constructor `Object`.
    if (names.length === 0) return isPlain(object) ? writeMapHeader(this.#view, start, 0) : FAILED;
    const id = this.#structures === undefined ? undefined : findStructure(this.#structures, names);
    const isRecord = id !== undefined;
    let at = isRecord
      ? this.#recordHeader(id, names, start)
      : writeMapHeader(this.#view, start, names.length);
    // Once `for in` has met an object with integer names, V8 runs it slower for all.
    if (names.length > SHAPE_NAMES_MAX || startsWithDigit(names[0]!))
      return this.#dictionary(object, names, at, depth, isRecord);
    if (isRecord) return this.#record(object, names, at, depth, outer);
    let isInTrie = this.#shapes.admits(names.length);
    let shape = this.#shapes.empty;
    let next = outer.inner;
    let index = 0;
    for (const name in object) {
      if (name !== names[index] || !this.#reserve(at)) return FAILED;
      if (isInTrie && (next === undefined || next.name !== name))
        next = this.#shapes.extended(shape, name, outer);
      if (isInTrie && next !== undefined) {
        shape = next;
        at = writeLastName(this.#view, at, shape);
      } else {
        isInTrie = false;
        at = name === "__proto__" ? FAILED : this.#text(name, at);
      }
      if (at !== FAILED) at = this.#value(object[name], at, depth, shape);
      // Any further names are inherited.
      if (at === FAILED || ++index === names.length) break;
      next = shape.next;
    }
    if (isInTrie) shape.isUsed = true;
    return index === names.length ? at : FAILED;
  }

  /** Writes the properties of an object whose names are data. A record's header has its names already. */
  #dictionary(
    object: Properties,
    names: readonly string[],
    start: number,
    depth: number,
    isRecord: boolean,
  ): number {
    let at = start;
    for (let index = 0; index < names.length && at !== FAILED; index++) {
      const name = names[index]!;
      const value = object[name];
      if (name === "__proto__" || (value === undefined && !(name in object))) return FAILED;
      if (!isRecord) at = this.#text(name, at);
      if (at !== FAILED) at = this.#value(value, at, depth, this.#shapes.empty);
    }
    return at;
  }

  /** Writes the values of an object in record format. */
  #record(object: Properties, names: readonly string[], start: number, depth: number, outer: Shape): number {
    let at = start;
    let index = 0;
    for (const name in object) {
      if (at === FAILED || name !== names[index++]) return FAILED;
      at = this.#value(object[name], at, depth, outer);
      if (index === names.length) return at;
    }
    return FAILED;
  }

  /** Writes an object's header in record format: the ID of its property names, and the names if new. */
  #recordHeader(id: number, names: readonly string[], start: number): number {
    // `#structures` is set, because this method runs only with the option `records`.
    const structures = this.#structures!;
    if (id - FIRST_ID < structures.length) return writeHead(this.#view, start, id);
    structures.push(names);
    const at = writeHead(this.#view, start, 0xd4, 2, (DEFINITION << 8) | id);
    return this.#items(names, writeArrayHeader(this.#view, at, names.length), 0, this.#shapes.empty);
  }

  #text(text: string, at: number): number {
    const { length } = text;
    if (!this.#reserve(at + 3 * length)) return FAILED;
    if (length >= SHORT_TEXT) return this.#anyText(text, at);
    const bytes = this.#bytes;
    for (let index = 0; index < length; index++) {
      const unit = codeUnitAt(text, index);
      if (unit >= 0x80) return this.#anyText(text, at);
      bytes[at + 1 + index] = unit;
    }
    bytes[at] = 0xa0 | length;
    return at + 1 + length;
  }

  /** Writes the header that the text has if it is ASCII, and moves the text if it needs a longer one. */
  #anyText(text: string, at: number): number {
    const bytes = this.#bytes;
    const start = writeTextHeader(this.#view, at, text.length);
    let size: number;
    if (text.length < SHORT_TEXT && !needsExtension(text)) size = writeUtf8(bytes, start, text);
    else {
      size = bytes.write(text, start);
      if (size === text.length) return start + size;
      if (!isWellFormed(text)) writeUtf8(bytes, start, text);
      else if (needsExtension(text)) return FAILED;
    }
    const target = at + textHeaderSize(size);
    if (target !== start) bytes.copyWithin(target, start, start + size);
    return writeTextHeader(this.#view, at, size) + size;
  }

  /** Makes room up to `end`, and for `SPARE_BYTES` after it. */
  #reserve(end: number): boolean {
    return end <= this.#limit || this.#grow(end + SPARE_BYTES);
  }

  #grow(end: number): boolean {
    if (end > WRITTEN_BYTES_MAX) return false;
    const bytes = Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES_MIN, 2 ** Math.ceil(Math.log2(end))));
    bytes.set(this.#bytes);
    this.#use(bytes);
    return true;
  }

  #use(bytes: Buffer): void {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
    this.#limit = bytes.length - SPARE_BYTES;
  }
}

interface Convertible {
  readonly toJSON?: unknown;
}

function writeLastName(view: DataView, at: number, { doubles, size }: Shape): number {
  for (let index = 0; index < doubles.length; index++) view.setFloat64(at + 8 * index, doubles[index]!, true);
  return at + size;
}

function isValidDate(value: object): value is Date {
  return Object.getPrototypeOf(value) === Date.prototype && !Number.isNaN((value as Date).getTime());
}

/** Reading `constructor` is several times as fast as `Object.getPrototypeOf`. */
function hasObjectConstructor(value: object): boolean {
  try {
    return value.constructor === Object;
  } catch {
    // A proxy may refuse names that it does not have, as envalid's settings do.
    return false;
  }
}

function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || (prototype === null && kindOf(value) === "object");
}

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
