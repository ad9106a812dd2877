// Converts strings to UTF-8 and back in JavaScript, because the core may not use TextEncoder. A lone
// surrogate is encoded as its own three bytes (WTF-8), so that every JavaScript string round-trips and
// distinct strings stay distinct. Only the writing of short strings is faster here than in Node.

import { codePointAt, codeUnitAt } from "./code-units.ts";

/** The lowest code point that needs a number of continuation bytes. */
const POINTS_MIN = [0, 0x80, 0x800, 0x10000] as const;

/** The bytes of a code point from U+0080 on, the first in the lowest 8 bits. None of them is zero. */
export function utf8Word(point: number): number {
  const last = 0x80 | (point & 0x3f);
  if (point < 0x800) return 0xc0 | (point >> 6) | (last << 8);
  const lastTwo = 0x80 | ((point >> 6) & 0x3f) | (last << 8);
  if (point < 0x10000) return 0xe0 | (point >> 12) | (lastTwo << 8);
  return 0xf0 | (point >> 18) | ((0x80 | ((point >> 12) & 0x3f)) << 8) | (lastTwo << 16);
}

/** The number of bytes that {@link writeUtf8} writes. */
export function utf8Length(text: string): number {
  let length = 0;
  for (let index = 0; index < text.length; index++) {
    const point = codePointAt(text, index);
    if (point > 0xffff) index++;
    length += point < 0x80 ? 1 : point < 0x800 ? 2 : point <= 0xffff ? 3 : 4;
  }
  return length;
}

/** Writes `text` at `start` and returns its size. `bytes` must have room. */
export function writeUtf8(bytes: Uint8Array, start: number, text: string): number {
  let at = start;
  for (let index = 0; index < text.length; index++) {
    let point = codeUnitAt(text, index);
    if (point < 0x80) {
      bytes[at++] = point;
      continue;
    }
    if ((point & 0xfc00) === 0xd800) point = codePointAt(text, index);
    if (point > 0xffff) index++;
    const word = utf8Word(point);
    bytes[at++] = word;
    bytes[at++] = word >> 8;
    if (point >= 0x800) bytes[at++] = word >> 16;
    if (point > 0xffff) bytes[at++] = word >> 24;
  }
  return at - start;
}

export function utf8Bytes(text: string): Uint8Array {
  const bytes = new Uint8Array(utf8Length(text));
  writeUtf8(bytes, 0, text);
  return bytes;
}

/**
 * Decodes the bytes from `start` up to `end`; `undefined` if they are invalid. Pass at most a few thousand:
 * each character becomes a function argument on the stack.
 */
export function readUtf8(bytes: ArrayLike<number>, start: number, end: number): string | undefined {
  const points: number[] = [];
  for (let at = start; at < end; ) {
    let point = bytes[at++]!;
    if (point >= 0x80) {
      const following = point < 0xe0 ? 1 : point < 0xf0 ? 2 : 3;
      if (point < 0xc0 || point > 0xf4 || at + following > end) return undefined;
      point &= 0x3f >> following;
      for (let left: number = following; left > 0; left--) {
        if (bytes[at]! >> 6 !== 0b10) return undefined;
        point = (point << 6) | (bytes[at++]! & 0x3f);
      }
      if (point < POINTS_MIN[following] || point > 0x10ffff) return undefined;
    }
    points.push(point);
  }
  return String.fromCodePoint.apply(undefined, points);
}

export function isAscii(view: DataView, start: number, end: number): boolean {
  let bits = 0;
  let at = start;
  for (; at + 4 <= end; at += 4) bits |= view.getInt32(at, true);
  for (; at < end; at++) bits |= view.getUint8(at);
  return (bits & 0x8080_8080) === 0;
}

/** Returns one character for each byte, unchecked. It has the same limit as {@link readUtf8}. */
export function asciiText(bytes: Uint8Array): string {
  // The cast is safe: `apply` accepts any array-like, although its type says otherwise.
  return String.fromCharCode.apply(undefined, bytes as unknown as number[]);
}
