// A key scan over all hash slots, one request at a time, that returns each key once. It does no I/O: the
// caller sends the requests and handles timeouts.

import { allSlots } from "../../base/ids.ts";
import type { ScanReply } from "../messages/replies.ts";
import { hashCursor } from "./hash-cursor.ts";
import type { ScanBatch, ScanPlanner } from "./scan-planner.ts";

/** The most keys remembered to drop duplicates between replicas. Beyond it, a scan may repeat a key. */
const SEEN_MAX = 1_000_000;

/** A request of a key scan. In the first slot, it lists only the keys beyond the cursor `after`. */
export interface ScanStep extends ScanBatch {
  readonly after: string;
}

/** The state of one key scan: the requests still to send, and the keys already returned. */
export class ScanCursor {
  readonly #planner: ScanPlanner;
  /** The groups of slots that are not begun. */
  readonly #later: ScanBatch[];
  /** The remaining requests for the current group. */
  #batches: ScanBatch[] = [];
  /** Keys of the current group that another replica may list again. */
  readonly #seen = new Set<string>();
  #after = "";

  constructor(planner: ScanPlanner) {
    this.#planner = planner;
    this.#later = planner.divide(allSlots());
    this.#beginGroup();
  }

  /** The next scan request; `undefined` when the scan is complete. */
  get question(): ScanStep | undefined {
    const batch = this.#batches[0];
    return batch === undefined ? undefined : { ...batch, after: this.#after || hashCursor(0) };
  }

  /** Advances the cursor past a reply, and returns those of its keys that were not returned before. */
  answered({ keys, slotsDone, after }: Omit<ScanReply, "kind" | "id">): string[] {
    const batch = this.#batches.shift();
    if (batch === undefined) return [];
    const unseen = keys.filter((key) => !this.#seen.has(key));
    // No other replica scans the slots that the first replica has finished, so their keys cannot repeat.
    if (batch.isAlone && slotsDone > 0) this.#seen.clear();
    for (const key of unseen) if (this.#seen.size < SEEN_MAX) this.#seen.add(key);
    this.#after = after;
    if (slotsDone < batch.slots.length)
      this.#batches.unshift({ ...batch, slots: batch.slots.slice(slotsDone) });
    if (this.#batches.length === 0) this.#beginGroup();
    return unseen;
  }

  /** After a failed request, assigns its slots to other replicas. A partly scanned slot starts again. */
  failed(): void {
    const batch = this.#batches.shift();
    if (batch === undefined) return;
    this.#after = "";
    this.#batches.unshift(...this.#planner.failed(batch));
    // A ring that has shrunk may need no further replica.
    if (this.#batches.length === 0) this.#beginGroup();
  }

  #beginGroup(): void {
    const group = this.#later.shift();
    this.#seen.clear();
    if (group !== undefined) this.#batches = this.#planner.route(group);
  }
}
