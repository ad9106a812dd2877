// A reusable buffer for the key of the current call, encoded once as records store it: UTF-8 in 32-bit words,
// the last one padded with zeros. The store then hashes, compares and copies the key by words, without
// reading the string again. The first byte is in a word's lowest 8 bits, whatever the machine's endianness.

import type { Hashes } from "../../base/hashing/hash.ts";
import { codeUnitAt } from "../../base/text/code-units.ts";
import { readUtf8, utf8Length, writeUtf8 } from "../../base/text/utf8.ts";
import type { PackedEntry } from "./packed-entry.ts";
import { KEY_BYTES_MAX } from "./record-layout.ts";

/** Mask of the highest bit of each byte in a word. Any such bit marks a non-ASCII byte. */
const NOT_ASCII = 0x8080_8080 | 0;

/** Holds one encoded key at a time, with its length and hash. */
export class KeyBuffer {
  readonly #words = new Int32Array((KEY_BYTES_MAX >> 2) + 1);
  /** Holds a key that is not ASCII on its way into the words. */
  readonly #bytes = new Uint8Array(KEY_BYTES_MAX);
  readonly #hashes: Hashes;
  #length = 0;
  #hash = 0;

  constructor(hashes: Hashes) {
    this.#hashes = hashes;
  }

  /** The key's hash, as a signed 32-bit integer. */
  get hash(): number {
    return this.#hash;
  }

  /** The key's length in bytes. It may exceed {@link KEY_BYTES_MAX}, and then no record can hold the key. */
  get length(): number {
    return this.#length;
  }

  set(text: string): void {
    if (!this.#isAscii(text)) {
      this.#length = utf8Length(text);
      if (this.#length <= KEY_BYTES_MAX) this.#encode(text);
      this.#hash = this.#hashes.hash32(text) | 0;
      return;
    }
    const { hashWords32 } = this.#hashes;
    this.#length = text.length;
    this.#hash =
      (hashWords32 === undefined ? this.#hashes.hash32(text) : hashWords32(this.#words, text.length)) | 0;
  }

  /** Copies the packed entry's key into this buffer. Returns false if it cannot, as for a non-ASCII key. */
  maybeSetPacked({ view, keyAt, keyBytes }: PackedEntry): boolean {
    const { hashWords32 } = this.#hashes;
    if (hashWords32 === undefined || keyBytes > KEY_BYTES_MAX) return false;
    const words = this.#words;
    let bits = 0;
    let index = 0;
    for (; index + 4 <= keyBytes; index += 4) {
      const word = view.getInt32(keyAt + index, true);
      bits |= word;
      words[index >> 2] = word;
    }
    if (index < keyBytes) {
      let last = 0;
      for (let at = index; at < keyBytes; at++) last |= view.getUint8(keyAt + at) << ((at & 3) * 8);
      bits |= last;
      words[index >> 2] = last;
    }
    if ((bits & NOT_ASCII) !== 0) return false;
    this.#length = keyBytes;
    this.#hash = hashWords32(words, keyBytes) | 0;
    return true;
  }

  #encode(text: string): void {
    const words = this.#words;
    const bytes = this.#bytes;
    const length = writeUtf8(bytes, 0, text);
    for (let at = 0; at < length; at++)
      words[at >> 2] = ((at & 3) === 0 ? 0 : words[at >> 2]!) | (bytes[at]! << ((at & 3) * 8));
  }

  /** Fast path: encodes an ASCII key. Returns false for other keys. */
  #isAscii(text: string): boolean {
    const { length } = text;
    if (length > KEY_BYTES_MAX) return false;
    const words = this.#words;
    let units = 0;
    let index = 0;
    for (; index + 4 <= length; index += 4) {
      const a = codeUnitAt(text, index);
      const b = codeUnitAt(text, index + 1);
      const c = codeUnitAt(text, index + 2);
      const d = codeUnitAt(text, index + 3);
      units |= a | b | c | d;
      words[index >> 2] = a | (b << 8) | (c << 16) | (d << 24);
    }
    let last = 0;
    for (let at = index; at < length; at++) {
      const unit = codeUnitAt(text, at);
      units |= unit;
      last |= unit << ((at & 3) * 8);
    }
    if (index < length) words[index >> 2] = last;
    return units < 0x80;
  }

  /** Whether the stored key of `length` bytes at word `at` equals the key in this buffer. */
  isAt(words: Int32Array, at: number, length: number): boolean {
    if (length !== this.#length) return false;
    const own = this.#words;
    const count = (length + 3) >> 2;
    for (let index = 0; index < count; index++) {
      if (own[index] !== words[at + index]) return false;
    }
    return true;
  }

  /** Copies the buffered key into `words`, starting at index `at`. The caller ensures that it fits. */
  copyTo(words: Int32Array, at: number): void {
    const own = this.#words;
    const count = (this.#length + 3) >> 2;
    for (let index = 0; index < count; index++) words[at + index] = own[index]!;
  }
}

/** Whether the stored key at word `start` may begin with the prefix. Compares only its leading ASCII. */
export function mayStartWith(words: Int32Array, start: number, prefix: string): boolean {
  for (let at = 0; at < prefix.length; at++) {
    const unit = codeUnitAt(prefix, at);
    if (unit >= 0x80) break;
    if (unit !== ((words[start + (at >> 2)]! >>> ((at & 3) * 8)) & 0xff)) return false;
  }
  return true;
}

/** Decodes the stored key of `length` bytes at word `start`. */
export function readKey(words: Int32Array, start: number, length: number): string {
  const bytes = new Array<number>(length);
  let bits = 0;
  for (let at = 0; at < length; at++) {
    bytes[at] = (words[start + (at >> 2)]! >>> ((at & 3) * 8)) & 0xff;
    bits |= bytes[at]!;
  }
  // Only valid keys are stored.
  return bits < 0x80 ? String.fromCharCode.apply(undefined, bytes) : readUtf8(bytes, 0, length)!;
}
