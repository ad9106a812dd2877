// The writes that one client sent directly to the replicas, and has not yet confirmed as stored on all of
// them. They are kept in parallel arrays rather than as objects. V8 would allocate such long-lived objects in
// the old generation, where they keep everything that they refer to alive until a major collection.

import type { Entry } from "../messages/values.ts";

/** A FIFO queue of unconfirmed writes. `firstSeq`, `firstMs` and `takeFirst` require that it is not empty. */
export class Unconfirmed {
  /** The total number of writes that the client has reported to this node as missed by some replica. */
  namedCount = 0;
  readonly #keys: string[] = [];
  readonly #seqs: number[] = [];
  readonly #timesMs: number[] = [];
  /** Index of the oldest unconfirmed write. The array elements before it are no longer used. */
  #head = 0;

  get size(): number {
    return this.#keys.length - this.#head;
  }

  get firstSeq(): number {
    return this.#seqs[this.#head]!;
  }

  get firstMs(): number {
    return this.#timesMs[this.#head]!;
  }

  /** The keys of the writes with these sequence numbers. */
  keysOf(seqs: ReadonlySet<number>): readonly string[] {
    return this.#keys.filter((_, index) => index >= this.#head && seqs.has(this.#seqs[index]!));
  }

  add({ key, opSeq }: Entry, nowMs: number): void {
    this.#keys.push(key);
    this.#seqs.push(opSeq);
    this.#timesMs.push(nowMs);
  }

  /** Removes the oldest write and returns its key. */
  takeFirst(): string {
    const key = this.#keys[this.#head++]!;
    // Compact the arrays once half of their elements are unused. That costs amortized constant time.
    if (2 * this.#head > this.#keys.length) {
      for (const column of [this.#keys, this.#seqs, this.#timesMs]) column.splice(0, this.#head);
      this.#head = 0;
    }
    return key;
  }
}
