// The one way to visit a slot's records: all of them in index order, or a part of them in hash order
// (`slot-walk.ts`). The store must not change while a cursor is in use.

import { hashAt } from "./record-layout.ts";
import type { RecordTable } from "./record-table.ts";
import type { SlotPart, WalkPosition } from "./store.ts";

/** How many records are prefetched into the CPU cache at a time. */
const LOOK_AHEAD = 32;

export class SlotCursor {
  readonly #table: RecordTable;
  readonly #batches: Iterator<readonly number[], void>;
  #refs: readonly number[] = [];
  #index = 0;

  constructor(table: RecordTable, slot: number, part?: SlotPart) {
    this.#table = table;
    this.#batches = part === undefined ? table.index.refsByTable(slot) : this.#sortedBatches(slot, part);
  }

  /** How many more records the current batch has. A batch never divides the keys of one hash. */
  get leftInBatch(): number {
    return this.#refs.length - this.#index;
  }

  /** The address of the next record; 0 at the end. */
  next(): number {
    while (this.#index === this.#refs.length) {
      const batch = this.#batches.next();
      if (batch.done === true) return 0;
      this.#refs = batch.value;
      this.#index = 0;
    }
    if (this.#index % LOOK_AHEAD === 0) this.#table.log.prefetch(this.#refs, this.#index, LOOK_AHEAD);
    return this.#refs[this.#index++]!; // the loop ended inside a batch
  }

  isAfter(ref: number, { hash, key }: WalkPosition): boolean {
    const own = hashAt(this.#table.log.wordsOf(ref), this.#table.log.wordOf(ref)) >>> 0;
    return own > hash || (own === hash && this.#table.keyOf(ref) > key);
  }

  *#sortedBatches(slot: number, part: SlotPart): Generator<readonly number[], void> {
    const { index } = this.#table;
    const byKey = (ref: number, other: number): number =>
      this.#table.keyOf(ref) < this.#table.keyOf(other) ? -1 : 1;
    if ("onlyHash" in part) {
      const refs: number[] = [];
      for (let ref = index.seek(slot, part.onlyHash | 0); ref !== 0; ref = index.next()) refs.push(ref);
      return yield refs.sort(byKey);
    }
    for (const refs of index.sortedRefsByTable(slot, part.hash, byKey)) {
      const first = part.key === "" ? 0 : refs.findIndex((ref) => this.isAfter(ref, part));
      if (first !== -1) yield first === 0 ? refs : refs.slice(first);
    }
  }
}
