// Finds a slot so large that it unbalances the cluster. That happens when many keys have the same text in
// braces, as JSON and GraphQL keys do, because that text is a Redis hash tag.

import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { LargeSlot } from "../../core/status.ts";
import type { Store } from "../../core/store/store.ts";
import type { NodeLogger } from "./logger.ts";
import { maskKey } from "./mask-key.ts";

/** A slot is large from this many entries and this share of the node's. Fewer entries cost too little. */
const ENTRIES_MIN = 500;
const SHARE_MIN = 0.1;
/** Slots read per call of `sample`. A pass takes 8 calls, or 1 to 2 s, and none delays a request. */
const SLOTS_PER_SAMPLE = 2_048;
/** The most entries read to find a key with a hash tag, and the most characters reported of it. */
const KEYS_READ_MAX = 64;
const PREFIX_LENGTH_MAX = 80;
const WARNING_SPACING_MS = 3_600_000;

export interface LargeSlotPorts {
  readonly store: Pick<Store, "count" | "heads" | "stats">;
  readonly view: Pick<ClusterView, "ring" | "self" | "isSettled">;
  readonly logger: NodeLogger;
}

/** Scans the slots' entry counts in the background, and logs a warning for a large slot. */
export class LargeSlotMonitor {
  readonly #ports: LargeSlotPorts;
  #next = 0;
  #largest = 0 as Slot;
  #warnedMs = Number.NEGATIVE_INFINITY;
  /** The result of the last pass. */
  largeSlot: LargeSlot | undefined;

  constructor(ports: LargeSlotPorts) {
    this.#ports = ports;
  }

  /** Scans the next slots. Call it several times a second, with monotonic time. */
  sample(nowMs: number): void {
    const { store, view, logger } = this.#ports;
    const { ring } = view;
    // If every member holds every key, no slot can unbalance them.
    if (ring === undefined || ring.members.length === ring.copies || store.stats().entries < ENTRIES_MIN) {
      this.largeSlot = undefined;
      return;
    }
    const end = Math.min(SLOT_COUNT, this.#next + SLOTS_PER_SAMPLE);
    for (let slot = this.#next as Slot; slot < end; slot++)
      if (store.count(slot) > store.count(this.#largest)) this.#largest = slot;
    this.#next = end % SLOT_COUNT;
    // A node that is still copying has too few slots to compare.
    if (this.#next !== 0 || !view.isSettled || !ring.has(view.self)) return;
    this.largeSlot = this.#describe(this.#largest);
    if (this.largeSlot === undefined || nowMs - this.#warnedMs < WARNING_SPACING_MS) return;
    this.#warnedMs = nowMs;
    logger.warn(
      { ...this.largeSlot, keyPrefix: maskKey(describeKey(this.largeSlot.keyPrefix)) },
      'one slot unbalances the cluster, because its keys have the same {hash tag}: put {} before it, as in cache.view("products{}:")',
    );
  }

  #describe(slot: Slot): LargeSlot | undefined {
    const { store } = this.#ports;
    const entries = store.count(slot);
    if (entries < Math.max(ENTRIES_MIN, SHARE_MIN * store.stats().entries)) return undefined;
    let left = KEYS_READ_MAX;
    for (const { key } of store.heads(slot)) {
      const [prefix] = /^[^{]*\{[^}]+\}/.exec(key) ?? [];
      if (prefix !== undefined) return { slot, entries, keyPrefix: prefix.slice(0, PREFIX_LENGTH_MAX) };
      if (--left === 0) break;
    }
    return { slot, entries, keyPrefix: "" };
  }
}
