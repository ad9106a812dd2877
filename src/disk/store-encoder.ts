// Encodes a store into snapshot frames, slot by slot, while the node keeps running. A hash slot that fits in
// one frame is a point-in-time copy. A larger slot spans several frames (pieces), and may change between
// them. That is safe, because each key is written with a version that it really had. A key that is evicted
// meanwhile may be missing, but the slot's last frame records the highest evicted version. After a load, the
// store therefore rejects older writes of that key.

import { SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { Entry } from "../core/messages/values.ts";
import type { InvalidationRules } from "../core/store/invalidation-table.ts";
import { SlotWalk, STEP_ENTRIES_MAX } from "../core/store/slot-walk.ts";
import type { EntrySink, Store } from "../core/store/store.ts";
import type { FrameBuffer } from "./snapshot-format.ts";

/** A large slot is split into snapshot frames of about this size. Encoding one takes under a millisecond. */
const PIECE_BYTES = 128 * 1024;
/** Maximum invalidation rules per frame. */
const RULES_MAX = 1_000;

/** Encodes a store incrementally. Each call of `step` encodes one hash slot, or a part of a large one. */
export class StoreEncoder {
  readonly #store: Store;
  readonly #frames: FrameBuffer;
  #slot = 0;
  /** For a large slot that spans several frames: the keys to write next, in reverse order. */
  #rest: string[] | undefined;
  /** Supplies further keys, if the slot has too many to list at once. */
  #walk: SlotWalk | undefined;
  /** The use counts of the keys being written, which follow the last of those keys. */
  #usedHashes: readonly number[] = [];
  frameCount = 0;
  entryCount = 0;
  readonly #taker: EntrySink;
  /** The rules when encoding began. They may be retired after an entry that they cover was encoded. */
  readonly #earlier: { readonly rules: readonly InvalidationRules[]; readonly seq: number };

  constructor(store: Store, frames: FrameBuffer) {
    this.#store = store;
    this.#frames = frames;
    this.#earlier = { rules: store.invalidations.since(0, RULES_MAX), seq: store.invalidations.seq };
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

  /** The invalidation rules to apply to the encoded entries, one item per frame. */
  rules(): readonly InvalidationRules[] {
    return [...this.#earlier.rules, ...this.#store.invalidations.since(this.#earlier.seq, RULES_MAX)];
  }

  /** Encodes one frame: the next hash slot, or the next part of a large one. */
  step(): void {
    const slot = this.#slot as Slot;
    const store = this.#store;
    const floor = store.floor(slot);
    const isEmpty = store.digest(slot).count === 0 && floor === 0;
    if ((isEmpty || store.isFormer(slot)) && this.#rest === undefined) {
      this.#slot++;
      return;
    }
    this.#frames.beginSlot();
    const isLast = this.#rest === undefined ? this.#writeSlot(slot) : this.#writeRest(slot, this.#rest);
    const cleared = store.clearedVersion(slot);
    this.#frames.endSlot({ slot, isLast, floor: store.floor(slot), cleared });
    this.frameCount++;
    if (this.#usedHashes.length > 0 && (this.#rest?.length ?? 0) === 0)
      this.#frames.uses(slot, this.#usedHashes);
    if (!isLast) return;
    this.#rest = undefined;
    this.#slot++;
  }

  /** Encodes as many of the hash slot's entries as fit in one frame. Returns whether all of them fitted. */
  #writeSlot(slot: Slot): boolean {
    const store = this.#store;
    if (store.digest(slot).count > STEP_ENTRIES_MAX) {
      this.#walk = new SlotWalk(store, slot);
      this.#rest = [];
      return this.#writeRest(slot, this.#rest);
    }
    const count = store.pack(slot, this.#taker);
    this.#usedHashes = store.usedHashes(slot);
    if (count === store.digest(slot).count) return true;
    // Remember the keys that did not fit. `heads` lists all keys in encoding order; the first `count` fitted.
    this.#rest = Array.from(store.heads(slot), ({ key }) => key).slice(count);
    return false;
  }

  #writeRest(slot: Slot, rest: string[]): boolean {
    if (rest.length === 0 && this.#walk !== undefined) {
      const { position } = this.#walk;
      for (const { key } of this.#walk.next()) rest.push(key);
      this.#usedHashes = this.#store.usedHashes(slot, position, this.#walk.position);
    }
    while (rest.length > 0 && !this.#taker.isFull) {
      const entry = this.#store.peek(slot, rest.pop()!);
      if (entry !== undefined) this.#write(entry);
    }
    return rest.length === 0 && (this.#walk?.isDone ?? true);
  }

  #write(entry: Entry): void {
    this.#frames.entry(entry);
    this.entryCount++;
  }
}
