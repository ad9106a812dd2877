// Validates the structure of untrusted msgpack before it is decoded. Any client of the cache may have stored
// the bytes. They must not make msgpackr over-allocate, build more objects than a valid value has, or use its
// pointer and record extensions. The walk is iterative and reads only headers. Format:
// https://github.com/msgpack/msgpack/blob/master/spec.md; extension numbers: msgpackr's, and those of
// `full-msgpack-codec.ts`.

import { VALUE_CONTAINERS_MAX, VALUE_DEPTH_MAX } from "./validate-value.ts";
import { hasSurrogate } from "./wtf8.ts";

/** msgpack extensions with inline data: undefined, BigInt, typed array, Date, -0, string with a BOM. */
const EXTENSIONS_WITH_BYTES = new Set([0x00, 0x42, 0x74, 0xff, 0x6e, 0x6f]);
/** The msgpack extension types that only mark the type of the next value: Set, Error, RegExp, Map. */
const EXTENSIONS_BEFORE_VALUE = new Set([0x73, 0x65, 0x78, 0x6d]);
/** The most msgpack nesting levels that one object can take. An Error takes three. */
const CONTAINERS_EACH_MAX = 3;
const DEPTH_MAX = CONTAINERS_EACH_MAX * VALUE_DEPTH_MAX + 2;

/** Stands for a WTF-8 string on its way to or from msgpackr, which knows only UTF-8. Never stored. */
export const CUT_TEXT = 0x77;

/** Where a string with half a surrogate pair is: its header, its first byte and its end. */
export type CutText = readonly [head: number, start: number, end: number];

/**
 * Returns why `bytes` are invalid, or else their strings with half a surrogate pair, in order. They are valid
 * if they are exactly one value that a client could pack.
 */
export function scanValue(bytes: Uint8Array): string | readonly CutText[] {
  const scan = new Scan(bytes);
  return scan.run() ?? scan.cutTexts;
}

class Scan {
  readonly cutTexts: CutText[] = [];
  readonly #bytes: Uint8Array;
  /** Where the current value begins. */
  #head = 0;
  #position = 0;
  /** For each nesting depth, the number of values that remain to be read. */
  readonly #pending: number[] = [1];
  #containers = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  run(): string | undefined {
    const pending = this.#pending;
    for (;;) {
      while (pending.at(-1) === 0) pending.pop();
      if (pending.length === 0)
        return this.#position === this.#bytes.length ? undefined : "bytes after the end";
      pending[pending.length - 1]! -= 1;
      if (this.#position >= this.#bytes.length) return "cut short";
      this.#head = this.#position;
      const problem = this.#value(this.#bytes[this.#position++]!);
      if (problem !== undefined) return problem;
    }
  }

  #value(first: number): string | undefined {
    if (first < 0x80 || first >= 0xe0) return undefined; // fixint
    if (first < 0x90) return this.#open(2 * (first & 0x0f)); // fixmap
    if (first < 0xa0) return this.#open(first & 0x0f); // fixarray
    if (first < 0xc0) return this.#text(first & 0x1f); // fixstr
    if (first === 0xc1) return "an unknown type";
    if (first < 0xc4) return undefined; // nil, false, true
    // The types below come in runs, such as uint 8, 16, 32 and 64, in which the width doubles each time.
    if (first < 0xc7) return this.#skip(this.#length(1 << (first - 0xc4))); // bin 8 to 32
    if (first < 0xca) return this.#extension(this.#length(1 << (first - 0xc7)), false); // ext 8 to 32
    if (first < 0xcc) return this.#skip(4 << (first - 0xca)); // float 32, 64
    if (first < 0xd0) return this.#skip(1 << (first - 0xcc)); // uint 8 to 64
    if (first < 0xd4) return this.#skip(1 << (first - 0xd0)); // int 8 to 64
    if (first < 0xd9) return this.#extension(1 << (first - 0xd4), first === 0xd4); // fixext 1 to 16
    if (first < 0xdc) return this.#text(this.#length(1 << (first - 0xd9))); // str 8 to 32
    if (first < 0xde) return this.#open(this.#length(2 << (first - 0xdc))); // array 16, 32
    return this.#open(2 * this.#length(2 << (first - 0xde))); // map 16, 32
  }

  #extension(bytes: number, mayPrecedeValue: boolean): string | undefined {
    const type = this.#bytes[this.#position++] ?? -1;
    const skipped = this.#skip(bytes);
    if (skipped !== undefined) return skipped;
    if (EXTENSIONS_WITH_BYTES.has(type) || (type === CUT_TEXT && this.#maybeNoteCutText(bytes)))
      return undefined;
    return mayPrecedeValue && EXTENSIONS_BEFORE_VALUE.has(type) ? this.#open(1) : "an unknown extension";
  }

  #text(size: number): string | undefined {
    const problem = this.#skip(size);
    if (problem === undefined) this.#maybeNoteCutText(size);
    return problem;
  }

  /** Notes the last `size` bytes if they have half a surrogate pair. */
  #maybeNoteCutText(size: number): boolean {
    const start = this.#position - size;
    if (!hasSurrogate(this.#bytes, start, this.#position)) return false;
    this.cutTexts.push([this.#head, start, this.#position]);
    return true;
  }

  /** Enters a container of `count` values. Returns why it is invalid, if it is truncated or over a limit. */
  #open(count: number): string | undefined {
    if (count > this.#bytes.length - this.#position) return "cut short";
    if (++this.#containers > CONTAINERS_EACH_MAX * VALUE_CONTAINERS_MAX) return "too many objects";
    if (this.#pending.length >= DEPTH_MAX) return "nested too deeply";
    this.#pending.push(count);
    return undefined;
  }

  #skip(bytes: number): string | undefined {
    this.#position += bytes;
    return this.#position > this.#bytes.length ? "cut short" : undefined;
  }

  /** Reads a big-endian length field. A truncated field yields `Infinity`. */
  #length(size: number): number {
    let length = 0;
    for (let index = 0; index < size; index++) {
      length = length * 256 + (this.#bytes[this.#position++] ?? Number.POSITIVE_INFINITY);
    }
    return length;
  }
}
