// Validates and decodes plain data (see `fast-msgpack-encoder.ts`) in one pass, with or without records. The
// bytes are untrusted: any client of the cache may have stored them.
//
// 1. Without records, this decoder returns the same values as the general one (`full-msgpack-codec.ts`).
// 2. This decoder reports no errors. It returns `NOT_PLAIN` for other types and for invalid bytes.
// 3. Work and memory are linear in the number of bytes: every value takes at least one byte, and arrays are
//    allocated from a budget of one item per byte. Recursion ends at `VALUE_DEPTH_MAX`.
// 4. Stored property names are used only as keys, and `__proto__` is refused. Records are never passed to
//    msgpackr, because msgpackr would compile a function from their untrusted property names.

import { codeUnitAt } from "../../base/text/code-units.ts";
import {
  DEFINITION,
  FIRST_ID,
  hasRecords,
  isFieldName,
  RECORDS_MARKER,
  STRUCTURES_MAX,
} from "./msgpack-record-format.ts";
import { readTimestamp, TIMESTAMP } from "./timestamps.ts";
import { VALUE_CONTAINERS_MAX, VALUE_DEPTH_MAX } from "./validate-value.ts";

export const NOT_PLAIN = Symbol("not plain");

/** ASCII strings up to this size are sliced from the string `#window`. That is faster than decoding each. */
const SHORT_BYTES = 128;
/** How many input bytes `#window` holds. Small, because a slice keeps the whole window in memory. */
const WINDOW_BYTES = 4_096;
/** The size of the cache of property names, a power of two. A collision overwrites. */
const NAMES_MAX = 1_024;
const NO_BYTES = Buffer.alloc(0);

export class FastMsgpackDecoder {
  #bytes: Buffer = NO_BYTES;
  #position = 0;
  #containers = 0;
  /** How many more array items may be allocated. Stops forged lengths from exhausting memory. */
  #itemsLeft = 0;
  /** The lists of property names defined so far in this value; `undefined` unless it is in record format. */
  #structures: (readonly string[])[] | undefined;
  /** The bytes from `#windowStart` on, as a Latin-1 string. */
  #window = "";
  #windowStart = 0;
  /** A cache of short ASCII property names, by hash. V8 handles reused strings faster as property keys. */
  readonly #names: string[] = new Array<string>(NAMES_MAX).fill("");

  /** Returns the value, which shares no memory with the bytes, or {@link NOT_PLAIN}. */
  read(bytes: Uint8Array): unknown {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#structures = hasRecords(bytes) ? [] : undefined;
    this.#position = this.#structures === undefined ? 0 : RECORDS_MARKER.length;
    this.#containers = 0;
    this.#itemsLeft = bytes.length;
    this.#windowStart = 0;
    try {
      const value = this.#value(0);
      return this.#position === bytes.length ? value : NOT_PLAIN;
    } catch {
      // Buffer's read methods throw if the input ends in the middle of a number.
      return NOT_PLAIN;
    } finally {
      this.#bytes = NO_BYTES;
      this.#structures = undefined;
      this.#window = "";
    }
  }

