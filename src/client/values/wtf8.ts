// Text that was cut within an emoji, as by `text.slice(0, 100)`, has half a surrogate pair, which UTF-8
// cannot encode. WTF-8 gives that half the three bytes of its code point, and equals UTF-8 for all other
// text.

import { isUtf8 } from "node:buffer";
import { readUtf8 } from "../../base/text/utf8.ts";

/** The first byte of an encoded surrogate. */
export const SURROGATE_LEAD = 0xed;
/** Node checks longer text faster than a loop does. */
const LOOPED_BYTES_MAX = 128;

/** Returns the text. Invalid bytes become U+FFFD. */
export function decodeWtf8(bytes: Buffer): string {
  const parts: string[] = [];
  let from = 0;
  for (let at = findSurrogate(bytes, 0); at >= 0; at = findSurrogate(bytes, from)) {
    parts.push(bytes.toString("utf8", from, at), readUtf8(bytes, at, at + 3)!); // `findSurrogate` checked it.
    from = at + 3;
  }
  parts.push(bytes.toString("utf8", from));
  return parts.join("");
}

/** Returns the offset of the first encoded surrogate from `from` up to `end`; -1 if there is none. */
export function findSurrogate(bytes: Uint8Array, from: number, end = bytes.length): number {
  // `indexOf` would stop at many Korean syllables, which begin with the same byte.
  for (let at = from; at + 2 < end; at++)
    if (bytes[at] === SURROGATE_LEAD && bytes[at + 1]! >> 5 === 0b101 && bytes[at + 2]! >> 6 === 0b10)
      return at;
  return -1;
}

export function hasSurrogate(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start > LOOPED_BYTES_MAX && isUtf8(bytes.subarray(start, end))) return false;
  return findSurrogate(bytes, start, end) >= 0;
}
