// Copies slots that this node would hold under a planned ring, before the ring changes, so that afterwards
// only what changed meanwhile has to move. (Live migration of virtual machines does the same: copy first,
// then a short final pass.)

import { slotOfKey } from "../../base/hash.ts";
import type { RingId, Slot } from "../../base/ids.ts";
import { sourcesNeeded } from "../cluster/cluster-view.ts";
import type { Now } from "../machine.ts";
import type { Entry } from "../messages/values.ts";
import type { Ring } from "../ring/ring.ts";
import { Copy, type CopyParts } from "./copy.ts";
import type { FillProgress } from "./fill.ts";
import type { FormerHolders } from "./former-holders.ts";

/** See the top of the file. */
export class PreCopy {
  readonly #parts: CopyParts;
  readonly #holders: FormerHolders;
  #copy: Copy | undefined;
  #ring: Ring | undefined;
  /** The ring that was rehearsed last since the present one came, even if the rehearsal was given up. */
  #latestRingId: RingId | "" = "";
  #slots = 0;
  #sinceMs = 0;
  #preparedRingId: RingId | "" = "";

  constructor(parts: CopyParts, holders: FormerHolders) {
    this.#parts = parts;
    this.#holders = holders;
  }

  /** The copying that is under way. */
  get copy(): Copy | undefined {
    return this.#copy;
  }

  /** The planned ring that has been rehearsed; "" for none. */
  get preparedRingId(): RingId | "" {
    return this.#preparedRingId;
  }

  /** How much of the planned ring has been rehearsed; `undefined` without one. */
  get progress(): FillProgress | undefined {
    if (this.#ring === undefined) return undefined;
    const slotsDone = this.#slots - (this.#copy?.remaining ?? 0);
    return { slotsDone, slotsTotal: this.#slots, sinceMs: this.#sinceMs };
  }

  /** Whether a slot that is not this node's now is kept for the planned ring. */
  includes(slot: Slot): boolean {
    return this.#ring?.isReplica(slot, this.#parts.view.self) ?? false;
  }

  /**
   * Whether what this node holds of a slot that `ring` gives to it is kept when that ring comes. It is kept
   * also when the rehearsal was given up: the member that makes the change may hear the reason later than
   * that all were prepared.
   */
  keepsFor(ring: Ring, slot: Slot): boolean {
    return ring.id === this.#latestRingId || this.includes(slot);
  }

  /** Rehearses the ring, or ends the rehearsal. Returns whether a new one has begun. */
  begin(ring: Ring | undefined, now: Now): boolean {
    if (ring?.id === this.#ring?.id) return false;
    this.#ring = ring;
    this.#copy = undefined;
    this.#preparedRingId = "";
    if (ring === undefined) return false;
    this.#latestRingId = ring.id;
    const { slots, view } = this.#parts;
    // Slots that are filling under the present ring are copied anyway.
    const wanted = ring
      .replicaSlots(view.self)
      .filter((slot) => !slots.counts(slot) && !slots.isWarming(slot));
    this.#slots = wanted.length;
    this.#sinceMs = now.monoMs;
    this.#copy = new Copy(this.#parts, {
      ringId: ring.id,
      isRehearsal: true,
      isComparison: false,
      slots: wanted,
      candidates: (slot) => this.#holders.of(slot, view.ring, view.ring),
      isOwing: () => true,
      needed: (slot) => sourcesNeeded(view.ring?.preferenceList(slot).length ?? 1),
      enough: () => 0,
      waitsForFilling: () => false,
      waitsForLeft: () => false,
      isUrgent: () => false,
      done: () => {},
    });
    return true;
  }

  /**
   * The ring has changed. Returns the new one's id when it was rehearsed to the end; "" when it was rehearsed
   * in part; `undefined` when another one was, or none.
   */
  ringChanged(now: Now): RingId | "" | undefined {
    const isThis = this.#ring !== undefined && this.#ring.id === this.#parts.view.ring?.id;
    const preparedRingId = this.#preparedRingId;
    if (isThis) this.begin(undefined, now);
    this.#latestRingId = this.#ring?.id ?? "";
    return isThis ? preparedRingId : undefined;
  }

  /**
   * Keeps what is written to a slot while it is rehearsed, so that little is left to be copied when the ring
   * changes.
   */
  written(entry: Entry, now: Now): void {
    const slot = slotOfKey(entry.key);
    if (!this.includes(slot)) return;
    const { clock, store } = this.#parts;
    clock.observe(entry.version, now.wallMs);
    store.merge(slot, entry, now.wallMs, { cold: true });
  }

  advance(now: Now): void {
    if (this.#copy === undefined) return;
    this.#copy.advance(now);
    if (!this.#copy.isDone) return;
    this.#copy.notePace(now.monoMs - this.#sinceMs);
    this.#copy = undefined;
    this.#preparedRingId = this.#ring?.id ?? "";
  }
}
