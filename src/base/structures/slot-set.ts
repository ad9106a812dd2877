// A set of hash slots, stored as a bitset of 2 KiB: one bit for each of the 16,384 slots.

import { SLOT_COUNT, type Slot } from "../ids.ts";

/** A bitset with one bit per slot. */
export class SlotSet {
  readonly #words = new Int32Array(SLOT_COUNT / 32);

  has(slot: Slot): boolean {
    return (this.#words[slot >> 5]! & (1 << (slot & 31))) !== 0;
  }

  add(slot: Slot): void {
    this.#words[slot >> 5]! |= 1 << (slot & 31);
  }

  addAll(): void {
    this.#words.fill(-1);
  }

  /** Adds all slots of the other set. */
  addEvery(other: SlotSet): void {
    for (let index = 0; index < this.#words.length; index++) this.#words[index]! |= other.#words[index]!;
  }
}
