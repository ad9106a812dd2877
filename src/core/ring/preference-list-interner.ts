// Interns preference lists: slots with the same row of member indexes share one array of ids. So looking up a
// preference list allocates nothing, and a small cluster keeps a few dozen lists instead of 16,384. The
// arrays are not frozen: every write iterates over its list several times, which is up to eight times slower
// when frozen.
//
// Equal rows are found with a hash table of lists, open addressing, at most half full. (A Map keyed by text
// is shorter, and took half the time of building a whole ring.)

import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";

const BUCKET_MASK = 2 * SLOT_COUNT - 1;
const EMPTY = -1;
/** The multiplier of the hash: an odd number near the table size divided by the golden ratio. */
const SPREAD = 20_251;

/** A preference list, and the number of slots that have it. */
export interface ListCount {
  readonly list: readonly MemberId[];
  slots: number;
}

/** Numbers the distinct preference lists of one ring. */
export class PreferenceListInterner {
  /** The caller counts the slots. */
  readonly distinct: ListCount[] = [];
  readonly #ids: readonly MemberId[];
  readonly #buckets = new Int16Array(BUCKET_MASK + 1).fill(EMPTY);

  constructor(ids: readonly MemberId[]) {
    this.#ids = ids;
  }

  /**
   * Returns the index in {@link distinct} of the list with these member indexes, and adds it if it is new.
   */
  intern(row: readonly number[]): number {
    const ids = this.#ids;
    const copies = row.length;
    let bucket = 0;
    for (let place = 0; place < copies; place++) bucket = ((bucket + row[place]!) * SPREAD) & BUCKET_MASK;
    for (let index = this.#buckets[bucket]!; index !== EMPTY; index = this.#buckets[bucket]!) {
      const { list } = this.distinct[index]!;
      let place = 0;
      while (place < copies && list[place] === ids[row[place]!]) place++;
      if (place === copies) return index;
      bucket = (bucket + 1) & BUCKET_MASK;
    }
    // Unlike `push`, a slice reserves no spare room.
    const list = ids.slice(0, copies);
    for (let place = 0; place < copies; place++) list[place] = ids[row[place]!]!;
    this.#buckets[bucket] = this.distinct.length;
    return this.distinct.push({ list, slots: 0 }) - 1;
  }
}
