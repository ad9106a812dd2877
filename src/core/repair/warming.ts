// Fills the slots that the ring gives to this node and that it does not hold: after a join, an eviction, a
// restart. A slot counts again when N - W + 1 members that counted for it have been copied, or when nobody is
// left who might add anything.
//
// A member that left and cannot be reached may not know that it left, and may have acknowledged writes with
// another one that left. So it is waited for as long as a dead one.
//
// When more members were away than that, nobody is left who has all that was acknowledged. Then nodes with
// snapshots put the copies of a slot together that they have loaded, of all replicas that can be reached, and
// the newest version of each key counts. Nobody's copy counts before that, so a delete is not forgotten that
// only some of them know.

import type { RingId, Slot } from "../../base/ids.ts";
import { SNAPSHOTS } from "../capabilities.ts";
import { majorityOf, sourcesNeeded } from "../cluster/cluster-view.ts";
import type { Now } from "../machine.ts";
import { PROMISE_MS } from "../replica/promises.ts";
import { rememberByLists } from "../ring/list-pairs.ts";
import type { Ring } from "../ring/ring.ts";
import { Copy } from "./copy.ts";
import type { FillParts, FillProgress } from "./fill.ts";
import type { FormerHolders } from "./former-holders.ts";

/** See the top of the file. */
export class Warming {
  readonly #parts: FillParts;
  readonly #holders: FormerHolders;
  #copy: Copy | undefined;
  /** Whether it only brings loaded copies up to date. */
  #isRefreshing = false;
  /** Slots that nobody counts for: their loaded copies are put together next. */
  #orphans: Slot[] = [];
  /**
   * Who comes back to a ring that it is in waits: what it promised before its restart may still be used
   * (`replica/promises.ts`).
   */
  #fromMs = Number.NEGATIVE_INFINITY;
  #slots = 0;
  #sinceMs = 0;
  #filledFromFew = 0;
  /** Until when members that left with the present ring are waited for. */
  #leftUntilMs = Number.NEGATIVE_INFINITY;
  #isLeftAwaited = false;
  /** The present ring, if it was rehearsed to the end before it came. */
  #rehearsedRingId: RingId | "" = "";

  constructor(parts: FillParts, holders: FormerHolders) {
    this.#parts = parts;
    this.#holders = holders;
  }

  /** The copying that is under way. */
  get copy(): Copy | undefined {
    return this.#copy;
  }

