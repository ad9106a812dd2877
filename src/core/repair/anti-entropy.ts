// Compares doubtful slots: those that are shared with a member that vanished, and that may have acknowledged
// writes without this node. They are compared with everybody who can be reached, and with N - W members at
// least that count or counted for them: one of these has what this node missed.
//
// Replicas that are still filling the slot cannot tell yet, and may hold a write that reached nobody else. So
// what was compared during a change of the ring is compared once more when the ring has settled.

import type { MemberId, Slot } from "../../base/ids.ts";
import { sourcesNeeded } from "../cluster/cluster-view.ts";
import type { Now } from "../machine.ts";
import type { Ring } from "../ring/ring.ts";
import { Copy, type CopyParts } from "./copy.ts";
import type { FormerHolders } from "./former-holders.ts";

/** See the top of the file. */
export class AntiEntropy {
  readonly #parts: CopyParts;
  readonly #holders: FormerHolders;
  #copy: Copy | undefined;
  /**
   * By member: slots that were compared while it could not be reached. Bounded by the members of the ring
   * times the slots.
   */
  readonly #notCompared = new Map<MemberId, Set<Slot>>();
  /** Slots that were compared while a member of the ring was filling its own. */
  readonly #early = new Set<Slot>();

  constructor(parts: CopyParts, holders: FormerHolders) {
    this.#parts = parts;
    this.#holders = holders;
  }

  /** The copying that is under way. */
  get copy(): Copy | undefined {
    return this.#copy;
  }

  /** Whether slots are to be compared once more when the ring has settled. */
  get isAwaitingOthers(): boolean {
    return this.#early.size > 0;
  }

  /** Begins anew. Slots that are done stay done. */
  restart(): void {
    this.#copy = undefined;
  }

  advance(now: Now): void {
    const { slots, view } = this.#parts;
    const ring = view.ring;
    if (view.isSettled) {
      for (const slot of this.#early) slots.flagForRepair(slot);
      this.#early.clear();
    }
    const isDue = (this.#copy?.isStuck ?? true) && slots.repairCount > 0;
    const wanted = isDue ? slots.where((slot) => slots.needsRepair(slot) && slots.counts(slot)) : [];
    // Slots that have come into doubt since do not wait for those that nobody can tell of now.
    const isNew = this.#copy === undefined || wanted.some((slot) => !slots.isCompared(slot));
    if (ring !== undefined && isNew && wanted.length > 0) {
      for (const slot of wanted) slots.compare(slot);
      // The other replicas may all have come with this ring and have nothing to say yet. Then those of the
      // ring before know.
      const earlier = view.isSettled ? ring : (this.#holders.previous ?? ring);
      this.#copy = new Copy(this.#parts, {
        ringId: ring.id,
        isRehearsal: false,
        isComparison: true,
        slots: wanted,
        candidates: (slot) => this.#holders.of(slot, ring, earlier),
        isOwing: () => true,
        // Everybody who can be reached: it is not known which of them has the missed write.
        needed: (slot) => ring.preferenceList(slot).length,
        // With this node itself they are N - W + 1. At least one, because not all writes wait for a majority.
        enough: (slot) => {
          const replicas = Math.max(ring.preferenceList(slot).length, earlier.preferenceList(slot).length);
          return Math.max(1, sourcesNeeded(replicas) - 1);
        },
        waitsForFilling: () => true,
        waitsForLeft: () => false,
        isUrgent: () => false,
        done: (slot, _sources, at) => {
          slots.settle(slot, at.monoMs);
          if (!view.isSettled) this.#early.add(slot);
          this.#noteAbsent(slot, ring);
        },
      });
    }
    this.#copy?.advance(now);
    if (this.#copy?.isDone === true) this.#copy = undefined;
  }

  /** Notes which members could not be asked about a doubtful slot. They are asked when they are back. */
  #noteAbsent(slot: Slot, ring: Ring): void {
    const { view } = this.#parts;
    for (const member of this.#holders.of(slot, ring, ring)) {
      if (view.isUsable(member) || !view.isMember(member)) continue;
      const slots = this.#notCompared.get(member);
      if (slots === undefined) this.#notCompared.set(member, new Set([slot]));
      else slots.add(slot);
    }
  }

  /** The member can be reached again: what was compared without it is in doubt. */
  memberBack(member: MemberId): void {
    for (const slot of this.#notCompared.get(member) ?? []) this.#parts.slots.flagForRepair(slot);
    this.#notCompared.delete(member);
  }
}
