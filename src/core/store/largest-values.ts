// Remembers where the largest values are, for key statistics: a sample of keys would miss the few values that
// hold most of the bytes. It is a set-associative table by key hash. When a set is full, its smallest value
// is forgotten until that is written again. Only chunked values are noted, so small ones cost nothing.

import type { Slot } from "../../base/ids.ts";

/** Reading this many entries takes about as long as the sample that they complete. A power of two. */
export const LARGEST_VALUES_MAX = 2_048;
const WAYS = 8;

export class LargestValues {
  readonly #slots = new Uint16Array(LARGEST_VALUES_MAX);
  readonly #hashes = new Int32Array(LARGEST_VALUES_MAX);
  /** 0 for a free place. */
  readonly #sizes = new Uint32Array(LARGEST_VALUES_MAX);

  add(slot: number, hash: number, size: number): void {
    const first = firstPlaceOf(hash);
    let smallest = first;
    for (let at = first + 1; at < first + WAYS; at++)
      if (this.#sizes[at]! < this.#sizes[smallest]!) smallest = at;
    if (size <= this.#sizes[smallest]!) return;
    this.#slots[smallest] = slot;
    this.#hashes[smallest] = hash;
    this.#sizes[smallest] = size;
  }

  remove(slot: number, hash: number): void {
    const first = firstPlaceOf(hash);
    for (let at = first; at < first + WAYS; at++)
      if (this.#hashes[at] === hash && this.#slots[at] === slot) this.#sizes[at] = 0;
  }

  dropSlot(slot: number): void {
    for (let at = this.#slots.indexOf(slot); at >= 0; at = this.#slots.indexOf(slot, at + 1))
      this.#sizes[at] = 0;
  }

  *[Symbol.iterator](): Generator<readonly [slot: Slot, hash: number], void> {
    for (let at = 0; at < LARGEST_VALUES_MAX; at++)
      if (this.#sizes[at] !== 0) yield [this.#slots[at] as Slot, this.#hashes[at]!];
  }
}

function firstPlaceOf(hash: number): number {
  return hash & (LARGEST_VALUES_MAX - WAYS);
}
