// A lightweight set for the few replicas of one key, usually three. Every write needs five such sets, and
// allocating five native `Set`s would cost more than the rest of the write.

import type { MemberId } from "../../base/ids.ts";

/** A small set of member IDs, with part of the `Set` API. Its order is arbitrary but deterministic. */
export class MemberSet {
  #first: MemberId | undefined;
  #second: MemberId | undefined;
  #third: MemberId | undefined;
  /** Holds any members beyond the first three, which are stored in the fields above. */
  #others: Set<MemberId> | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(member: MemberId): boolean {
    if (this.#size === 0) return false;
    return (
      this.#first === member ||
      this.#second === member ||
      this.#third === member ||
      this.#others?.has(member) === true
    );
  }

  add(member: MemberId): void {
    if (this.has(member)) return;
    this.#size++;
    if (this.#first === undefined) {
      this.#first = member;
    } else if (this.#second === undefined) {
      this.#second = member;
    } else if (this.#third === undefined) {
      this.#third = member;
    } else {
      this.#others ??= new Set();
      this.#others.add(member);
    }
  }

  delete(member: MemberId): boolean {
    if (this.#size === 0) return false;
    if (this.#first === member) this.#first = undefined;
    else if (this.#second === member) this.#second = undefined;
    else if (this.#third === member) this.#third = undefined;
    else if (this.#others?.delete(member) !== true) return false;
    this.#size--;
    return true;
  }

  clear(): void {
    if (this.#size === 0) return;
    this.#first = undefined;
    this.#second = undefined;
    this.#third = undefined;
    this.#others = undefined;
    this.#size = 0;
  }

  values(): MemberId[] {
    const values: MemberId[] = [];
    if (this.#first !== undefined) values.push(this.#first);
    if (this.#second !== undefined) values.push(this.#second);
    if (this.#third !== undefined) values.push(this.#third);
    if (this.#others !== undefined) values.push(...this.#others);
    return values;
  }
}
