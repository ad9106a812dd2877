// A copy job's state for one source: the slots to pull from it, the pulls in flight, and its answers.

import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";
import { SLOTS_MAX } from "../messages/limits.ts";
import { REPLICA_TIMEOUT_MS } from "../shared/failover-timing.ts";
import { DigestCheck } from "./digest-check.ts";
import type { SlotCopy } from "./slot-copy.ts";

/** Pulls of slots that clients wait for are not paced, up to this many pulls in flight. */
const PULLS_MAX = 8;
/** While a large value is on its way, all replies may take this many times as long. */
const LARGE_PATIENCE = 32;

/** What a source has answered for a slot. `later`: it is still copying it, or an entry was refused here. */
export const ANSWER = Object.freeze({ none: 0, copied: 1, absent: 2, later: 3 });

export interface Asked {
  readonly id: number;
  /** In ascending order. */
  readonly copies: readonly SlotCopy[];
  readonly sentMs: number;
  /** Whether the source has announced a large value for it. */
  readonly isLarge: boolean;
  /** The pull's room in the window; 0 if clients wait for its slots, because it is then exempt. */
  readonly bytes: number;
}

export class PullQueue {
  readonly member: MemberId;
  /** An {@link ANSWER} for each slot. */
  readonly answers = new Uint8Array(SLOT_COUNT);
  readonly inFlight: Asked[] = [];
  readonly check = new DigestCheck();
  /** After this long without a reply, the source is silent. It doubles, so that a slow one can answer. */
  patienceMs = REPLICA_TIMEOUT_MS;
  /** `isUsable`: the member is reachable. `isMember`: the member may return, so it is worth waiting for. */
  isUsable = false;
  isMember = false;
  /** After a failure, the next pull may be sent from this instant on (monotonic ms). */
  restsUntilMs = Number.NEGATIVE_INFINITY;
  /** The number of the job's last pull from this source. */
  turn = 0;
  #quickestMs = Number.POSITIVE_INFINITY;
  /** The queued slots, in three classes of descending priority. Each slot is in one. */
  readonly #demanded = new Set<SlotCopy>();
  readonly #ahead = new Set<SlotCopy>();
  readonly #others = new Set<SlotCopy>();

  constructor(member: MemberId) {
    this.member = member;
  }

  /** How many slots are queued or in flight. */
  get size(): number {
    const queued = this.#demanded.size + this.#ahead.size + this.#others.size;
    return this.inFlight.reduce((sum, { copies }) => sum + copies.length, queued);
  }

  /** Whether a pull of slots that clients wait for can be sent. */
  get hasDemand(): boolean {
    return this.#demanded.size > 0 && this.inFlight.length < PULLS_MAX;
  }

  /** When the source will count as silent. */
  get silentMs(): number {
    const sinceMs = Math.min(this.check.sinceMs, this.inFlight[0]?.sentMs ?? Number.POSITIVE_INFINITY);
    return sinceMs + this.patienceMs * (this.awaitsLarge ? LARGE_PATIENCE : 1);
  }

  get awaitsLarge(): boolean {
    return this.inFlight.some(({ isLarge }) => isLarge);
  }

  /** The first of the slots that were queued ahead of the others. */
  get firstAhead(): SlotCopy | undefined {
    return this.#ahead.values().next().value;
  }

  /** Whether another pull can be sent, if the window has room. */
  hasWork(pacedMax: number): boolean {
    const paced = this.inFlight.reduce((sum, { bytes }) => sum + Math.sign(bytes), 0);
    return this.#ahead.size + this.#others.size > 0 && paced < pacedMax;
  }

  queue(copy: SlotCopy, isAhead: boolean): void {
    copy.source = this;
    (copy.isDemanded ? this.#demanded : isAhead ? this.#ahead : this.#others).add(copy);
  }

  /** Moves a queued slot into a pull of its own class, because other slots' data could crowd it out. */
  promote(copy: SlotCopy): void {
    if (this.#ahead.delete(copy) || this.#others.delete(copy)) this.#demanded.add(copy);
  }

  moveAhead(copies: readonly SlotCopy[]): void {
    for (const copy of copies) if (this.#others.delete(copy)) this.#ahead.add(copy);
  }

  /** Removes the slots of the next pull: those that clients wait for, or else up to `count` others. */
  take(count: number): SlotCopy[] {
    const { hasDemand } = this;
    const taken: SlotCopy[] = [];
    for (const queue of hasDemand ? [this.#demanded] : [this.#ahead, this.#others]) {
      for (const copy of queue) {
        // A partly received slot is pulled alone, because a pull can resume only its lowest slot.
        if (copy.partial !== undefined && taken.length > 0) continue;
        if (taken.length === (hasDemand ? SLOTS_MAX : count)) break;
        queue.delete(copy);
        taken.push(copy);
        if (copy.partial !== undefined) return taken;
      }
    }
    return taken.sort((a, b) => a.slot - b.slot);
  }

  /** Ends a pull in flight. Returns how much longer it took than the fastest so far. */
  answered(asked: Asked, nowMs: number): number {
    this.inFlight.splice(this.inFlight.indexOf(asked), 1);
    this.#quickestMs = Math.min(this.#quickestMs, nowMs - asked.sentMs);
    return nowMs - asked.sentMs - this.#quickestMs;
  }

  /** Empties the queue and forgets the pulls in flight. Returns the slots of both. */
  giveBack(): readonly SlotCopy[] {
    const queues = [this.#demanded, this.#ahead, this.#others];
    const queued = queues.flatMap((queue) => [...queue]);
    for (const queue of queues) queue.clear();
    return [...this.inFlight.splice(0).flatMap(({ copies }) => copies), ...queued];
  }
}
