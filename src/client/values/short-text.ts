// Converts short strings to UTF-8 and back in JavaScript, which takes less time than a call into Node. The
// functions give up on rare text, and leave it to that call.

import { codeUnitAt } from "../../base/text/code-units.ts";

/** Writes `text` as UTF-8 and returns its size; -1 if it has a surrogate or a byte order mark. */
export function writeShortText(bytes: Uint8Array, start: number, text: string): number {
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
  return at - start;
}

/** Reads WTF-8 (`wtf8.ts`). Returns `undefined` if it is invalid, or has a character of four bytes. */
export function readShortText(bytes: Uint8Array, start: number, end: number): string | undefined {
  const units: number[] = [];
  for (let at = start; at < end; ) {
    const first = bytes[at++]!;
    if (first < 0x80) {
      units.push(first);
      continue;
    }
    const isLong = first >= 0xe0;
    if (first < 0xc2 || first >= 0xf0 || at + (isLong ? 2 : 1) > end) return undefined;
    // This leaves six bits of a continuation byte, and more of any other.
    const second = bytes[at++]! ^ 0x80;
    const third = isLong ? bytes[at++]! ^ 0x80 : 0;
    const unit = isLong ? ((first & 0x0f) << 12) | (second << 6) | third : ((first & 0x1f) << 6) | second;
    if ((second | third) >= 0x40 || (isLong && unit < 0x800)) return undefined;
    units.push(unit);
  }
  return String.fromCharCode.apply(undefined, units);
}

export function isAscii(view: DataView, start: number, end: number): boolean {
  let bits = 0;
  let at = start;
  for (; at + 4 <= end; at += 4) bits |= view.getInt32(at, true);
  for (; at < end; at++) bits |= view.getUint8(at);
  return (bits & 0x8080_8080) === 0;
}