  #value(depth: number): unknown {
    const first = this.#bytes[this.#position++];
    if (first === undefined) return NOT_PLAIN;
    if (first < FIRST_ID) return first;
    if (first < 0x80) return this.#structures === undefined ? first : this.#record(first, depth);
    if (first < 0x90) return this.#map(first & 0x0f, depth);
    if (first < 0xa0) return this.#array(first & 0x0f, depth);
    if (first < 0xc0) return this.#text(first & 0x1f);
    return first < 0xe0 ? this.#tagged(first, depth) : first - 0x100;
  }

  #tagged(first: number, depth: number): unknown {
    const bytes = this.#bytes;
    // biome-ignore format: a table of msgpack's type bytes
    switch (first) {
      case 0xc0: return null;
      case 0xc2: return false;
      case 0xc3: return true;
      case 0xc7: return this.#unsigned(1) === 12 ? this.#date(12) : NOT_PLAIN;
      case 0xcb: return bytes.readDoubleBE(this.#skip(8));
      case 0xcc: return this.#unsigned(1);
      case 0xcd: return this.#unsigned(2);
      case 0xce: return this.#unsigned(4);
      case 0xcf: return bytes.readBigUInt64BE(this.#skip(8));
      case 0xd0: return bytes.readInt8(this.#skip(1));
      case 0xd1: return bytes.readInt16BE(this.#skip(2));
      case 0xd2: return bytes.readInt32BE(this.#skip(4));
      case 0xd3: return bytes.readBigInt64BE(this.#skip(8));
      case 0xd4: return this.#shortExtension(depth);
      case 0xd6: return this.#date(4);
      case 0xd7: return this.#date(8);
      case 0xd9: return this.#text(this.#unsigned(1));
      case 0xda: return this.#text(this.#unsigned(2));
      case 0xdb: return this.#text(this.#unsigned(4));
      case 0xdc: return this.#array(this.#unsigned(2), depth);
      case 0xdd: return this.#array(this.#unsigned(4), depth);
      case 0xde: return this.#map(this.#unsigned(2), depth);
      case 0xdf: return this.#map(this.#unsigned(4), depth);
      default: return NOT_PLAIN;
    }
  }

  #array(count: number, depth: number): unknown {
    this.#itemsLeft -= count;
    if (this.#itemsLeft < 0 || !this.#mayOpen(depth)) return NOT_PLAIN;
    const items = new Array<unknown>(count);
    for (let index = 0; index < count; index++) {
      const item = this.#value(depth + 1);
      if (typeof item === "symbol") return NOT_PLAIN;
      items[index] = item;
    }
    return items;
  }

  #map(count: number, depth: number): unknown {
    if (!this.#mayOpen(depth)) return NOT_PLAIN;
    const object: Record<string, unknown> = {};
    for (let index = 0; index < count; index++) {
      const name = this.#name();
      if (name === undefined) return NOT_PLAIN;
      const value = this.#value(depth + 1);
      if (typeof value === "symbol") return NOT_PLAIN;
      object[name] = value;
    }
    return object;
  }

  #record(id: number, depth: number): unknown {
    const names = this.#structures?.[id - FIRST_ID];
    if (names === undefined || !this.#mayOpen(depth)) return NOT_PLAIN;
    const object: Record<string, unknown> = {};
    for (let index = 0; index < names.length; index++) {
      const value = this.#value(depth + 1);
      if (typeof value === "symbol") return NOT_PLAIN;
      object[names[index]!] = value;
    }
    return object;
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
    for (let left = this.#arrayHeader(); left > 0; left--) {
      const name = this.#name();
      if (!isFieldName(name)) return NOT_PLAIN;
      names.push(name);
    }
    if (names.length === 0) return NOT_PLAIN;
    structures.push(names);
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

  /** Reads a property name. Returns `undefined` for the unsafe name `__proto__` and for non-strings. */
  #name(): string | undefined {
    const bytes = this.#bytes;
    const first = this.#unsigned(1);
    if (first >= 0xd9 && first <= 0xdb) return asName(this.#tagged(first, 0));
    const start = this.#position;
    const size = first - 0xa0;
    if (size < 0 || size >= 0x20 || start + size > bytes.length) return undefined;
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
    if (end > bytes.length) return NOT_PLAIN;
    if (size > SHORT_BYTES || !isAscii(bytes, start, end)) return bytes.toString("utf8", start, end);
    if (end > this.#windowStart + this.#window.length) {
      this.#window = bytes.toString("latin1", start, start + WINDOW_BYTES);
      this.#windowStart = start;
    }
    return this.#window.slice(start - this.#windowStart, end - this.#windowStart);
  }

  #unsigned(size: 1 | 2 | 4): number {
    const at = this.#skip(size);
    if (size === 1) return this.#bytes.readUInt8(at);
    return size === 2 ? this.#bytes.readUInt16BE(at) : this.#bytes.readUInt32BE(at);
  }

  /** Advances by `size` bytes, and returns the position before them. */
  #skip(size: number): number {
    const at = this.#position;
    this.#position = at + size;
    return at;
  }
}

function asName(text: unknown): string | undefined {
  return typeof text === "string" && text !== "__proto__" ? text : undefined;
}

function isAt(bytes: Uint8Array, start: number, text: string): boolean {
  for (let index = 0; index < text.length; index++)
    if (codeUnitAt(text, index) !== bytes[start + index]) return false;
  return true;
}

function isAscii(bytes: Uint8Array, start: number, end: number): boolean {
  let bits = 0;
  for (let at = start; at < end; at++) bits |= bytes[at]!;
  return bits < 0x80;
}
