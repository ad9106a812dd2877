// Text that was cut within an emoji, as by `text.slice(0, 100)`, has half a surrogate pair, which UTF-8
// cannot encode. WTF-8 gives that half the three bytes of its code point, and equals UTF-8 for all other
// text. A UTF-8 decoder, as in clients up to 0.7.0, reads those bytes as U+FFFD.

import { isUtf8 } from "node:buffer";
import { codeUnitAt } from "../../base/text/code-units.ts";

/** The first byte of an encoded surrogate. */
export const SURROGATE_LEAD = 0xed;
/** With the flag `u`, the halves of a complete pair do not match. */
const LONE_SURROGATES = /[\ud800-\udfff]/gu;
/** Node checks longer text faster than a loop does. */
const LOOPED_BYTES_MAX = 128;

export function encodeWtf8(text: string): Buffer {
  // This writes U+FFFD for a lone surrogate, which also takes three bytes.
  const bytes = Buffer.from(text);
  let [at, from] = [0, 0];
  for (const { index } of text.matchAll(LONE_SURROGATES)) {
    const unit = codeUnitAt(text, index);
    at += Buffer.byteLength(text.slice(from, index));
    bytes[at++] = SURROGATE_LEAD;
    bytes[at++] = 0x80 | ((unit >> 6) & 0x3f);
    bytes[at++] = 0x80 | (unit & 0x3f);
    from = index + 1;
  }
  return bytes;
}

/** Returns the text. Invalid bytes become U+FFFD. */
export function decodeWtf8(bytes: Buffer): string {
  const parts: string[] = [];
  let from = 0;
  for (let at = findSurrogate(bytes, 0); at >= 0; at = findSurrogate(bytes, from)) {
    const unit = 0xd000 | ((bytes[at + 1]! & 0x3f) << 6) | (bytes[at + 2]! & 0x3f);
    parts.push(bytes.toString("utf8", from, at), String.fromCharCode(unit));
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
