// Resumable walks over a slot. Keys that share a hash tag can put millions of entries into one slot, so no
// step may list a whole slot. A walk goes in *hash order*: by unsigned key hash, then by key. The index can
// resume in that order at the cost of one of its tables, and the order is the same on every node.
//
// A walk visits each key that exists throughout exactly once, however the slot changes between its steps.

import type { Slot } from "../../base/ids.ts";
import type { EntryHead, Store, WalkPosition } from "./store.ts";

/** The entries of one step: about a millisecond of work. The rest waits for the next step. */
export const STEP_ENTRIES_MAX = 1_024;

const START: WalkPosition = Object.freeze({ hash: 0, key: "" });

/** The position of a key, which need not exist. "" stands for the start of the slot. */
export function positionOf(store: Pick<Store, "hashOf">, key: string): WalkPosition {
  return key === "" ? START : { hash: store.hashOf(key) >>> 0, key };
}

/** Lists a slot's entries in steps, between which the store may change. */
export class SlotWalk {
  readonly slot: Slot;
  readonly #store: Store;
  #after: WalkPosition | undefined;

  constructor(store: Store, slot: Slot, after: WalkPosition = START) {
    this.#store = store;
    this.slot = slot;
    this.#after = after;
  }

  get isDone(): boolean {
    return this.#after === undefined;
  }

  /** Where the next step resumes; `undefined` at the end. */
  get position(): WalkPosition | undefined {
    return this.#after;
  }

  /** The next entries, at most {@link STEP_ENTRIES_MAX}. */
  next(): EntryHead[] {
    const heads: EntryHead[] = [];
    if (this.#after === undefined) return heads;
    for (const head of this.#store.heads(this.slot, this.#after)) {
      if (heads.length === STEP_ENTRIES_MAX) {
        this.#after = positionOf(this.#store, heads.at(-1)!.key); // the step is full
        return heads;
      }
      heads.push(head);
    }
    this.#after = undefined;
    return heads;
  }
}

export type Walk = Pick<SlotWalk, "isDone" | "next">;

/** Like a {@link SlotWalk}, over only the entries with these key hashes. */
export function walkHashes(store: Store, slot: Slot, hashes: Iterable<number>): Walk {
  const iterator = hashes[Symbol.iterator]();
  let next = iterator.next();
  return {
    get isDone(): boolean {
      return next.done === true;
    },
    next(): EntryHead[] {
      const heads: EntryHead[] = [];
      for (let left = STEP_ENTRIES_MAX; left > 0 && next.done !== true; left--, next = iterator.next())
        for (const head of store.heads(slot, { onlyHash: next.value })) heads.push(head);
      return heads;
    },
  };
}
