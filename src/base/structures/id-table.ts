// Maps sequential IDs to items, using a circular array instead of hashing. It suits items that are removed
// roughly in insertion order. An ID is skipped if an older item still occupies its array index. One item may
// have several IDs.

const SIZE_MIN = 64;

/** Allocates IDs and maps them to items. IDs count up from 1, and wrap to 0 after 2^32 - 1. */
export class IdTable<T> {
  #items: (T | undefined)[] = new Array<T | undefined>(SIZE_MIN).fill(undefined);
  /** The id of the item at each index; meaningless where the item was deleted. */
  #ids = new Uint32Array(SIZE_MIN);
  #mask = SIZE_MIN - 1;
  #size = 0;
  #last = 0;

  get size(): number {
    return this.#size;
  }

  /** Returns an unused ID in amortised constant time. Call `add` with it before asking for another ID. */
  nextId(): number {
    // Keep the array at most half full, so that the search for a free index is short.
    if (2 * this.#size > this.#mask) this.#grow();
    do this.#last = (this.#last + 1) >>> 0;
    while (this.#items[this.#last & this.#mask] !== undefined);
    return this.#last;
  }

  /** Adds an item under the id that {@link nextId} returned last. */
  add(id: number, item: T): void {
    const place = id & this.#mask;
    this.#items[place] = item;
    this.#ids[place] = id;
    this.#size++;
  }

  get(id: number): T | undefined {
    const place = id & this.#mask;
    return this.#ids[place] === id ? this.#items[place] : undefined;
  }

  /** Replaces the item with this id. Does nothing if there is none. */
  replace(id: number, item: T): void {
    if (this.get(id) !== undefined) this.#items[id & this.#mask] = item;
  }

  /** Removes the item with this ID. Returns whether it existed. */
  delete(id: number): boolean {
    if (this.get(id) === undefined) return false;
    this.#items[id & this.#mask] = undefined;
    this.#size--;
    return true;
  }

  /** The ids in use, ascending, which is allocation order until they wrap. */
  ids(): number[] {
    const ids = [];
    for (const [place, item] of this.#items.entries()) if (item !== undefined) ids.push(this.#ids[place]!);
    return ids.sort((a, b) => a - b);
  }

  /** All items, in the order of {@link ids}. */
  values(): T[] {
    return this.ids().map((id) => this.get(id)!);
  }

  clear(): void {
    this.#items.fill(undefined);
    this.#size = 0;
  }

  /** Doubles the array and reinserts all items. None collide: IDs that differ mod n also differ mod 2n. */
  #grow(): void {
    const items = this.#items;
    const ids = this.#ids;
    this.#mask = 2 * this.#mask + 1;
    this.#items = new Array<T | undefined>(this.#mask + 1).fill(undefined);
    this.#ids = new Uint32Array(this.#mask + 1);
    this.#size = 0;
    for (const [place, item] of items.entries()) if (item !== undefined) this.add(ids[place]!, item);
  }
}
