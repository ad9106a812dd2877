// Loads the slots of a snapshot into a store. A large slot spans several frames, called pieces.

import { SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { Entry } from "../core/messages/values.ts";
import { isExpired, isPrepared } from "../core/store/entry.ts";
import type { PackedEntry } from "../core/store/packed-entry.ts";
import type { MergeOptions, Store } from "../core/store/store.ts";
import { asLoaded } from "../core/transactions/commit-participant.ts";
import type { MemoryShortage } from "./memory-shortage.ts";
import { DamagedSnapshot, type SlotPiece, type SlotUses } from "./snapshot-format.ts";

/** The most memory that a stored entry takes beside its key and value. */
const ENTRY_EXTRA_BYTES = 64;

const RESTORED: MergeOptions = Object.freeze({ cold: true, belowFloor: true, isRestored: true });

/** Marks a frame of the snapshot file that is damaged, so that its slot is dropped. */
export interface DamagedPiece {
  readonly slot: Slot;
  readonly isDamaged: true;
}

/** The wall times at which the snapshot was written and at which it is loaded. */
export type LoadTimes = Record<"writtenMs" | "loadedMs", number>;

/** Loads slot frames into a store, and drops the whole slot if any of its frames is damaged. */
export class SlotLoader {
  readonly #store: Store;
  readonly #times: LoadTimes;
  readonly #damaged = new Set<Slot>();
  /** The hash slot that is partly loaded (it spans several frames), and its entry count so far. */
  #open: { readonly slot: Slot; readonly entries: number } | undefined;
  #last = -1;
  #refusedBytes = 0;
  entries = 0;
  /** The loaded keys that hold a value of a transaction that was prepared but not yet committed. */
  readonly preparedKeys: string[] = [];

  constructor(store: Store, times: LoadTimes) {
    this.#store = store;
    this.#times = times;
  }

  /** Set if the store had no room for an entry that may not be evicted. */
  get shortage(): MemoryShortage | undefined {
    if (this.#refusedBytes === 0) return undefined;
    const { bytesMax, pinnedBytes = 0 } = this.#store.stats();
    const { transactionBytes } = this.#store.unevictableUsage();
    return { memoryBytes: bytesMax, unevictableBytes: pinnedBytes + transactionBytes + this.#refusedBytes };
  }

  take(piece: SlotPiece | SlotUses | DamagedPiece): void {
    const { slot } = piece;
    if ("usedHashes" in piece) {
      for (const hash of piece.usedHashes) this.#store.countUse(slot, hash);
      return;
    }
    this.#last = slot;
    if (this.#damaged.has(slot)) return;
    const count = "isDamaged" in piece ? undefined : this.#merge(piece);
    if ("isDamaged" in piece || count === undefined) {
      this.#drop(slot);
      return;
    }
    const entries = count + (this.#open?.entries ?? 0);
    this.#open = piece.isLast ? undefined : { slot, entries };
    if (!piece.isLast) return;
    this.entries += entries;

    if (piece.cleared > 0) this.#store.clear(slot, piece.cleared);
    this.#store.raiseFloor(slot, piece.floor);
  }

  /** Adds one frame's entries to the store. Returns their count; `undefined` if an entry is invalid. */
  #merge({ slot, count, entries }: SlotPiece): number | undefined {
    const store = this.#store;
    const { writtenMs, loadedMs } = this.#times;
    store.expect(slot, count);
    try {
      for (const entry of entries) {
        if (store.mergePacked(slot, entry, writtenMs)) continue;
        const whole = asLoaded(unpack(entry), this.#times);
        const { status } = store.merge(slot, whole, writtenMs, RESTORED);
        if (status === "full" && store.isUnevictable(whole) && !isExpired(whole, loadedMs))
          this.#refusedBytes += entry.keyBytes + (entry.valueBytes ?? 0) + ENTRY_EXTRA_BYTES;
        if (isPrepared(whole)) this.preparedKeys.push(whole.key);
      }
    } catch (error) {
      if (error instanceof DamagedSnapshot) return undefined;
      throw error;
    }
    return count;
  }

  /** Ends the load. Returns the number of damaged slots, including those that could not be read. */
  finish(isWhole: boolean): number {
    if (this.#open !== undefined) this.#drop(this.#open.slot);
    return this.#damaged.size + (isWhole ? 0 : SLOT_COUNT - 1 - this.#last);
  }

  #drop(slot: Slot): void {
    this.#open = undefined;
    this.#damaged.add(slot);
    this.#store.drop(slot);
  }
}

/** Converts an encoded entry to an `Entry`. The value is not copied: it points into the read buffer. */
export function unpack(entry: PackedEntry): Entry {
  const { version, origin, expiresAt, format, opClient, opSeq, opAttempt } = entry;
  const { view, keyAt, keyBytes, valueAt, valueBytes } = entry;
  const bytes = Buffer.from(view.buffer, view.byteOffset, view.byteLength);
  const key = bytes.toString("utf8", keyAt, keyAt + keyBytes);
  const value = valueBytes === undefined ? undefined : bytes.subarray(valueAt, valueAt + valueBytes);
  return { key, version, origin, expiresAt, format, value, opClient, opSeq, opAttempt };
}
