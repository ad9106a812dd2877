// Validates and decodes plain data (see `fast-msgpack-encoder.ts`) in one pass, with or without records. The
// bytes are untrusted: any client of the cache may have stored them.
//
// 1. Without records, this decoder returns the same values as the general one (`full-msgpack-codec.ts`).
// 2. This decoder reports no errors. It returns `NOT_PLAIN` for other types and for invalid bytes.
// 3. Work and memory are linear in the number of bytes: every value takes at least one byte, and arrays are
//    allocated from a budget of one item per byte. Recursion ends at `VALUE_DEPTH_MAX`.
// 4. The property name `__proto__` is refused. Records are never passed to msgpackr, because msgpackr would
//    compile a function from any untrusted property names. `shapes.ts` does so only for identifiers.
// 5. Every string has memory of its own, so one that the application keeps retains nothing else.

import { filledArray } from "../../base/structures/filled-array.ts";
import { codeUnitAt, sliceOf } from "../../base/text/code-units.ts";
import { isAscii } from "../../base/text/utf8.ts";
import {
  DEFINITION,
  FIRST_ID,
  hasRecords,
  isFieldName,
  RECORDS_MARKER,
  STRUCTURES_MAX,
} from "./msgpack-record-format.ts";
import { addProperty, assemble, type Properties, type Shape, Shapes } from "./shapes.ts";
import { readTimestamp, TIMESTAMP } from "./timestamps.ts";
import { VALUE_CONTAINERS_MAX, VALUE_DEPTH_MAX } from "./validate-value.ts";
import { decodeWtf8 } from "./wtf8.ts";

export const NOT_PLAIN = Symbol("not plain");

/**
 * ASCII strings up to this size are sliced from the string `#window`, which is six times as fast as decoding
 * each. V8 copies such a slice. A longer one would keep the whole window in memory.
 */
const SHORT_BYTES = 12;
/** Longer strings go straight to Node's UTF-8 decoder. For shorter ones, there are faster ways. */
const CHECKED_BYTES_MAX = 96;
/** How many input bytes `#window` holds. */
const WINDOW_BYTES = 2_048;
/** The size of the cache of property names, a power of two. A collision overwrites. */
const NAMES_MAX = 1_024;
const STACK_SIZE_MIN = 16;
const FLOAT = 0xcb;
/** V8 stores the numbers of a slice of this array unboxed, in a third of the memory. */
const FLOATS: readonly number[] = Array.from({ length: 4_096 }, () => 0.5);
/** An input up to this size is copied, which is faster than creating views of it. */
const COPIED_BYTES_MAX = 2_048;
const NO_VALUES: unknown[] = [];

/** A list of property names in the record format. */
interface Structure {
  readonly names: readonly string[];
  readonly shape: Shape | undefined;
}

export class FastMsgpackDecoder {
  readonly #shapes: Shapes;
  readonly #copy = Buffer.alloc(COPIED_BYTES_MAX);
  readonly #copyView = new DataView(this.#copy.buffer);
  /** The input, up to `#end`. A read beyond that leaves `#position` there, which fails the value. */
  #bytes: Buffer = this.#copy;
  #view: DataView = this.#copyView;
  #end = 0;
  #position = 0;
  #containers = 0;
  /** How many more array items may be allocated. Stops forged lengths from exhausting memory. */
  #itemsLeft = 0;
  /** The lists of property names defined so far in this value; `undefined` unless it is in record format. */
  #structures: Structure[] | undefined;
  /** Below `#top`: the property values of the objects that are being read, from the outermost inwards. */
  #stack = NO_VALUES;
  #top = 0;
  /** The bytes from `#windowStart` on, as a Latin-1 string. */
  #window = "";
  #windowStart = 0;
  /** A cache of short ASCII property names, by hash. V8 handles reused strings faster as property keys. */
  readonly #names: string[] = new Array<string>(NAMES_MAX).fill("");

  constructor(shapes = new Shapes()) {
    this.#shapes = shapes;
  }

