// The ghost queue of S3-FIFO (Yang et al., SOSP 2023): hashes of keys recently evicted from the small queue.
// A key that returns while its ghost exists was evicted too early, and goes straight to the main queue.
//
// It is a hash table with buckets of four 32-bit items: 16 bits of the key's hash, and 16 of a clock that
// ticks 256 times per window (the number of evictions to remember). A full bucket drops its oldest item. A
// hash collision merely admits a key to the main queue too early.

import { mix32 } from "../../base/hashing/hash.ts";

const BUCKET = 4;
const TICKS_PER_WINDOW = 256;
const TICK_MASK = 0xffff;
const BYTES_PER_ITEM = 4;
const ITEMS_MIN = 64;

/** S3-FIFO's ghost queue: remembers the hashes of recently evicted keys. Operations take constant time. */
export class GhostQueue {
  #items = new Uint32Array(0);
  #window = 0;
  #remembered = 0;
  #tick = 1;

  get bytes(): number {
    return this.#items.length * BYTES_PER_ITEM;
  }

  /** The ghost queue's size in bytes for a store of `entries` entries. The store reserves this memory. */
  static bytesFor(entries: number): number {
    return itemsFor(entries) * BYTES_PER_ITEM;
  }

  /** Sets how many evicted keys are remembered. The table is emptied if it must be resized for that. */
  setWindow(entries: number): void {
    this.#window = entries;
    const items = itemsFor(entries);
    if (items <= this.#items.length && items * 4 > this.#items.length) return;
    this.#items = new Uint32Array(items);
  }

  remember(hash: number): void {
    const ticks = ++this.#remembered * TICKS_PER_WINDOW;
    if (ticks >= this.#window) {
      this.#remembered = 0;
      // The clock wraps around to 1, because 0 marks an empty item in the table.
      this.#tick = this.#tick === TICK_MASK ? 1 : this.#tick + 1;
    }
    const mixed = mix32(hash);
    const start = this.#bucket(mixed);
    let oldest = start;
    let oldestAge = -1;
    for (let at = start; at < start + BUCKET; at++) {
      const age = this.#items[at] === 0 ? TICK_MASK + 1 : this.#age(this.#items[at]!);
      if (age > oldestAge) {
        oldest = at;
        oldestAge = age;
      }
    }
    this.#items[oldest] = ((tagOf(mixed) << 16) | this.#tick) >>> 0;
  }

  /** Whether the key with this hash was evicted recently. If so, removes it from the ghost queue. */
  recall(hash: number): boolean {
    if (this.#items.length === 0) return false;
    const mixed = mix32(hash);
    const start = this.#bucket(mixed);
    const tag = tagOf(mixed);
    for (let at = start; at < start + BUCKET; at++) {
      const item = this.#items[at]!;
      if (item === 0 || item >>> 16 !== tag || this.#age(item) > TICKS_PER_WINDOW) continue;
      this.#items[at] = 0;
      return true;
    }
    return false;
  }

  #bucket(mixed: number): number {
    return (mixed & (this.#items.length / BUCKET - 1)) * BUCKET;
  }

  #age(item: number): number {
    return (this.#tick - (item & TICK_MASK)) & TICK_MASK;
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
