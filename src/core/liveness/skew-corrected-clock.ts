// This node's wall clock, corrected by the skew measured against its peers (heartbeats.ts). Versions and
// expiry use this time, so a clock jump is not trusted until it has been checked against the peers. A clock
// that jumped an hour ahead would otherwise expire an hour's worth of entries at once.
//
// So a jump of the wall clock against the monotonic clock is ignored for a second. Earlier skew measurements
// are discarded, and the peers' clocks are measured again. If all jumped alike, the new time is adopted. A
// node that cannot compare (it is partitioned, or its peers are down) advances its time from before the jump
// by the monotonic clock. Otherwise a clock that is an hour ahead would assign future versions to writes that
// need no quorum, and no other write could replace their values for an hour.
//
// A forward jump is a *leap*: either the clock was set, or the machine was suspended together with its
// monotonic clock (a virtual machine that was paused, saved or migrated). The node cannot tell which, so the
// time is unknown until the next comparison, one round trip later. Meanwhile it neither serves entries that
// may have expired, nor drops entries that may be fresh, nor starts TTLs that may already be over. A
// suspended node whose wall clock was not set finds its peers' clocks suddenly ahead, which is also a leap.
// After a leap of under a second, a node that can reach no peer goes on without the comparison.
//
// Before the first comparison with the peers, there is no trusted time to keep: a jump may be correcting a
// wrong clock. The time is then unknown for one second after the jump.

import type { Now } from "../state-machine.ts";

/** The wall clock has jumped if it moves this much against the monotonic clock between two readings. */
const JUMP_MS_MIN = 100;
/** A wall clock jump is ignored for this long, which gives heartbeats time to measure the skew again. */
const HOLD_MS = 1_000;
/**
 * After a leap of this size, a node gives up its membership lease and its requests in flight, and does not
 * trust a time that it cannot compare. A smaller rise of the measured skew is no leap at all, because slow
 * round trips can cause it.
 */
export const LONG_LEAP_MS_MIN = 1_000;

export interface TimeListener {
  /** The wall clock was set: earlier skew measurements are invalid. */
  jumped(): void;
  /** The time jumped forward by `ms`: the clock was set, or the machine was suspended. */
  leapt(ms: number): void;
}

const NO_LISTENER: TimeListener = { jumped: () => {}, leapt: () => {} };

/** Computes cluster time (the wall clock corrected by its skew from the peers), and detects clock jumps. */
export class SkewCorrectedClock {
  /** The wall clock minus the monotonic clock, at the last reading. */
  #offsetMs: number;
  #skewMs = 0;
  /** Keeps the time steady while a wall clock jump is ignored: the old offset from the monotonic clock. */
  #heldOffsetMs: number | undefined;
  #heldUntilMs = 0;
  /** Whether the clock skew has been measured since the last wall clock jump; true if there was no jump. */
  #isJumpCompared = true;
  #isCompared = false;
  #unknownUntilMs = Number.NEGATIVE_INFINITY;
  /** The largest forward clock jump since the last skew measurement; 0 for none. */
  #leapMs = 0;
  readonly #listener: TimeListener;

  constructor(now: Now, listener: TimeListener = NO_LISTENER) {
    this.#listener = listener;
    this.#offsetMs = now.wallMs - now.monoMs;
  }

  /** Sets the measured correction to add to the wall clock; 0 if the clock is right. */
  correct(skewMs: number): void {
    this.#isJumpCompared = true;
    const forwardMs = skewMs - this.#skewMs;
    const isLeap = this.#isCompared && this.#heldOffsetMs === undefined && forwardMs >= LONG_LEAP_MS_MIN;
    this.#skewMs = skewMs;
    this.#isCompared = true;
    this.#decide();
    if (isLeap) this.#listener.leapt(forwardMs);
  }

  /** The measured correction that is added to the wall clock, in ms. */
  get skewMs(): number {
    return this.#skewMs;
  }

  /** Trusts this node's own clock because no peer can check it. Keeps any earlier skew correction. */
  trustOwn(): void {
    this.#isJumpCompared = true;
    this.#decide();
  }

  /** Ends the uncertainty about the time that a forward clock jump caused. */
  #decide(): void {
    if (this.#leapMs === 0) return;
    this.#leapMs = 0;
    this.#heldOffsetMs = undefined;
  }

  /** Whether a forward clock jump still awaits comparison with the peers' clocks. */
  get isLeapUnresolved(): boolean {
    return this.#leapMs > 0;
  }

  /** Whether that jump was of a second or more. */
  get isLeapLong(): boolean {
    return this.#leapMs >= LONG_LEAP_MS_MIN;
  }

  /** The ms currently added to the wall clock: the measured skew, or an amount that cancels a jump. */
  get addedMs(): number {
    return this.#heldOffsetMs === undefined ? this.#skewMs : this.#heldOffsetMs - this.#offsetMs;
  }

  /** Whether the time can be trusted without a comparison with the peers' clocks. */
  isKnown({ monoMs }: Now): boolean {
    return !this.isLeapLong && monoMs >= this.#unknownUntilMs;
  }

  /** Returns `now` with its wall time corrected for skew, and detects clock jumps. Call it on every input. */
  at(now: Now): Now {
    const offsetMs = now.wallMs - now.monoMs;
    const forwardMs = offsetMs - this.#offsetMs;
    if (Math.abs(forwardMs) > JUMP_MS_MIN) this.#jumped(now, forwardMs);
    this.#offsetMs = offsetMs;
    if (this.#isJumpCompared && now.monoMs >= this.#heldUntilMs) this.#heldOffsetMs = undefined;
    const usedMs = this.#heldOffsetMs ?? offsetMs + this.#skewMs;
    return usedMs === offsetMs ? now : { monoMs: now.monoMs, wallMs: now.monoMs + usedMs };
  }

  #jumped({ monoMs }: Now, forwardMs: number): void {
    this.#listener.jumped();
    if (forwardMs > 0) this.#listener.leapt(forwardMs);
    // Clock skew that was measured before the wall clock jumped is no longer valid.
    this.#isJumpCompared = false;
    if (!this.#isCompared) {
      this.#unknownUntilMs = monoMs + HOLD_MS;
      return;
    }
    this.#heldOffsetMs ??= this.#offsetMs + this.#skewMs;
    // The old correction was valid only for the clock as it was before the jump.
    this.#skewMs = 0;
    this.#heldUntilMs = monoMs + HOLD_MS;
    this.#leapMs = Math.max(this.#leapMs, forwardMs);
  }
}
