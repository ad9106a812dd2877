// One client's direct writes that it has not confirmed, in the order in which they came, which is that of
// their numbers. In columns: objects that live as long as these do, the engine comes to make among the old
// ones, where they keep alive all that they refer to.

import type { Entry } from "../messages/values.ts";

/** See the top of the file. The first is to be asked for only while there are any. */
export class Unconfirmed {
  /** How many writes the client has named as lacking somewhere, as far as this node has heard. */
  namedCount = 0;
  readonly #keys: string[] = [];
  readonly #seqs: number[] = [];
  readonly #timesMs: number[] = [];
  /** Those before it are gone. */
  #head = 0;

  get size(): number {
    return this.#keys.length - this.#head;
  }

  get firstSeq(): number {
    return this.#seqs[this.#head]!;
  }

  /** When the first one came. */
  get firstMs(): number {
    return this.#timesMs[this.#head]!;
  }

  /** The keys of the writes with these numbers. */
  keysOf(seqs: ReadonlySet<number>): readonly string[] {
    return this.#keys.filter((_, index) => index >= this.#head && seqs.has(this.#seqs[index]!));
  }

  add({ key, opSeq }: Entry, nowMs: number): void {
    this.#keys.push(key);
    this.#seqs.push(opSeq);
    this.#timesMs.push(nowMs);
  }

  /** Returns its key. */
  takeFirst(): string {
    const key = this.#keys[this.#head++]!;
    // Moving what is left costs less than what has been taken since the last time.
    if (2 * this.#head > this.#keys.length) {
      for (const column of [this.#keys, this.#seqs, this.#timesMs]) column.splice(0, this.#head);
      this.#head = 0;
    }
    return key;
  }
}
