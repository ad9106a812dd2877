// A transaction's changes to a large list (`partial-collection.ts`). The result is a range of the stored
// elements, with new ones at both ends.

import { Collection } from "./collection.ts";
import { NO_PAYLOAD } from "./collection-format.ts";
import { type FetchedMembers, readAhead } from "./fetched-members.ts";
import { type Step, stepsOfList } from "./revision.ts";
import { byRanks, ranksOf, type Selected, type Selection } from "./selection.ts";

export class ChangedList {
  readonly #stored: FetchedMembers;
  /** The stored elements that remain: from the rank `#from` up to, but not including, `#to`. */
  #from = 0;
  #to: number;
  /** The elements that were pushed at each end, the outermost last. */
  readonly #first: Uint8Array[] = [];
  readonly #last: Uint8Array[] = [];

  constructor(stored: FetchedMembers) {
    this.#stored = stored;
    this.#to = stored.size;
  }

  get size(): number {
    return this.changedCount + this.#to - this.#from;
  }

  get changedCount(): number {
    return this.#first.length + this.#last.length;
  }

  /** The changes as the steps of a revision. */
  get steps(): readonly Step[] {
    return stepsOfList([this.#from, this.#to], { first: this.#first, last: this.#last });
  }

  push(elements: readonly Uint8Array[], end: "pushFirst" | "pushLast"): void {
    for (const element of elements) (end === "pushFirst" ? this.#first : this.#last).push(element);
  }

  /** Removes the elements outside the selected ranks. */
  keep(selection: Selection): void {
    const { size } = this;
    const [from, to] = ranksOf(size, selection);
    this.#from += this.#drop(from, [this.#first, this.#last]);
    this.#to -= this.#drop(size - to, [this.#last, this.#first]);
  }

  select(selection: Selection): Selected {
    const { size } = this;
    const [from, to] = ranksOf(size, selection);
    const shift = this.#from - this.#first.length;
    const page = this.#page(Math.max(this.#from, from + shift), Math.min(this.#to, to + shift));
    const found = Collection.empty("list");
    for (let rank = from; rank < to && page !== undefined; rank++) {
      const stored = rank + shift;
      const pushed =
        stored < this.#from ? this.#first[this.#from - 1 - stored] : this.#last[stored - this.#to];
      found.insert(found.size, pushed ?? page.found.member(stored - page.from), NO_PAYLOAD);
    }
    return { found, size, position: to - from };
  }

  /** Removes `count` elements at one end, and returns how many of them must be stored ones. */
  #drop(count: number, [near, far]: readonly [Uint8Array[], Uint8Array[]]): number {
    const left = count - near.splice(Math.max(0, near.length - count)).length;
    const stored = Math.min(left, this.#to - this.#from);
    far.splice(0, left - stored);
    return stored;
  }

  /** Stored elements that include these ranks; `undefined` if they are lacking. Pages grow with each pop. */
  #page(from: number, to: number): { readonly from: number; readonly found: Collection } | undefined {
    if (from >= to) return { from, found: Collection.empty("list") };
    const { size, misses } = this.#stored;
    if (to - from === size) this.#stored.spend(Number.POSITIVE_INFINITY);
    const length = readAhead(Math.max(to - from, 1 + this.#from + size - this.#to));
    const [start, end] = [from - (from % length), Math.ceil(to / length) * length];
    const { found } = this.#stored.select(byRanks(start, end - 1));
    return this.#stored.misses === misses ? { from: start, found } : undefined;
  }
}
