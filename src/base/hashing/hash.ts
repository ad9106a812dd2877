// Hash functions. CRC16 maps keys to hash slots, exactly as Redis Cluster does. xxHash is used for everything
// else, such as ring IDs and the store's index. Callers pass xxHash in, because it is a WebAssembly module.

import { SLOT_COUNT, type Slot } from "../ids.ts";
import { codeUnitAt } from "../text/code-units.ts";
import { utf8Word } from "../text/utf8.ts";

/** The xxHash functions. `io/hashes.ts` loads the real ones; tests may inject predictable ones. */
export interface Hashes {
  /** xxHash32 of the text's UTF-8 bytes: an unsigned 32-bit integer. */
  hash32(text: string, seed?: number): number;
  /**
   * A faster {@link Hashes.hash32} for ASCII text that is packed into little-endian 32-bit words. It takes no
   * seed. An implementation omits it if it would be no faster than hashing the string.
   */
  readonly hashWords32?: (words: Int32Array, length: number) => number;
  /** xxHash64 of the text's UTF-8 bytes: 16 lower-case hex digits. */
  hash64Hex(text: string): string;
}

/**
 * CRC16-XMODEM: polynomial 0x1021, initial value 0, no reflection (Redis Cluster specification, appendix A).
 * The array holds four lookup tables, so that four bytes are processed at a time (slicing-by-4, Kounavis and
 * Berry 2005). Table n gives a byte's contribution to the CRC when n more bytes follow it.
 */
const CRC16_TABLES = buildCrc16Tables();

function buildCrc16Tables(): Uint16Array {
  const tables = new Uint16Array(4 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte << 8;
    for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const before = tables[at - 256]!;
    tables[at] = (before << 8) ^ tables[before >>> 8]!;
  }
  return tables;
}

function crc16Byte(crc: number, byte: number): number {
  return ((crc << 8) ^ CRC16_TABLES[((crc >>> 8) ^ byte) & 0xff]!) & 0xffff;
}

/** CRC16-XMODEM of the UTF-8 of `text[start, end)`; lone surrogates count as U+FFFD. No allocation. */
export function crc16(text: string, start = 0, end = text.length): number {
  let crc = 0;
  let index = start;
  for (; index + 4 <= end; index += 4) {
    const a = codeUnitAt(text, index);
    const b = codeUnitAt(text, index + 1);
    const c = codeUnitAt(text, index + 2);
    const d = codeUnitAt(text, index + 3);
    if ((a | b | c | d) >= 0x80) break;
    const tables = CRC16_TABLES;
    crc =
      tables[0x300 + (a ^ (crc >>> 8))]! ^
      tables[0x200 + (b ^ (crc & 0xff))]! ^
      tables[0x100 + c]! ^
      tables[d]!;
  }
  for (; index < end; index++) {
    const unit = codeUnitAt(text, index);
    if (unit < 0x80) {
      crc = crc16Byte(crc, unit);
      continue;
    }
    let point = unit;
    if (unit >= 0xd800 && unit < 0xe000) {
      const low = index + 1 < end ? codeUnitAt(text, index + 1) : 0;
      const isPair = unit < 0xdc00 && low >= 0xdc00 && low < 0xe000;
      point = isPair ? 0x10000 + ((unit - 0xd800) << 10) + (low - 0xdc00) : 0xfffd;
      if (isPair) index++;
    }
    for (let word = utf8Word(point); word !== 0; word >>>= 8) crc = crc16Byte(crc, word & 0xff);
  }
  return crc;
}

/**
 * The slot of a key. If the key has a non-empty Redis hash tag (the text between the first `{` and the next
 * `}`), only the tag is hashed, so that related keys share a slot.
 */
export function slotOfKey(key: string): Slot {
  const open = key.indexOf("{");
  if (open !== -1) {
    const close = key.indexOf("}", open + 1);
    if (close > open + 1) return (crc16(key, open + 1, close) & (SLOT_COUNT - 1)) as Slot;
  }
  return (crc16(key) & (SLOT_COUNT - 1)) as Slot;
}

/** {@link slotOfKey} for a key of any bytes. */
export function slotOfBytes(key: Uint8Array): Slot {
  const open = key.indexOf(0x7b);
  const close = open === -1 ? -1 : key.indexOf(0x7d, open + 1);
  let crc = 0;
  for (const byte of close > open + 1 ? key.subarray(open + 1, close) : key) crc = crc16Byte(crc, byte);
  return (crc & (SLOT_COUNT - 1)) as Slot;
}

/** {@link slotOfKey} for `length` bytes from `at` on; `undefined` unless they are ASCII without a `{`. */
export function slotOfPacked(view: DataView, at: number, length: number): Slot | undefined {
  let crc = 0;
  for (let index = at; index < at + length; index++) {
    const byte = view.getUint8(index);
    if (byte === 0x7b || byte >= 0x80) return undefined;
    crc = crc16Byte(crc, byte);
  }
  return (crc & (SLOT_COUNT - 1)) as Slot;
}

/** Scrambles a 32-bit integer with the MurmurHash3 finaliser: each input bit affects all output bits. */
export function mix32(value: number): number {
  let mixed = value;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