  /** How many of the slots that the present ring gave to this node count by now; `undefined` when all do. */
  get progress(): FillProgress | undefined {
    if (this.#copy === undefined) return undefined;
    return { slotsDone: this.#slots - this.#copy.remaining, slotsTotal: this.#slots, sinceMs: this.#sinceMs };
  }

  /** A start made the slots warm, not a change of the ring. */
  started(): void {
    const { startedMs, view } = this.#parts;
    if (view.ring?.has(view.self) === true) this.#fromMs = startedMs + PROMISE_MS;
  }

  ringChanged(now: Now): void {
    this.#leftUntilMs = now.monoMs + this.#parts.leftGraceMs;
  }

  /** The present ring was rehearsed before it came. @param ringId "" when not to the end */
  noteRehearsed(ringId: RingId | ""): void {
    this.#rehearsedRingId = ringId;
  }

  /** Begins anew. Slots that are done stay done. */
  restart(): void {
    this.#copy = undefined;
    this.#isRefreshing = false;
    this.#orphans = [];
  }

  advance(now: Now): void {
    const { slots, view } = this.#parts;
    const isDue = slots.warmingCount > 0 && now.monoMs >= this.#fromMs;
    this.#isLeftAwaited = now.monoMs < this.#leftUntilMs;
    if (this.#copy === undefined && isDue && view.ring !== undefined) this.#begin(view.ring, now);
    if (this.#copy === undefined) return;
    this.#copy.advance(now);
    if (this.#copy.isDone && this.#isRefreshing) this.#copyAll(view.ring!, now); // else there is no copy
    if (this.#copy.isDone && this.#orphans.length > 0) this.#gather(view.ring!, now); // else there is no copy
    if (this.#copy.isDone) this.#finish(this.#copy, now);
  }

  #begin(ring: Ring, now: Now): void {
    const { slots, outbox } = this.#parts;
    this.#slots = slots.warmingCount;
    this.#sinceMs = now.monoMs;
    this.#filledFromFew = 0;
    outbox.event({ type: "fillStarted", slots: slots.warmingCount });
    if ((this.#parts.loadedVersion ?? 0) > 0 && this.#hasSnapshots()) this.#refresh(ring, now);
    else this.#copyAll(ring, now);
  }

  /**
   * Brings loaded copies up to date: only what is newer than the snapshot has to be sent. Nothing counts for
   * it. The copying that follows finds most slots to be as they are at the source.
   */
  #refresh(ring: Ring, now: Now): void {
    const { slots, loadedVersion = 0 } = this.#parts;
    this.#isRefreshing = true;
    this.#copy = new Copy(this.#parts, {
      ringId: ring.id,
      isRehearsal: false,
      isComparison: false,
      since: loadedVersion,
      slots: slots.where((slot) => slots.isWarming(slot)),
      candidates: (slot) => this.#holders.ofFilling(slot, ring),
      isOwing: () => true,
      needed: () => 1,
      enough: () => 0,
      waitsForFilling: () => false,
      waitsForLeft: () => false,
      isUrgent: () => false,
      done: () => {},
    });
    this.#copy.advance(now);
  }

  #copyAll(ring: Ring, now: Now): void {
    this.#isRefreshing = false;
    const { slots } = this.#parts;
    const holders = this.#holders;
    const isUrgent = this.#urgency(ring);
    // What was acknowledged under the ring before is on a majority of its replicas. These may have been more
    // than there are now.
    const previous = holders.previous ?? ring;
    const owed = (slot: Slot) => sourcesNeeded(previous.preferenceList(slot).length);
    const needed = (slot: Slot) => Math.max(owed(slot), sourcesNeeded(ring.preferenceList(slot).length));
    const [urgent, others]: [Slot[], Slot[]] = [[], []];
    for (const slot of slots.where((each) => slots.isWarming(each)))
      (isUrgent(slot) ? urgent : others).push(slot);
    this.#copy = new Copy(this.#parts, {
      ringId: ring.id,
      isRehearsal: false,
      isComparison: false,
      slots: [...urgent, ...others],
      candidates: (slot) => holders.ofFilling(slot, ring),
      isOwing: (slot, member) => holders.isOwing(slot, member, ring),
      needed,
      enough: needed,
      // A member that gained the slot as well knows no more than this node, and asks the same members.
      waitsForFilling: (slot) => !slots.isGained(slot),
      waitsForLeft: () => this.#isLeftAwaited,
      isUrgent,
      done: (slot, sources, at) => {
        if (sources >= owed(slot) || !this.#hasSnapshots()) {
          if (sources < owed(slot)) this.#filledFromFew++;
          holders.filled(slot);
          slots.settle(slot, at.monoMs);
        } else this.#orphans.push(slot);
      },
    });
    this.#copy.advance(now);
  }

  /** Members of earlier builds know nothing of loaded copies; who waits for them would do so for ever. */
  #hasSnapshots(): boolean {
    return this.#parts.loadedVersion !== undefined && this.#parts.view.canAll(SNAPSHOTS);
  }

  /** Puts together what the replicas of the orphaned slots have loaded. */
  #gather(ring: Ring, now: Now): void {
    const { slots } = this.#parts;
    const holders = this.#holders;
    const orphans = this.#orphans;
    this.#orphans = [];
    this.#copy = new Copy(this.#parts, {
      ringId: ring.id,
      isRehearsal: false,
      isOfLoaded: true,
      isComparison: false,
      slots: orphans,
      candidates: (slot) => holders.ofFilling(slot, ring),
      isOwing: () => true,
      needed: (slot) => ring.preferenceList(slot).length,
      // With this node's own copy they are N - W + 1: one of these has what was acknowledged before all of
      // them were written.
      enough: (slot) => sourcesNeeded(ring.preferenceList(slot).length) - 1,
      waitsForFilling: () => false,
      waitsForLeft: () => false,
      isUrgent: () => false,
      done: (slot, _sources, at) => {
        holders.filled(slot);
        slots.settle(slot, at.monoMs);
      },
    });
    this.#copy.advance(now);
  }

  #finish(copy: Copy, now: Now): void {
    const { outbox } = this.#parts;
    const ms = Math.round(now.monoMs - this.#sinceMs);
    outbox.event({ type: "fillFinished", slots: this.#slots, entries: copy.entriesReceived, ms });
    copy.notePace(ms);
    if (this.#filledFromFew > 0) outbox.event({ type: "filledFromFew", slots: this.#filledFromFew });
    this.#copy = undefined;
  }

  /**
   * Which slots are copied first. Those that lost their majority of counted replicas with the ring before:
   * they serve nobody until a newcomer counts. And those that were rehearsed: they are soon done, and until
   * then each read of them asks several replicas.
   */
  #urgency(ring: Ring): (slot: Slot) => boolean {
    const previous = this.#holders.previous;
    if (previous === undefined) return () => false;
    const { slots } = this.#parts;
    if (this.#rehearsedRingId === ring.id) return (slot) => slots.isGained(slot);
    const keepsMajority = rememberByLists(
      (list, earlier) => list.filter((member) => earlier.includes(member)).length >= majorityOf(list.length),
    );
    return (slot) => !keepsMajority(ring.preferenceList(slot), previous.preferenceList(slot));
  }
}
