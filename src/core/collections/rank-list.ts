// A sequence of 32-bit IDs, addressed by position (rank): an unrolled list. An insertion or a removal moves
// the IDs of one block only. A cursor stays at the block that was used last, so a walk takes constant time
// per ID, and a binary search passes each block about twice.

/** A full block is split. The largest collection then has about as many blocks as a block has IDs. */
const BLOCK_IDS_MAX = 2_048;

export class RankList {
  readonly #blocks: Uint32Array[] = [];
  /** The number of IDs in each block. Only a list's single block may be empty. */
  readonly #counts: number[] = [];
  #size: number;
  /** The cursor: a block, and the rank of its first ID. */
  #block = 0;
  #firstRank = 0;

  /** Takes ownership of `ids`. */
  constructor(ids: Uint32Array) {
    this.#size = ids.length;
    for (let from = 0; from === 0 || from < ids.length; from += BLOCK_IDS_MAX) {
      const block = ids.length <= BLOCK_IDS_MAX ? ids : ids.subarray(from, from + BLOCK_IDS_MAX);
      this.#blocks.push(block);
      this.#counts.push(block.length);
    }
  }

  get size(): number {
    return this.#size;
  }

  at(rank: number): number {
    const offset = this.#seek(rank);
    return this.#blocks[this.#block]![offset]!;
  }

  /** Binary search for the first rank at which `isBefore` is false. It must stay false from there on. */
  firstRank(isBefore: (rank: number) => boolean): number {
    let low = 0;
    let high = this.#size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (isBefore(middle)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  insert(rank: number, id: number): void {
    this.#seek(rank);
    this.#makeRoom();
    const offset = this.#seek(rank);
    const ids = this.#blocks[this.#block]!;
    ids.copyWithin(offset + 1, offset, this.#counts[this.#block]!++);
    ids[offset] = id;
    this.#size++;
  }

  remove(rank: number): void {
    const offset = this.#seek(rank);
    const block = this.#block;
    this.#blocks[block]!.copyWithin(offset, offset + 1, this.#counts[block]!--);
    this.#size--;
    if (this.#counts[block] !== 0 || this.#size === 0) return;
    this.#blocks.splice(block, 1);
    this.#counts.splice(block, 1);
    this.#block = 0;
    this.#firstRank = 0;
  }

  /** Moves the cursor to the rank's block, and returns the rank's offset in it. */
  #seek(rank: number): number {
    const counts = this.#counts;
    let block = this.#block;
    let offset = rank - this.#firstRank;
    while (offset < 0) offset += counts[--block]!;
    while (offset >= counts[block]! && block < counts.length - 1) offset -= counts[block++]!;
    this.#block = block;
    this.#firstRank = rank - offset;
    return offset;
  }

  /** Grows or splits the cursor's block if it is full. */
  #makeRoom(): void {
    const block = this.#block;
    const ids = this.#blocks[block]!;
    if (this.#counts[block]! < ids.length) return;
    if (ids.length < BLOCK_IDS_MAX) {
      this.#blocks[block] = grown(ids);
      return;
    }
    const half = ids.length >> 1;
    this.#blocks.splice(block + 1, 0, grown(ids.subarray(half)));
    this.#counts.splice(block, 1, half, ids.length - half);
  }
}

/** A copy of the array with room for a quarter more. */
export function grown(array: Uint32Array): Uint32Array {
  const larger = new Uint32Array(array.length + (array.length >>> 2) + 8);
  larger.set(array);
  return larger;
}
