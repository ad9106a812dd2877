// A packed list of fingerprints, by which replicas compare a slot without reading keys or values. Each has
// four little-endian words, with these widths in bits:
//
//   key hash 32 | origin 32 | version, low 32 | version, high 21; is an unexpired value 1; use count 2
//
// The version is whole, so two versions of a key never have the same fingerprint. Hashing it would save half
// of the bytes, and leave a stale entry now and then.

import type { EntryVersion } from "./entry.ts";

export const FINGERPRINT_BYTES = 16;

const TWO_32 = 0x1_0000_0000;
const IS_VALUE = 1 << 21;
const USES_SHIFT = 22;

interface Fingerprint extends EntryVersion {
  readonly hash: number;
  readonly isValue: boolean;
  readonly uses: number;
}

export class Fingerprints {
  readonly bytes: Uint8Array;
  readonly count: number;
  readonly #view: DataView;

  /** Does not copy the bytes. */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.count = bytes.length / FINGERPRINT_BYTES;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  set(index: number, { hash, version, origin, isValue, uses }: Fingerprint): void {
    const view = this.#view;
    const start = index * FINGERPRINT_BYTES;
    const flags = (isValue ? IS_VALUE : 0) | (uses << USES_SHIFT);
    view.setInt32(start, hash, true);
    view.setUint32(start + 4, origin, true);
    view.setInt32(start + 8, version | 0, true);
    view.setInt32(start + 12, Math.floor(version / TWO_32) | flags, true);
  }

  /** The key's hash, unsigned. */
  hashAt(index: number): number {
    return this.#view.getUint32(index * FINGERPRINT_BYTES, true);
  }

  usesAt(index: number): number {
    return this.#view.getUint32(index * FINGERPRINT_BYTES + 12, true) >>> USES_SHIFT;
  }

  isValueAt(index: number): boolean {
    return (this.#view.getUint32(index * FINGERPRINT_BYTES + 12, true) & IS_VALUE) !== 0;
  }

  versionAt(index: number): number {
    const low = this.#view.getUint32(index * FINGERPRINT_BYTES + 8, true);
    const high = this.#view.getUint32(index * FINGERPRINT_BYTES + 12, true);
    return (high & (IS_VALUE - 1)) * TWO_32 + low;
  }

  originAt(index: number): number {
    return this.#view.getUint32(index * FINGERPRINT_BYTES + 4, true);
  }

  isTombstoneUpTo(index: number, version: number): boolean {
    return !this.isValueAt(index) && this.versionAt(index) <= version;
  }

  /** The index after the fingerprints that share their key hash with the one at `index`. */
  endOfHash(index: number): number {
    let end = index + 1;
    while (end < this.count && this.hashAt(end) === this.hashAt(index)) end++;
    return end;
  }

  /**
   * Whether the holder of `other` has no use for this entry: it has the same version, and not a value where
   * this list has a tombstone, which may be all that is left of an invalidation.
   */
  matches(index: number, other: Fingerprints, otherIndex: number): boolean {
    const own = this.#view;
    const theirs = other.#view;
    const at = index * FINGERPRINT_BYTES;
    const otherAt = otherIndex * FINGERPRINT_BYTES;
    const high = own.getInt32(at + 12, true);
    const otherHigh = theirs.getInt32(otherAt + 12, true);
    return (
      own.getInt32(at + 8, true) === theirs.getInt32(otherAt + 8, true) &&
      own.getInt32(at + 4, true) === theirs.getInt32(otherAt + 4, true) &&
      ((high ^ otherHigh) & (IS_VALUE - 1)) === 0 &&
      (otherHigh & ~high & IS_VALUE) === 0
    );
  }
}
