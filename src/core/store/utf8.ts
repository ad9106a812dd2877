// UTF-8 encoding into 32-bit words and back, without TextEncoder (which the core may not use). The first byte
// goes into a word's lowest 8 bits. The machine's endianness does not matter, because stored keys are only
// accessed as whole words. A lone surrogate is encoded as its own three bytes (WTF-8), so that every
// JavaScript string round-trips and distinct strings stay distinct.

import { codePointAt } from "../../base/text/code-units.ts";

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

/** Encodes `text` as UTF-8 into `words`, which must be large enough. Pads the last word with zeros. */
export function writeUtf8(text: string, words: Int32Array): void {
  let at = 0;
  const put = (byte: number): void => {
    const before = (at & 3) === 0 ? 0 : words[at >> 2]!;
    words[at >> 2] = before | (byte << ((at & 3) * 8));
    at++;
  };
  for (let index = 0; index < text.length; index++) {
    const point = codePointAt(text, index);
    if (point < 0x80) {
      put(point);
    } else if (point < 0x800) {
      put(0xc0 | (point >> 6));
      put(0x80 | (point & 0x3f));
    } else if (point <= 0xffff) {
      put(0xe0 | (point >> 12));
      put(0x80 | ((point >> 6) & 0x3f));
      put(0x80 | (point & 0x3f));
    } else {
      index++;
      put(0xf0 | (point >> 18));
      put(0x80 | ((point >> 12) & 0x3f));
      put(0x80 | ((point >> 6) & 0x3f));
      put(0x80 | (point & 0x3f));
    }
  }
}

/**
 * Decodes `length` bytes of UTF-8, starting at word `start`. Use it only for up to a few thousand bytes: each
 * character becomes an argument of one call, so a long text would overflow the stack.
 */
export function readUtf8(words: Int32Array, start: number, length: number): string {
  const units = new Array<number>(length);
  for (let at = 0; at < length; at++) {
    const byte = (words[start + (at >> 2)]! >>> ((at & 3) * 8)) & 0xff;
    if (byte >= 0x80) return readBeyondAscii(words, start, length);
    units[at] = byte;
  }
  return String.fromCharCode.apply(null, units);
}

function readBeyondAscii(words: Int32Array, start: number, length: number): string {
  const units: number[] = [];
  let at = 0;
  const take = (): number => (words[start + (at >> 2)]! >>> ((at++ & 3) * 8)) & 0xff;
  while (at < length) {
    const first = take();
    if (first < 0x80) {
      units.push(first);
    } else if (first < 0xe0) {
      units.push(((first & 0x1f) << 6) | (take() & 0x3f));
    } else if (first < 0xf0) {
      units.push(((first & 0x0f) << 12) | ((take() & 0x3f) << 6) | (take() & 0x3f));
    } else {
      const high = ((first & 0x07) << 18) | ((take() & 0x3f) << 12);
      const rest = (high | ((take() & 0x3f) << 6) | (take() & 0x3f)) - 0x10000;
      units.push(0xd800 + (rest >> 10), 0xdc00 + (rest & 0x3ff));
    }
  }
  return String.fromCharCode.apply(null, units);
}