  /** Returns the value, which shares no memory with the bytes, or {@link NOT_PLAIN}. */
  read(bytes: Uint8Array): unknown {
    if (bytes.length <= COPIED_BYTES_MAX) this.#copy.set(bytes);
    else {
      this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    }
    this.#end = bytes.length;
    this.#structures = hasRecords(bytes) ? [] : undefined;
    this.#position = this.#structures === undefined ? 0 : RECORDS_MARKER.length;
    this.#containers = 0;
    this.#itemsLeft = bytes.length;
    this.#top = 0;
    this.#windowStart = 0;
    try {
      const value = this.#value(0, this.#shapes.empty);
      return this.#position === bytes.length ? value : NOT_PLAIN;
    } catch {
      // The read methods throw if the input ends too early.
      return NOT_PLAIN;
    } finally {
      this.#bytes = this.#copy;
      this.#view = this.#copyView;
      this.#structures = undefined;
      this.#stack = NO_VALUES;
      this.#window = "";
    }
  }

  /** @param outer The nearest remembered property that contains the value. It predicts an object's shape. */
  #value(depth: number, outer: Shape): unknown {
    const first = this.#view.getUint8(this.#position++);
    if (first < FIRST_ID) return first;
    if (first < 0x80) return this.#structures === undefined ? first : this.#record(first, depth);
    if (first < 0x90) return this.#map(first & 0x0f, depth, outer);
    if (first < 0xa0) return this.#array(first & 0x0f, depth, outer);
    if (first < 0xc0) return this.#text(first & 0x1f);
    const view = this.#view;
    // biome-ignore format: a table of msgpack's type bytes
    switch (first) {
      case 0xc0: return null;
      case 0xc2: return false;
      case 0xc3: return true;
      case 0xc7: return this.#unsigned(1) === 12 ? this.#date(12) : NOT_PLAIN;
      case 0xcb: return view.getFloat64(this.#skip(8));
      case 0xcc: return view.getUint8(this.#skip(1));
      case 0xcd: return view.getUint16(this.#skip(2));
      case 0xce: return view.getUint32(this.#skip(4));
      case 0xcf: return view.getBigUint64(this.#skip(8));
      case 0xd0: return view.getInt8(this.#skip(1));
      case 0xd1: return view.getInt16(this.#skip(2));
      case 0xd2: return view.getInt32(this.#skip(4));
      case 0xd3: return view.getBigInt64(this.#skip(8));
      case 0xd4: return this.#shortExtension(depth);
      case 0xd6: return this.#date(4);
      case 0xd7: return this.#date(8);
      case 0xd9: return this.#text(view.getUint8(this.#skip(1)));
      case 0xda: return this.#text(this.#unsigned(2));
      case 0xdb: return this.#text(this.#unsigned(4));
      case 0xdc: return this.#array(this.#unsigned(2), depth, outer);
      case 0xdd: return this.#array(this.#unsigned(4), depth, outer);
      case 0xde: return this.#map(this.#unsigned(2), depth, outer);
      case 0xdf: return this.#map(this.#unsigned(4), depth, outer);
      default: return first < 0xe0 ? NOT_PLAIN : first - 0x100;
    }
  }

  #array(count: number, depth: number, outer: Shape): unknown {
    this.#itemsLeft -= count;
    if (this.#itemsLeft < 0 || !this.#mayOpen(depth)) return NOT_PLAIN;
    if (count === 0) return [];
    if (this.#areFloats(count)) return this.#floats(count);
    const items = filledArray<unknown>(count);
    for (let index = 0; index < count; index++) {
      const item = this.#value(depth + 1, outer);
      if (typeof item === "symbol") return NOT_PLAIN;
      items[index] = item;
    }
    return items;
  }

  #areFloats(count: number): boolean {
    if (count > FLOATS.length) return false;
    for (let index = 0; index < count; index++)
      if (this.#view.getUint8(this.#position + 9 * index) !== FLOAT) return false;
    return true;
  }

  #floats(count: number): number[] {
    const start = this.#skip(9 * count) + 1;
    const items = FLOATS.slice(0, count);
    for (let index = 0; index < count; index++) items[index] = this.#view.getFloat64(start + 9 * index);
    return items;
  }

  #map(count: number, depth: number, outer: Shape): unknown {
    if (!this.#mayOpen(depth)) return NOT_PLAIN;
    if (count === 0) return {};
    const shapes = this.#shapes;
    if (!shapes.admits(count)) return this.#dictionary({}, this.#name(), count, depth, shapes.empty);
    const start = this.#reserve(count);
    let shape = shapes.empty;
    let next = outer.inner;
    for (let index = 0; index < count; index++) {
      if (next === undefined || !this.#maybeSkipName(next)) {
        const name = this.#name();
        next = name === undefined ? undefined : shapes.extended(shape, name, outer);
        if (next === undefined) {
          this.#top = start;
          return this.#dictionary(assemble(shape, this.#stack, start), name, count - index, depth, shape);
        }
      }
      shape = next;
      const value = this.#value(depth + 1, shape);
      if (typeof value === "symbol") return NOT_PLAIN;
      this.#stack[start + index] = value;
      next = shape.next;
    }
    this.#top = start;
    return shapes.use(shape)?.(this.#stack, start) ?? assemble(shape, this.#stack, start);
  }

  /** Adds `count` properties to an object whose shape is not remembered. The first name has been read. */
  #dictionary(
    object: Properties,
    first: string | undefined,
    count: number,
    depth: number,
    outer: Shape,
  ): unknown {
    for (let index = 0; index < count; index++) {
      const name = index === 0 ? first : this.#name();
      if (name === undefined) return NOT_PLAIN;
      const value = this.#value(depth + 1, outer);
      if (typeof value === "symbol") return NOT_PLAIN;
      addProperty(object, name, value);
    }
    return object;
  }

  #record(id: number, depth: number): unknown {
    const structure = this.#structures?.[id - FIRST_ID];
    if (structure === undefined || !this.#mayOpen(depth)) return NOT_PLAIN;
    const { names, shape } = structure;
    const construct = shape && this.#shapes.use(shape);
    const object: Properties | undefined = construct === undefined ? {} : undefined;
    const start = this.#reserve(construct === undefined ? 0 : names.length);
    for (let index = 0; index < names.length; index++) {
      const value = this.#value(depth + 1, this.#shapes.empty);
      if (typeof value === "symbol") return NOT_PLAIN;
      if (object === undefined) this.#stack[start + index] = value;
      else addProperty(object, names[index]!, value);
    }
    this.#top = start;
    return construct === undefined ? object : construct(this.#stack, start);
  }

  /** Reserves `count` places on `#stack`, and returns the index of the first. */
  #reserve(count: number): number {
    const start = this.#top;
    this.#top = start + count;
    if (this.#top > this.#stack.length) this.#growStack(start);
    return start;
  }

  #growStack(usedCount: number): void {
    const stack = filledArray<unknown>(Math.max(STACK_SIZE_MIN, 2 * this.#top));
    for (let index = 0; index < usedCount; index++) stack[index] = this.#stack[index];
    this.#stack = stack;
  }

  /**
   * Reads a msgpack fixext 1. It encodes the value `undefined`, or starts an object that defines a list of
   * property names.
   */
  #shortExtension(depth: number): unknown {
    const type = this.#unsigned(1);
    const id = this.#unsigned(1);
    if (type === 0) return undefined;
    const structures = this.#structures;
    if (type !== DEFINITION || structures === undefined) return NOT_PLAIN;
    if (id !== FIRST_ID + structures.length || structures.length === STRUCTURES_MAX) return NOT_PLAIN;
    const names: string[] = [];
    const { empty } = this.#shapes;
    let shape: Shape | undefined = empty;
    for (let left = this.#arrayHeader(); left > 0; left--) {
      const name = this.#name();
      if (!isFieldName(name)) return NOT_PLAIN;
      names.push(name);
      shape &&= this.#shapes.extended(shape, name, empty);
    }
    if (names.length === 0) return NOT_PLAIN;
    structures.push({ names, shape });
    return this.#record(id, depth);
  }

  /** Returns the length of the array that begins here; 0 if it is no array. */
  #arrayHeader(): number {
    const first = this.#unsigned(1);
    if (first >= 0x90 && first < 0xa0) return first & 0x0f;
    if (first === 0xdc) return this.#unsigned(2);
    return first === 0xdd ? this.#unsigned(4) : 0;
  }

  #mayOpen(depth: number): boolean {
    return depth < VALUE_DEPTH_MAX && ++this.#containers <= VALUE_CONTAINERS_MAX;
  }

  #date(size: number): unknown {
    return this.#unsigned(1) === TIMESTAMP ? readTimestamp(this.#bytes, this.#skip(size), size) : NOT_PLAIN;
  }

  /** Advances past the shape's last name, if that comes next. */
  #maybeSkipName({ words, size }: Shape): boolean {
    const view = this.#view;
    const start = this.#position;
    const last = words.length - 1;
    if (start + 4 * last + 4 > this.#end) return false;
    for (let index = 0; index < last; index++)
      if (view.getInt32(start + 4 * index, true) !== words[index]) return false;
    // The shift drops the bytes of the last word that follow the name.
    const difference = view.getInt32(start + 4 * last, true) ^ words[last]!;
    if (difference << (8 * (-size & 3)) !== 0) return false;
    this.#position = start + size;
    return true;
  }

  /** Reads a property name. Returns `undefined` for the unsafe name `__proto__` and for non-strings. */
  #name(): string | undefined {
    const bytes = this.#bytes;
    const first = this.#unsigned(1);
    if (first >= 0xd9 && first <= 0xdb) return asName(this.#text(this.#unsigned(1 << (first - 0xd9))));
    const start = this.#position;
    const size = first - 0xa0;
    if (size < 0 || size >= 0x20 || start + size > this.#end) return undefined;
    let hash = size;
    for (let at = start; at < start + size; at++) hash = (hash * 31 + bytes[at]!) & (NAMES_MAX - 1);
    const known = this.#names[hash]!;
    if (known.length === size && isAt(bytes, start, known)) {
      this.#position += size;
      return known;
    }
    const name = asName(this.#text(size));
    // Cache only ASCII names (one character per byte), because lookups compare characters with raw bytes.
    if (name?.length === size) this.#names[hash] = name;
    return name;
  }

  #text(size: number): unknown {
    const bytes = this.#bytes;
    const start = this.#skip(size);
    const end = start + size;
    if (end > this.#end) return NOT_PLAIN;
    if (size > CHECKED_BYTES_MAX || !isAscii(this.#view, start, end)) return decodeText(bytes, start, end);
    if (size > SHORT_BYTES) return bytes.toString("latin1", start, end);
    if (end > this.#windowStart + this.#window.length) {
      this.#window = bytes.toString("latin1", start, Math.min(start + WINDOW_BYTES, this.#end));
      this.#windowStart = start;
    }
    return sliceOf(this.#window, start - this.#windowStart, end - this.#windowStart);
  }

  #unsigned(size: number): number {
    const at = this.#skip(size);
    if (size === 1) return this.#view.getUint8(at);
    return size === 2 ? this.#view.getUint16(at) : this.#view.getUint32(at);
  }

  /** Advances by `size` bytes, and returns the position before them. */
  #skip(size: number): number {
    const at = this.#position;
    this.#position = at + size;
    return at;
  }
}

function decodeText(bytes: Buffer, start: number, end: number): string {
  const text = bytes.toString("utf8", start, end);
  // UTF-8 has one replacement character for each of the three bytes of half a surrogate pair.
  return text.includes("\ufffd\ufffd\ufffd") ? decodeWtf8(bytes.subarray(start, end)) : text;
}

function asName(text: unknown): string | undefined {
  return typeof text === "string" && text !== "__proto__" ? text : undefined;
}

function isAt(bytes: Uint8Array, start: number, text: string): boolean {
  for (let index = 0; index < text.length; index++)
    if (codeUnitAt(text, index) !== bytes[start + index]) return false;
  return true;
}
