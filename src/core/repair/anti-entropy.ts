// Anti-entropy: compares flagged slots with the other replicas by digest and copies the differences. A slot
// is flagged when this node may have missed writes, for example because a member that shared it vanished. The
// slot is compared with every reachable replica. The job waits for at least N - W (replicas minus write
// quorum) that hold a complete copy, because each missed write is on one of those.
//
// A replica that is still copying the slot cannot be compared yet, and may hold a write that reached no other
// replica. So slots compared without it are compared again once all members are in sync.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { sourcesNeeded } from "../cluster/cluster-view.ts";
import type { Ring } from "../ring/ring.ts";
import { slotsWith } from "../ring/slots-with.ts";
import type { Now } from "../state-machine.ts";
import type { CopyParts } from "./copy-job.ts";
import type { CopySourceCandidates } from "./copy-source-candidates.ts";
import { SlotCopyJob } from "./slot-copy-job.ts";

/** How long after a ring change a job waits for the new replicas, so that it need not compare twice. */
const SETTLING_MS = 500;

export class AntiEntropy {
  readonly #parts: CopyParts;
  readonly #holders: CopySourceCandidates;
  /** The copy job in progress, if any. */
  copy: SlotCopyJob | undefined;
  /** For each member: a 1 for the slots whose comparison skipped it because it was unreachable. */
  readonly #notCompared = new Map<MemberId, Uint8Array>();
  /** Slots that were compared during a ring change. They are compared again when it is complete. */
  readonly #early = new Set<Slot>();

  constructor(parts: CopyParts, holders: CopySourceCandidates) {
    this.#parts = parts;
    this.#holders = holders;
  }

  /** Whether some slots must be compared again once all members have finished the ring change. */
  get isAwaitingOthers(): boolean {
    return this.#early.size > 0;
  }

  advance(now: Now): void {
    const { slots, view } = this.#parts;
    const ring = view.ring;
    if (view.isSettled) {
      for (const slot of this.#early) slots.flagForRepair(slot);
      this.#early.clear();
      for (const member of this.#notCompared.keys())
        if (!view.isMember(member)) this.#notCompared.delete(member);
    }
    const ringAgeMs = now.monoMs - slots.adoptedMs;
    // `view.isSettled` still describes the old ring while a new one is adopted.
    const isSettling = slots.settledMs > now.monoMs && ringAgeMs >= 0 && ringAgeMs < SETTLING_MS;
    const isDue = (this.copy?.isStuck ?? true) && slots.repairCount > 0 && !isSettling;
    const wanted = isDue ? slots.repairable() : [];
    // If the running job is waiting for unreachable members, restart it to include newly flagged slots.
    const isNew = this.copy === undefined || wanted.some((slot) => !slots.isCompared(slot));
    if (ring !== undefined && isNew && wanted.length > 0) {
      for (const slot of wanted) slots.compare(slot);
      // During a ring change the other replicas may all be new and still empty, so also compare with the
      // previous ring's replicas.
      const earlier = view.isSettled ? ring : (this.#holders.previous ?? ring);
      this.copy = new SlotCopyJob(this.#parts, {
        ringId: ring.id,
        kind: "antiEntropy",
        slots: wanted,
        candidates: (slot) => this.#holders.of(slot, ring, earlier),
        // Compare with all reachable replicas: any of them may hold a write that this node missed.
        needed: () => ring.copies,
        // Compare with enough replicas that, together with this node, they overlap every write quorum. Use at
        // least one, because `async` writes have no quorum.
        enough: () => Math.max(1, sourcesNeeded(Math.max(ring.copies, earlier.copies)) - 1),
        done: (slot, _sources, at) => {
          slots.settle(slot, at.monoMs);
          if (!view.isSettled && !this.#isComparedWithAll(slot, ring)) this.#early.add(slot);
          this.#noteAbsent(slot, ring);
        },
      });
    }
    this.copy?.advance(now);
    if (this.copy?.isDone === true) this.copy = undefined;
  }

  #isComparedWithAll(slot: Slot, ring: Ring): boolean {
    return this.#holders.of(slot, ring, ring).every((member) => this.copy?.hasCopied(slot, member) === true);
  }

  /** Records which replicas were unreachable for this slot's comparison, to repeat it when they return. */
  #noteAbsent(slot: Slot, ring: Ring): void {
    const { view } = this.#parts;
    for (const member of this.#holders.of(slot, ring, ring)) {
      if (view.isUsable(member) || !view.isMember(member)) continue;
      const skipped = this.#notCompared.get(member) ?? new Uint8Array(SLOT_COUNT);
      skipped[slot] = 1;
      this.#notCompared.set(member, skipped);
    }
  }

  /** The member is reachable again: flags the slots that were compared without it. */
  memberBack(member: MemberId): void {
    const skipped = this.#notCompared.get(member);
    if (skipped === undefined) return;
    for (const slot of slotsWith(skipped, 1)) this.#parts.slots.flagForRepair(slot);
    this.#notCompared.delete(member);
  }
}
