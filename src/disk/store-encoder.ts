// Encodes a store into snapshot frames, slot by slot, while the node keeps running. A slot that fits in one
// frame (a piece) is a point-in-time copy. A larger slot may change between pieces, which is safe: each key
// is written with a version that it really had, and the last piece records up to which version entries were
// removed meanwhile.

import { SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { Entry } from "../core/messages/values.ts";
import type { EntrySink, Store } from "../core/store/store.ts";
import type { FrameBuffer } from "./snapshot-format.ts";

/** A large slot is split into snapshot frames of about this size. Encoding one takes under a millisecond. */
const PIECE_BYTES = 128 * 1024;

/** An incremental scan of the store: each step encodes one slot or one piece of a slot. */
export class StoreEncoder {
  readonly #store: Store;
  readonly #frames: FrameBuffer;
  #slot = 0;
  /** For a large slot that spans several frames: the keys still to write, in reverse order. */
  #rest: string[] | undefined;
  frameCount = 0;
  entryCount = 0;
  readonly #taker: EntrySink;

  constructor(store: Store, frames: FrameBuffer) {
    this.#store = store;
    this.#frames = frames;
    this.#taker = {
      get isFull() {
        return frames.frameBytes >= PIECE_BYTES;
      },
      packed: (entry) => {
        frames.packed(entry);
        this.entryCount++;
      },
      entry: (entry) => this.#write(entry),
    };
  }

  get isDone(): boolean {
    return this.#slot === SLOT_COUNT;
  }

  /** The fraction of slots done, from 0 to 1. */
  get share(): number {
    return this.#slot / SLOT_COUNT;
  }

  /** Writes one slot, or a piece of one. */
  step(): void {
    const slot = this.#slot as Slot;
    const store = this.#store;
    const floor = store.floor(slot);
    const isEmpty = store.digest(slot).count === 0 && floor === 0;
    if (isEmpty && this.#rest === undefined) {
      this.#slot++;
      return;
    }
    this.#frames.beginSlot();
    const isLast = this.#rest === undefined ? this.#writeSlot(slot) : this.#writeRest(slot, this.#rest);
    const cleared = store.clearedVersion(slot);
    this.#frames.endSlot({ slot, isLast, floor: store.floor(slot), cleared });
    this.frameCount++;
    if (!isLast) return;
    this.#rest = undefined;
    this.#slot++;
  }

  /** Returns whether the whole slot fitted in one piece. */
  #writeSlot(slot: Slot): boolean {
    const store = this.#store;
    const count = store.pack?.(slot, this.#taker) ?? this.#writeEntries(slot);
    if (count === store.digest(slot).count) return true;
    // `heads` lists keys in the order they were encoded, so those after the first `count` are unwritten.
    this.#rest = Array.from(store.heads(slot), ({ key }) => key).slice(count);
    return false;
  }

  #writeEntries(slot: Slot): number {
    let count = 0;
    for (const entry of this.#store.entries(slot)) {
      if (this.#taker.isFull) break;
      this.#write(entry);
      count++;
    }
    return count;
  }

  #writeRest(slot: Slot, rest: string[]): boolean {
    while (rest.length > 0 && !this.#taker.isFull) {
      const entry = this.#store.peek(slot, rest.pop()!);
      if (entry !== undefined) this.#write(entry);
    }
    return rest.length === 0;
  }

  #write(entry: Entry): void {
    this.#frames.entry(entry);
    this.entryCount++;
  }
}
