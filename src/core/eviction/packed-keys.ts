// Binary encoding for lists of keys and of versions. A key is identified by its hash slot and its hash, which
// avoids decoding strings. Speed matters, because a full cache sends one item per eviction. Sizes in bytes:
//
//   key      slot 2, hash 4
//   version  slot 2, hash 4, version 8, origin 4

import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { viewOf } from "../collections/collection-format.ts";
import type { HashedVersion } from "../store/store.ts";

export const PACKED_KEY_BYTES = 6;
export const PACKED_VERSION_BYTES = 18;
/** Maximum keys or versions in one message. Applying that many takes about a millisecond. */
export const PACKED_ITEMS_MAX = 2_048;

/** A growable byte buffer of (slot, key hash) pairs. */
export class PackedKeys {
  #view = new DataView(new ArrayBuffer(64 * PACKED_KEY_BYTES));
  #length = 0;

  add(slot: number, hash: number): void {
    if (this.#length === this.#view.byteLength) {
      const larger = new Uint8Array(2 * this.#length);
      larger.set(new Uint8Array(this.#view.buffer));
      this.#view = new DataView(larger.buffer);
    }
    this.#view.setUint16(this.#length, slot, true);
    this.#view.setInt32(this.#length + 2, hash, true);
    this.#length += PACKED_KEY_BYTES;
  }

  /** The whole list; valid until the next change. */
  get bytes(): Uint8Array {
    return new Uint8Array(this.#view.buffer, 0, this.#length);
  }

  /** Empties the list. Returns its bytes, cut into pieces that fit into a message. */
  take(): Uint8Array[] {
    const { bytes } = this;
    const pieceBytes = PACKED_ITEMS_MAX * PACKED_KEY_BYTES;
    const pieces: Uint8Array[] = [];
    for (let at = 0; at < bytes.length; at += pieceBytes) pieces.push(bytes.slice(at, at + pieceBytes));
    this.#length = 0;
    return pieces;
  }
}

/** Calls `take` for each key of a packed list. */
export function forEachKey(bytes: Uint8Array, take: (slot: Slot, hash: number) => void): void {
  const view = viewOf(bytes);
  for (let at = 0; at + PACKED_KEY_BYTES <= bytes.length; at += PACKED_KEY_BYTES)
    take(slotAt(view, at), view.getInt32(at + 2, true));
}

export function packVersions(versions: readonly HashedVersion[]): Uint8Array {
  const bytes = new Uint8Array(versions.length * PACKED_VERSION_BYTES);
  const view = viewOf(bytes);
  let at = 0;
  for (const { slot, hash, version, origin } of versions) {
    view.setUint16(at, slot, true);
    view.setInt32(at + 2, hash, true);
    view.setFloat64(at + 6, version, true);
    view.setUint32(at + 14, origin, true);
    at += PACKED_VERSION_BYTES;
  }
  return bytes;
}

/** The inverse of {@link packVersions}. An invalid version decodes as 0, older than any real version. */
export function unpackVersions(bytes: Uint8Array): HashedVersion[] {
  const view = viewOf(bytes);
  const versions: HashedVersion[] = [];
  for (let at = 0; at + PACKED_VERSION_BYTES <= bytes.length; at += PACKED_VERSION_BYTES) {
    const version = view.getFloat64(at + 6, true);
    versions.push({
      slot: slotAt(view, at),
      hash: view.getInt32(at + 2, true),
      version: Number.isSafeInteger(version) && version > 0 ? version : 0,
      origin: view.getUint32(at + 14, true),
    });
  }
  return versions;
}

function slotAt(view: DataView, at: number): Slot {
  return (view.getUint16(at, true) % SLOT_COUNT) as Slot;
}
