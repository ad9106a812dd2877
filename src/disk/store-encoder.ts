// Encodes a store into snapshot frames, slot by slot, while the node keeps running. A hash slot that fits in
// one frame is a point-in-time copy. A larger slot spans several frames (pieces), and may change between
// them. That is safe, because each key is written with a version that it really had. A key that is evicted
// meanwhile may be missing, but the slot's last frame records the highest evicted version. After a load, the
// store therefore rejects older writes of that key.

import { slotOfKey } from "../base/hashing/hash.ts";
import { SLOT_COUNT, type Slot } from "../base/ids.ts";
import { sourceOfBytes } from "../core/collections/value-source.ts";
import type { Entry } from "../core/messages/values.ts";
import { isPrepared } from "../core/store/entry.ts";
import type { InvalidationRules } from "../core/store/invalidation-table.ts";
import { LARGE_COPY_BYTES } from "../core/store/patch-history.ts";
import { SlotWalk, STEP_ENTRIES_MAX } from "../core/store/slot-walk.ts";
import type { EntryHead, EntrySink, Store } from "../core/store/store.ts";
import type { FrameBuffer } from "./snapshot-format.ts";

/** A large slot is split into snapshot frames of about this size. Encoding one takes under a millisecond. */
const PIECE_BYTES = 128 * 1024;
/** How many steps one snapshot waits, in all, for the transactions of large values to end. */
const WAITS_MAX = 200;
/** Maximum invalidation rules per frame. */
const RULES_MAX = 1_000;

/** Encodes a store incrementally. Each call of `step` encodes one hash slot, or a part of a large one. */
export class StoreEncoder {
  readonly #store: Store;
  readonly #frames: FrameBuffer;
  readonly #steps = this.#encode();
  #slot = 0;
  #waits = 0;
  /** Unless it is `ready`, a frame is unfinished. Steps do nothing while `waiting` for a transaction. */
  state: "ready" | "open" | "waiting" = "ready";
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

  /** Encodes the next hash slot, or the next part of a large slot or value. */
  step(): void {
    this.#steps.next();
  }

  *#encode(): Generator<void, void> {
    const store = this.#store;
    const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot);
    const largest = store.hadLargeValues === true ? store.largestHeads(new Set(slots)) : [];
    const withLarge = new Set(largest.filter(isLarge).map(({ key }) => slotOfKey(key)));
    for (const slot of slots) {
      const { count } = store.digest(slot);
      if ((count > 0 || store.floor(slot) > 0) && !store.isFormer(slot)) {
        this.#frames.beginSlot();
        if (count > STEP_ENTRIES_MAX || withLarge.has(slot)) yield* this.#walkSlot(slot);
        else yield* this.#packSlot(slot);
      }
      this.#slot++;
      yield;
    }
  }

  *#packSlot(slot: Slot): Generator<void, void> {
    const store = this.#store;
    const count = store.pack(slot, this.#taker);
    const usedHashes = store.usedHashes(slot);
    // `heads` lists all keys in encoding order; the first `count` fitted.
    if (count < store.digest(slot).count) yield* this.#writeEach(slot, [...store.heads(slot)].slice(count));
    this.#endFrame(slot, { isLast: true, usedHashes });
  }

  /** For a slot with too many keys to list at once, or with a large value. */
  *#walkSlot(slot: Slot): Generator<void, void> {
    for (const walk = new SlotWalk(this.#store, slot); ; this.#frames.beginSlot()) {
      const { position } = walk;
      const heads = [...walk.next()];
      const usedHashes = this.#store.usedHashes(slot, position, walk.position);
      yield* this.#writeEach(slot, heads);
      this.#endFrame(slot, { isLast: walk.isDone, usedHashes });
      if (walk.isDone) return;
      yield;
    }
  }

  /** Writes the keys' current entries, in as many frames as they need. */
  *#writeEach(slot: Slot, heads: readonly EntryHead[]): Generator<void, void> {
    for (const head of heads) {
      if (this.#taker.isFull) {
        this.#endFrame(slot, { isLast: false });
        yield;
        this.#frames.beginSlot();
      }
      if (isLarge(head)) yield* this.#writeLarge(slot, head.key);
      else this.#write(this.#store.peek(slot, head.key));
    }
  }

  *#writeLarge(slot: Slot, key: string): Generator<void, void> {
    const store = this.#store;
    this.state = "waiting";
    // A write intent has the value twice, and cannot be encoded in steps.
    for (; this.#waits < WAITS_MAX && isPrepared(store.head(slot, key) ?? { expiresAt: 0 }); this.#waits++)
      yield;
    this.state = "ready";
    const streamed = store.stream(slot, key);
    const entry = streamed === undefined ? store.peek(slot, key) : undefined;
    const large = streamed ?? (entry?.value && { ...entry, value: sourceOfBytes(entry.value) });
    if (large === undefined) {
      this.#write(entry);
      return;
    }
    this.state = "open";
    yield* this.#frames.endSlotWith(slot, large, PIECE_BYTES);
    this.state = "ready";
    this.entryCount++;
    this.frameCount++;
    yield;
    this.#frames.beginSlot();
  }

  /** The use counts follow the last of their keys. */
  #endFrame(
    slot: Slot,
    { isLast, usedHashes = [] }: { isLast: boolean; usedHashes?: readonly number[] },
  ): void {
    const store = this.#store;
    this.#frames.endSlot({ slot, isLast, floor: store.floor(slot), cleared: store.clearedVersion(slot) });
    this.frameCount++;
    if (usedHashes.length > 0) this.#frames.uses(slot, usedHashes);
  }

  #write(entry: Entry | undefined): void {
    if (entry === undefined) return;
    this.#frames.entry(entry);
    this.entryCount++;
  }
}

function isLarge({ size = 0 }: EntryHead): boolean {
  return size >= LARGE_COPY_BYTES;
}
