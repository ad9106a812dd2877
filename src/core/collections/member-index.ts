// A chained hash table from a member's hash to its record ID, in two typed arrays. A hash's high bits choose
// its bucket, so the buckets are in hash order at every table size. A scan can therefore use a hash as its
// cursor, and continue on any replica whatever has changed since.

/** Links hold an ID plus 1, so that zeroed memory means "none". */
const END = 0;

export class MemberIndex {
  /** IDs must be below this. */
  readonly capacity: number;
  readonly #heads: Uint32Array;
  readonly #next: Uint32Array;
  readonly #shift: number;

  constructor(capacity: number) {
    this.capacity = capacity;
    this.#shift = Math.clz32(capacity | 2) + 1;
    this.#heads = new Uint32Array(2 ** (32 - this.#shift));
    this.#next = new Uint32Array(capacity);
  }

  add(id: number, hash: number): void {
    const bucket = hash >>> this.#shift;
    this.#next[id] = this.#heads[bucket]!;
    this.#heads[bucket] = id + 1;
  }

  /** Removes an ID that was added with this hash. */
  remove(id: number, hash: number): void {
    let links = this.#heads;
    let at = hash >>> this.#shift;
    while (links[at] !== id + 1 && links[at] !== END) {
      at = links[at]! - 1;
      links = this.#next;
    }
    links[at] = this.#next[id]!;
  }

  /** The first ID in the hash's bucket; -1 if there is none. */
  first(hash: number): number {
    return this.#heads[hash >>> this.#shift]! - 1;
  }

  /** The next ID in the same bucket; -1 if there is none. */
  next(id: number): number {
    return this.#next[id]! - 1;
  }

  /** The lowest hash of the following bucket; 0 after the last bucket. */
  nextBucket(hash: number): number {
    return (((hash >>> this.#shift) + 1) << this.#shift) >>> 0;
  }
}
