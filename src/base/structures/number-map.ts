// A hash map with integer keys, for entries that are added and deleted at a high rate. It causes less garbage
// collection than the built-in Map. When a Map rehashes, its old table keeps pointing to the new table and to
// the old items. Once an old table reaches V8's old generation, minor collections cannot free any later table
// or its items. At 100,000 calls a second, those collections took a fifth of the run time.
//
// Open addressing with linear probing and backward-shift deletion (Knuth 6.4, algorithm R). Invariants:
// 1. An item lies at or after its key's home bucket, with no gap between.
// 2. The table is at most half full.

import { mix32 } from "../hashing/hash.ts";

const SIZE_MIN = 16;
/** A table larger than this shrinks to the minimum size when it becomes empty. */
const SIZE_KEPT_MAX = 4_096;

/** Maps non-negative safe integers to items. */
export class NumberMap<T> {
  #numbers = new Float64Array(SIZE_MIN);
  #items = emptyItems<T>(SIZE_MIN);
  #mask = SIZE_MIN - 1;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(number: number): T | undefined {
    return this.#items[this.#placeOf(number)];
  }

  has(number: number): boolean {
    return this.get(number) !== undefined;
  }

  set(number: number, item: T): void {
    let place = this.#placeOf(number);
    if (this.#items[place] === undefined) {
      if (2 * (this.#size + 1) > this.#mask) {
        this.#resize(2 * (this.#mask + 1));
        place = this.#placeOf(number);
      }
      this.#size++;
      this.#numbers[place] = number;
    }
    this.#items[place] = item;
  }

  /** Removes the item with this key. Returns whether it existed. */
  delete(number: number): boolean {
    return this.take(number) !== undefined;
  }

  /** Deletes and returns the item. */
  take(number: number): T | undefined {
    const mask = this.#mask;
    let gap = this.#placeOf(number);
    const item = this.#items[gap];
    if (item === undefined) return undefined;
    for (let place = (gap + 1) & mask; this.#items[place] !== undefined; place = (place + 1) & mask) {
      const home = homeOf(this.#numbers[place]!) & mask;
      // Skip an item whose home bucket lies after the gap: if it moved into the gap, lookups would miss it.
      if (((place - home) & mask) < ((place - gap) & mask)) continue;
      this.#numbers[gap] = this.#numbers[place]!;
      this.#items[gap] = this.#items[place];
      gap = place;
    }
    this.#items[gap] = undefined;
    this.#size--;
    if (this.#size === 0 && mask >= SIZE_KEPT_MAX) this.#resize(SIZE_MIN);
    return item;
  }

  /** All items in ascending key order, which is deterministic. */
  values(): T[] {
    const found: { readonly number: number; readonly item: T }[] = [];
    for (let place = 0; place <= this.#mask; place++) {
      const item = this.#items[place];
      if (item !== undefined) found.push({ number: this.#numbers[place]!, item });
    }
    return found.sort((a, b) => a.number - b.number).map(({ item }) => item);
  }

  clear(): void {
    this.#size = 0;
    this.#resize(SIZE_MIN);
  }

  /** The index that holds the key, or the free index where the key would be inserted. */
  #placeOf(number: number): number {
    const mask = this.#mask;
    let place = homeOf(number) & mask;
    while (this.#items[place] !== undefined && this.#numbers[place] !== number) place = (place + 1) & mask;
    return place;
  }

  #resize(size: number): void {
    const numbers = this.#numbers;
    const items = this.#items;
    this.#numbers = new Float64Array(size);
    this.#items = emptyItems<T>(size);
    this.#mask = size - 1;
    if (this.#size === 0) return;
    for (const [place, item] of items.entries()) {
      if (item === undefined) continue;
      const next = this.#placeOf(numbers[place]!);
      this.#numbers[next] = numbers[place]!;
      this.#items[next] = item;
    }
  }
}

function emptyItems<T>(size: number): (T | undefined)[] {
  return new Array<T | undefined>(size).fill(undefined);
}

function homeOf(number: number): number {
  return mix32((number >>> 0) ^ Math.imul(Math.floor(number / 0x1_0000_0000), 0x9e3779b1));
}
