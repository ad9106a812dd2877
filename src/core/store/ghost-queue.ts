// The ghost queue of S3-FIFO (Yang et al., SOSP 2023): hashes of keys recently evicted from the small queue.
// A key that returns while its ghost exists was evicted too early, and goes straight to the main queue.
//
// It is a hash table with buckets of four 32-bit items: 16 bits of the key's hash, and 16 of a clock that
// ticks 256 times per window. A hash collision merely admits a key to the main queue too early.
//
// The window is measured in bytes: a ghost lasts until as much was evicted as the store holds, so a key is
// recalled if it would have fitted. The table has room for as many keys as the store holds. If the evicted
// values are smaller than the stored ones, it therefore keeps only a sample of them. A full bucket refuses
// the new ghost: if it dropped its oldest, none would last until a key that is read in a cycle returns.

import { mix32 } from "../../base/hashing/hash.ts";

const BUCKET = 4;
const TICKS_PER_WINDOW = 256;
const TICK_MASK = 0xffff;
const BYTES_PER_ITEM = 4;
const ITEMS_MIN = 64;

/** S3-FIFO's ghost queue: remembers the hashes of recently evicted keys. Operations take constant time. */
export class GhostQueue {
  #items = new Uint32Array(0);
  /** The time in ticks, with its fraction. */
  #clock = 0;
  #tick = 1;

  get bytes(): number {
    return this.#items.length * BYTES_PER_ITEM;
  }

  /** The ghost queue's size in bytes for a store of `entries` entries. The store reserves this memory. */
  static bytesFor(entries: number): number {
    return itemsFor(entries) * BYTES_PER_ITEM;
  }

  /** Makes room for the ghosts of a store with this many entries. Empties the table if it must be resized. */
  resize(entries: number): void {
    const items = itemsFor(entries);
    if (items <= this.#items.length && items * 4 > this.#items.length) return;
    this.#items = new Uint32Array(items);
  }

  /** Remembers an evicted key, whose entry took this `share` (0 to 1) of the bytes that can be evicted. */
  remember(hash: number, { share }: { readonly share: number }): void {
    this.#clock = (this.#clock + share * TICKS_PER_WINDOW) % TICK_MASK;
    // Ticks start at 1, because 0 marks an empty item in the table.
    this.#tick = Math.floor(this.#clock) + 1;
    const mixed = mix32(hash);
    const start = this.#bucket(mixed);
    for (let at = start; at < start + BUCKET; at++) {
      if (this.#isGhost(this.#items[at]!)) continue;
      this.#items[at] = ((tagOf(mixed) << 16) | this.#tick) >>> 0;
      return;
    }
  }

  /** Whether the key with this hash was evicted recently. If so, removes it from the ghost queue. */
  recall(hash: number): boolean {
    if (this.#items.length === 0) return false;
    const mixed = mix32(hash);
    const start = this.#bucket(mixed);
    const tag = tagOf(mixed);
    for (let at = start; at < start + BUCKET; at++) {
      const item = this.#items[at]!;
      if (item >>> 16 !== tag || !this.#isGhost(item)) continue;
      this.#items[at] = 0;
      return true;
    }
    return false;
  }

  #bucket(mixed: number): number {
    return (mixed & (this.#items.length / BUCKET - 1)) * BUCKET;
  }

  /** Whether the item is in use, and its window has not passed. */
  #isGhost(item: number): boolean {
    return item !== 0 && ((this.#tick - (item & TICK_MASK)) & TICK_MASK) <= TICKS_PER_WINDOW;
  }
}

/** A 16-bit fingerprint of the hash, mostly independent of the bits that choose the bucket. */
function tagOf(mixed: number): number {
  return Math.imul(mixed, 0x9e3779b1) >>> 16;
}

/** The table size: `entries` rounded up to a power of two. */
function itemsFor(entries: number): number {
  return entries <= ITEMS_MIN ? ITEMS_MIN : 1 << (32 - Math.clz32(entries - 1));
}
