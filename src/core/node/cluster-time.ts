// Cluster time: this node's wall clock, corrected by the skew measured against its peers (heartbeats.ts).
// Versions, expiry and tombstones follow it, so a clock jump must not be trusted before it is compared: a
// clock an hour ahead would expire every entry with a TTL within a tenth of a second.
//
// So a jump of the wall clock against the monotonic clock is ignored for a second. By then the peers' clocks
// have been measured again, and if all jumped alike, the new time is adopted. Earlier measurements are
// discarded. A node that cannot compare (it is partitioned, or its peers are down) keeps to its monotonic
// clock and the last correction until it can. Otherwise a wrong clock would give versions an hour ahead to
// writes that need no quorum, and no write could replace those for an hour.
//
// A forward jump of a second or more is a *leap*: either the clock was set, or the machine was suspended
// together with its monotonic clock (a virtual machine that was paused, saved or migrated). The node cannot
// tell which, so the time is unknown until the next comparison, one heartbeat later. Meanwhile it neither
// serves entries that may have expired nor drops entries that may be fresh. A suspended node whose wall clock
// was not set finds its peers' clocks suddenly ahead, which is also a leap.
//
// Before the first comparison there is no trusted time to keep: the jump may be correcting a wrong clock. The
// time is then unknown for that second.

import type { Now } from "../machine.ts";

/**
 * Steps come at least every 50 ms. A larger change between two steps is a jump, and must be compared first.
 */
const JUMP_MS_MIN = 100;
/** Two heartbeats, their answers, and the housekeeping round that applies the correction. */
const HOLD_MS = 1_000;
/** TTLs may be off by this much. A smaller jump is clock error, not a suspension. */
const LEAP_MS_MIN = 1_000;

/** Receives notifications of clock jumps. */
export interface TimeListener {
  /** The wall clock was set: earlier skew measurements are invalid. */
  jumped(): void;
  /** More time has passed than the monotonic clock shows, or seems to have. */
  leapt(ms: number): void;
}

const NO_LISTENER: TimeListener = { jumped: () => {}, leapt: () => {} };

/** Converts this process's clock readings to cluster time, and detects jumps. */
export class ClusterTime {
  /** Wall minus monotonic clock, when last seen. */
  #offsetMs: number;
  #skewMs = 0;
  /** Cluster time minus monotonic clock while a jump is not followed. */
  #heldOffsetMs: number | undefined;
  #heldUntilMs = 0;
  /** Whether anything was compared since the last jump, if there was one. */
  #isJumpCompared = true;
  #isCompared = false;
  #unknownUntilMs = Number.NEGATIVE_INFINITY;
  /** After a leap, until the clock was compared. */
  #isLeapUnresolved = false;
  readonly #listener: TimeListener;

  constructor(now: Now, listener: TimeListener = NO_LISTENER) {
    this.#listener = listener;
    this.#offsetMs = now.wallMs - now.monoMs;
  }

  /** The clock was compared: sets what is to be added to it, 0 to leave it as it is. */
  correct(skewMs: number): void {
    this.#isJumpCompared = true;
    const forwardMs = skewMs - this.#skewMs;
    const isLeap = this.#isCompared && this.#heldOffsetMs === undefined && forwardMs >= LEAP_MS_MIN;
    this.#skewMs = skewMs;
    this.#isCompared = true;
    this.#decide();
    if (isLeap) this.#listener.leapt(forwardMs);
  }

  /** What is added to the wall clock, in ms. */
  get skewMs(): number {
    return this.#skewMs;
  }

  /**
   * Accepts this node's own clock when there are too few peers to tell which is wrong. An earlier correction
   * stays in force until the clock is set.
   */
  trustOwn(): void {
    this.#isJumpCompared = true;
    this.#decide();
  }

  /** Ends the uncertainty after a leap. */
  #decide(): void {
    if (!this.#isLeapUnresolved) return;
    this.#isLeapUnresolved = false;
    this.#heldOffsetMs = undefined;
  }

  /** Whether a leap waits for a comparison. */
  get isLeapUnresolved(): boolean {
    return this.#isLeapUnresolved;
  }

  /** The effective correction. After a jump it is the amount that preserves the time from before the jump. */
  get addedMs(): number {
    return this.#heldOffsetMs === undefined ? this.#skewMs : this.#heldOffsetMs - this.#offsetMs;
  }

  /**
   * False after a leap, and for a second after a jump that preceded the first comparison, since the skew
   * measurements are older than the jump.
   */
  isKnown({ monoMs }: Now): boolean {
    return !this.#isLeapUnresolved && monoMs >= this.#unknownUntilMs;
  }

  /** The monotonic clock as it is, and the cluster's wall time. To be asked at every step. */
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
    if (forwardMs >= LEAP_MS_MIN) this.#listener.leapt(forwardMs);
    // Measurements from before the jump do not count.
    this.#isJumpCompared = false;
    if (!this.#isCompared) {
      this.#unknownUntilMs = monoMs + HOLD_MS;
      return;
    }
    this.#heldOffsetMs ??= this.#offsetMs + this.#skewMs;
    // The correction applied to the clock before the jump.
    this.#skewMs = 0;
    this.#heldUntilMs = monoMs + HOLD_MS;
    if (forwardMs >= LEAP_MS_MIN) this.#isLeapUnresolved = true;
  }
}
