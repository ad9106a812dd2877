// The members from which this node, while not in sync, has stored copies that left no deduplication record,
// such as those of a batch. The senders have the records. So a new replica can deny a retried write together
// with them, although another replica has died (`quorum/outcome-from-histories.ts`).
//
// The writes that a pre-copy is told of need no note: a quorum has acknowledged and recorded them.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { COPIED_VERSIONS_MS } from "./copied-versions.ts";

export class CopySenders {
  /** For each member and slot: when the last copy was stored. */
  readonly #storedMs = new Map<MemberId, Float64Array>();
  #latestMs = Number.NEGATIVE_INFINITY;
  #droppedUntilMs = Number.NEGATIVE_INFINITY;

  note(slot: Slot, sender: MemberId, nowMs: number): void {
    const times = this.#storedMs.get(sender) ?? new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY);
    this.#storedMs.set(sender, times);
    times[slot] = nowMs;
    this.#latestMs = nowMs;
  }

  /** The slot's senders from that time on; `undefined` if the notes no longer reach back so far. */
  since(slot: Slot, sinceMs: number): readonly MemberId[] | undefined {
    if (sinceMs <= this.#droppedUntilMs) return undefined;
    return [...this.#storedMs].filter(([, times]) => times[slot]! >= sinceMs).map(([sender]) => sender);
  }

  expire(nowMs: number): void {
    if (nowMs < this.#latestMs + COPIED_VERSIONS_MS) return;
    this.#droppedUntilMs = this.#latestMs;
    if (this.#storedMs.size > 0) this.#storedMs.clear();
  }
}
