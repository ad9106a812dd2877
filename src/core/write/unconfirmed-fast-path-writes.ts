// The writes that one client sent directly to the replicas, and has not yet confirmed as stored on all of
// them. They are kept in parallel arrays rather than as objects. V8 would allocate such long-lived objects in
// the old generation, where they keep everything that they refer to alive until a major collection.

import type { Entry } from "../messages/values.ts";

/** A FIFO queue of unconfirmed writes. The members named `first` require that it is not empty. */
export class UnconfirmedFastPathWrites {
  /** The total number of writes that the client has reported to this node as missed by some replica. */
  namedCount = 0;
  readonly #keys: string[] = [];
  readonly #seqs: number[] = [];
  readonly #versions: number[] = [];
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

  /** 0 if some replica has missed the write. */
  get firstVersion(): number {
    return this.#versions[this.#head]!;
  }

  /** Notes that some replica has missed the writes with these sequence numbers. Returns their keys. */
  missed(seqs: ReadonlySet<number>): readonly string[] {
    const keys: string[] = [];
    for (let index = this.#head; index < this.#keys.length; index++) {
      if (!seqs.has(this.#seqs[index]!)) continue;
      this.#versions[index] = 0;
      keys.push(this.#keys[index]!);
    }
    return keys;
  }

  add({ key, opSeq, version }: Entry, nowMs: number): void {
    this.#versions.push(version);
    this.#keys.push(key);
    this.#seqs.push(opSeq);
    this.#timesMs.push(nowMs);
  }

  /** Removes the oldest write and returns its key. */
  takeFirst(): string {
    const key = this.#keys[this.#head++]!;
    // Compact the arrays once half of their elements are unused. That costs amortized constant time.
    if (2 * this.#head > this.#keys.length) {
      for (const column of [this.#keys, this.#seqs, this.#versions, this.#timesMs])
        column.splice(0, this.#head);
      this.#head = 0;
    }
    return key;
  }
}
