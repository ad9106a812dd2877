// Keeps this node's wall time with the cluster's, and says when it is too far off to give versions to writes.
//
// How far the others' clocks are is measured by heartbeats (heartbeats.ts); the correction is put into force
// here (cluster-time.ts), once per round of upkeep. Small differences are left alone: estimates are no
// better.
//
// A process that has just started gives no versions and no times to live, answers no reads and takes in no
// copies before it has compared its clock, which takes one heartbeat; or for a while, where there are too few
// to compare it with. By a clock hours ahead all that has a time to live is expired, and what it told the
// other replicas of that would cost theirs, too.

import { majorityOf } from "../cluster/cluster-view.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { Now } from "../machine.ts";
import type { Cluster } from "./cluster.ts";
import type { ClusterTime } from "./cluster-time.ts";
import { CLOCKS_MIN, type Heartbeats } from "./heartbeats.ts";

/** Wall clocks that differ by less from the cluster's are left alone: estimates are no better. */
const SKEW_DEAD_BAND_MS = 50;

/**
 * Rounds of upkeep for which a process waits for others to compare its clock with: a second in which it was
 * awake and knew its ring. Answers that came while it stood still are taken in before the next round.
 */
const COMPARISON_ROUNDS = 20;
/** Ten seconds, where its clock may be far ahead: no other one shows as much. Then it has to serve. */
const UNSECONDED_ROUNDS = 200;

/** What the watch compares and corrects. */
export interface ClockWatchParts {
  readonly time: ClusterTime;
  readonly heartbeats: Heartbeats;
  readonly clock: HybridClock;
  readonly cluster: Cluster;
  readonly outbox: Outbox;
  /** Milliseconds by which a clock may be off before its node takes no more writes. */
  readonly clockSkewMsMax: number;
}

/** See the top of the file. */
export class ClockWatch {
  readonly #parts: ClockWatchParts;
  #isOff = false;
  #isCompared = false;
  #rounds = 0;
  /** Whether it has waited long enough for a comparison. */
  #hasWaited = false;
  /** Rounds since a leap that only one other clock can judge. */
  #doubtfulRounds = 0;

  constructor(parts: ClockWatchParts) {
    this.#parts = parts;
  }

  /** What is added to this node's wall clock, in ms. */
  get skewMs(): number {
    return this.#parts.time.skewMs;
  }

  /**
   * Others were heard: the first comparison, and the first after a leap, is put into force at once. Returns
   * whether it has just been.
   */
  heard(): boolean {
    const isAwaited = !this.#isCompared || this.#parts.time.isInDoubt;
    if (!isAwaited || this.#measuredMs() === undefined) return false;
    this.review();
    return true;
  }

  /** Whether this node's time may be gone by: it has been compared, or there is nobody to compare it with. */
  isTimeKnown(now: Now): boolean {
    if (!this.#isComparable()) return !this.#parts.time.isInDoubt;
    if (!this.#parts.time.isKnown(now)) return false;
    return this.#isCompared || this.#hasWaited;
  }

  /** Puts what was measured into force. To be called every 50 ms. */
  review(): void {
    if (!this.#hasWaited && this.#ringSize() > 0) this.#wait();
    const { time, outbox, clockSkewMsMax } = this.#parts;
    const measuredMs = this.#measuredMs();
    if (measuredMs !== undefined) {
      this.#isCompared = true;
      time.correct(Math.abs(measuredMs) > SKEW_DEAD_BAND_MS ? measuredMs : 0);
    } else if (this.#isComparable() || this.#mayBeTold()) {
      return;
    } else {
      time.trustOwn();
    }
    const { skewMs } = time;
    const isOff = Math.abs(skewMs) > clockSkewMsMax;
    if (isOff === this.#isOff) return;
    this.#isOff = isOff;
    outbox.event({ type: "clockOff", skewMs: Math.round(skewMs), isOff });
  }

  #wait(): void {
    const { heartbeats, clockSkewMsMax } = this.#parts;
    const isSeconded = heartbeats.skewsMs().some((skewMs) => skewMs >= -clockSkewMsMax);
    this.#hasWaited = ++this.#rounds >= (isSeconded ? COMPARISON_ROUNDS : UNSECONDED_ROUNDS);
  }

  /**
   * What the cluster's clocks say is to be added to this node's. Of two clocks that differ nobody can say
   * which is wrong. But two that agree are all that a ring of two has, and all that a process has that has
   * waited for a third in vain: it serves by that time, and must hold on to it when its clock jumps. And one
   * that has leapt shows one time and remembers another, and a second clock tells which is right.
   */
  #measuredMs(): number | undefined {
    const { time, heartbeats, clockSkewMsMax } = this.#parts;
    const middleMs = heartbeats.clusterSkewMs();
    const isAwaited = !this.#isCompared || time.isInDoubt;
    if (middleMs !== undefined && (isAwaited || this.#isAgreed(middleMs))) return middleMs;
    const isNear = (skewMs: number, otherMs: number) => Math.abs(skewMs - otherMs) <= clockSkewMsMax;
    const skewsMs = heartbeats.skewsMs();
    const areTwoEnough = this.#ringSize() === 2 || (this.#hasWaited && !this.#isCompared);
    if (areTwoEnough && skewsMs.some((skewMs) => isNear(skewMs, 0))) return 0;
    if (!time.isInDoubt) return undefined;
    return skewsMs.find((skewMs) => isNear(skewMs, 0) || isNear(skewMs, time.addedMs));
  }

  /** After a leap, in a ring of two: whether the other one may still say which time is right. */
  #mayBeTold(): boolean {
    const { time, heartbeats } = this.#parts;
    this.#doubtfulRounds = time.isInDoubt ? this.#doubtfulRounds + 1 : 0;
    return time.isInDoubt && heartbeats.isAnyReachable && this.#doubtfulRounds <= COMPARISON_ROUNDS;
  }

  /**
   * Whether it changes little, or most clocks show about that. Where several are wrong, each in its own way,
   * the middle one is a wrong one; and by a time that is far ahead everything would expire.
   */
  #isAgreed(middleMs: number): boolean {
    const { time, heartbeats, clockSkewMsMax } = this.#parts;
    const changeMs = Math.abs(middleMs - time.addedMs);
    if (changeMs <= clockSkewMsMax) return true;
    const clocks = [0, ...heartbeats.skewsMs()];
    const nearMs = Math.max(clockSkewMsMax, changeMs / 4);
    const agreeing = clocks.filter((skewMs) => Math.abs(skewMs - middleMs) <= nearMs);
    return agreeing.length >= majorityOf(clocks.length);
  }

  /** Why this node must not judge what has expired now; `undefined` when it may. */
  readObstacle(now: Now): string | undefined {
    return this.isTimeKnown(now) ? undefined : "This node has not compared its clock with the others' yet";
  }

  /** Why this node must not give versions now; `undefined` when it may. */
  writeObstacle(now: Now): string | undefined {
    if (this.#isOff) return "This node's clock is too far from the cluster's";
    const obstacle = this.readObstacle(now);
    if (obstacle !== undefined) return obstacle;
    // What it issued would be refused by the others, and stay here alone.
    return this.#ringSize() !== 1 && this.#parts.clock.isBeyondBelief(now.wallMs)
      ? "This node's clock was set back"
      : undefined;
  }

  #isComparable(): boolean {
    return this.#ringSize() >= CLOCKS_MIN;
  }

  #ringSize(): number {
    return this.#parts.cluster.ring?.members.length ?? 0;
  }
}
