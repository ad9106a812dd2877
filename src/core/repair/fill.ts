// Keeps this node's slots complete. There are three reasons to copy slots, and one mechanism (copy.ts):
//
// - the ring gives them to this node, and it does not hold them (warming.ts);
// - they are doubtful: it may have missed writes (anti-entropy.ts);
// - a planned ring would give them to it (pre-copy.ts).
//
// This is when each of them goes on.

import type { MemberId, RingId, Slot } from "../../base/ids.ts";
import type { Now } from "../machine.ts";
import type { AbsenceReply } from "../messages/purges.ts";
import type { PullReply } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { Ring } from "../ring/ring.ts";
import { AntiEntropy } from "./anti-entropy.ts";
import type { Copy, CopyParts } from "./copy.ts";
import { FormerHolders } from "./former-holders.ts";
import { PreCopy } from "./pre-copy.ts";
import { Warming } from "./warming.ts";

/**
 * How often unfinished copies are looked at, for what timed out or may be asked again. A look walks over all
 * their slots, so the pause grows while nothing gets done, as on the smaller side of a long cut. Members that
 * come back are asked at once.
 */
const ADVANCE_MS = 100;
const ADVANCE_MS_MAX = 1_600;

export interface FillParts extends CopyParts {
  /**
   * Whether this node may go by its clock. It may not in the first moments after a start, and copies nothing
   * before.
   */
  isTimeKnown(now: Now): boolean;
  /**
   * Milliseconds for which members that left with the present ring are waited for when they cannot be
   * reached.
   */
  readonly leftGraceMs: number;
  /** When this process started, in its monotonic clock. */
  readonly startedMs: number;
  /**
   * Of a node with snapshots: what it has loaded is whole up to this version, but for writes that it missed;
   * 0 when it has loaded nothing. `undefined` for a node without.
   */
  readonly loadedVersion: number | undefined;
}

/** How far one kind of copying is. Times are monotonic. */
export interface FillProgress {
  readonly slotsDone: number;
  readonly slotsTotal: number;
  readonly sinceMs: number;
}

/** See the top of the file. */
export class Fill {
  readonly #parts: FillParts;
  readonly #holders: FormerHolders;
  readonly #warming: Warming;
  readonly #comparison: AntiEntropy;
  readonly #preCopy: PreCopy;
  readonly #jobs: readonly { readonly copy: Copy | undefined }[];
  #advanceAtMs = Number.POSITIVE_INFINITY;
  /** The pause between two looks. It doubles while nothing gets done. */
  #pauseMs = ADVANCE_MS;
  #remaining = 0;

  constructor(parts: FillParts) {
    const holders = new FormerHolders(parts.view.self);
    this.#parts = parts;
    this.#holders = holders;
    this.#warming = new Warming(parts, holders);
    this.#comparison = new AntiEntropy(parts, holders);
    this.#preCopy = new PreCopy(parts, holders);
    this.#jobs = [this.#warming, this.#comparison, this.#preCopy];
  }

  /** The planned ring that has been rehearsed; "" for none. */
  get preparedRingId(): RingId | "" {
    return this.#preCopy.preparedRingId;
  }

  /** How much of the planned ring has been rehearsed; `undefined` without one. */
  get preCopyProgress(): FillProgress | undefined {
    return this.#preCopy.progress;
  }

  /** How many of the slots that the present ring gave to this node count by now; `undefined` when all do. */
  get warmingProgress(): FillProgress | undefined {
    return this.#warming.progress;
  }

  /** Whether a slot that is not this node's now is kept for a planned ring. */
  isRehearsed(slot: Slot): boolean {
    return this.#preCopy.includes(slot);
  }

  /** Whether what this node holds of a slot that `ring` gives to it is kept when that ring comes. */
  keepsFor(ring: Ring, slot: Slot): boolean {
    return this.#preCopy.keepsFor(ring, slot);
  }

  /**
   * Begins anew, because the ring changed or, without a previous one, because a start made slots warm. Slots
   * that are done stay done.
   */
  restart(previous: Ring | undefined, now: Now): void {
    const { slots, view } = this.#parts;
    if (previous === undefined) {
      this.#warming.started();
      this.#holders.started();
    } else {
      const filling = slots.where((slot) => slots.isWarming(slot));
      // `isSettled` still speaks of the ring before while a new one is taken in.
      this.#holders.ringChanged(previous, filling, view.isSettled);
      this.#warming.ringChanged(now);
    }
    this.#warming.restart();
    this.#comparison.restart();
    const rehearsedRingId = this.#preCopy.ringChanged(now);
    if (rehearsedRingId !== undefined) this.#warming.noteRehearsed(rehearsedRingId);
    this.advance(now);
  }

  /** Copies what this node would hold under `target`. `undefined` ends the rehearsal. */
  rehearse(target: Ring | undefined, now: Now): void {
    if (this.#preCopy.begin(target, now)) this.advance(now);
  }

  /** Something was written to a slot that is kept for a planned ring. */
  written(entry: Entry, now: Now): void {
    if (this.#parts.isTimeKnown(now)) this.#preCopy.written(entry, now);
  }

  advance(now: Now): void {
    if (!this.#parts.isTimeKnown(now)) {
      this.#advanceAtMs = now.monoMs + ADVANCE_MS;
      return;
    }
    this.#warming.advance(now);
    this.#comparison.advance(now);
    this.#preCopy.advance(now);
    const copies = this.#copies();
    const isWaiting = this.#parts.slots.warmingCount > 0 || this.#comparison.isAwaitingOthers;
    const isIdle = copies.length === 0 && !isWaiting;
    const remaining = copies.reduce((sum, copy) => sum + copy.remaining, 0);
    this.#pauseMs = remaining === this.#remaining ? Math.min(ADVANCE_MS_MAX, this.#pauseMs * 2) : ADVANCE_MS;
    this.#remaining = remaining;
    this.#advanceAtMs = isIdle ? Number.POSITIVE_INFINITY : now.monoMs + this.#pauseMs;
  }

  pulled(from: MemberId, reply: PullReply, now: Now): void {
    const copy = this.#copies().find((job) => job.pulled(from, reply, now));
    if (copy?.isDone === true) this.advance(now);
  }

  /** Returns false when the reply is not to a query of a copy. */
  absenceReplied(from: MemberId, reply: AbsenceReply, now: Now): boolean {
    const copy = this.#copies().find((job) => job.absenceReplied(from, reply, now));
    if (copy?.isDone === true) this.advance(now);
    return copy !== undefined;
  }

  /** The member can be reached again. */
  memberBack(member: MemberId, now: Now): void {
    this.#comparison.memberBack(member);
    this.wake(now);
  }

  memberLost(member: MemberId, now: Now): void {
    for (const copy of this.#copies()) copy.memberLost(member, now);
    this.#advanceAtMs = Math.min(this.#advanceAtMs, now.monoMs);
  }

  tick(now: Now): void {
    if (now.monoMs >= this.#advanceAtMs) this.advance(now);
    for (const copy of this.#copies()) copy.pump(now);
  }

  /** There may be something new to do. */
  wake(now: Now): void {
    this.#advanceAtMs = Math.min(this.#advanceAtMs, now.monoMs);
  }

  deadline(): number {
    let atMs = this.#advanceAtMs;
    // Called after every step, so it makes no list of what is under way.
    for (const { copy } of this.#jobs) if (copy !== undefined) atMs = Math.min(atMs, copy.deadline());
    return atMs;
  }

  #copies(): readonly Copy[] {
    return this.#jobs.flatMap(({ copy }) => copy ?? []);
  }
}
