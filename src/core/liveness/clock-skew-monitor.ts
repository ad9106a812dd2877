// Clock skew monitor: keeps this node's wall time aligned with the cluster's, and reports a clock that is
// far off. Such a node keeps coordinating writes: its versions and TTLs come from the corrected time, and the
// other nodes, which forward conditional writes to it, could not do without it.
//
// Heartbeats measure the skew (heartbeats.ts), and each housekeeping round applies the correction
// (skew-corrected-clock.ts). Small differences are ignored, since the estimates are no more precise.
//
// A new process assigns no versions or TTLs, answers no reads and accepts no transfers until it has compared
// its clock with its peers'. That takes one heartbeat, or a timeout if there are too few peers. A clock that
// is hours ahead would expire every entry with a TTL, and would spread those expiries to the other replicas.

import { majorityOf } from "../cluster/cluster-view.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { Now } from "../state-machine.ts";
import { CLOCKS_MIN, type Heartbeats } from "./heartbeats.ts";
import type { LiveClusterView } from "./live-cluster-view.ts";
import type { SkewCorrectedClock } from "./skew-corrected-clock.ts";

/** Clock skew below this is not corrected, because the measurements are no more precise. */
const SKEW_DEAD_BAND_MS = 50;

/**
 * How many 50 ms checks a starting node waits for its first clock skew measurement. Checks are counted
 * instead of elapsed time, so that a pause of this process does not use up the wait.
 */
const COMPARISON_ROUNDS = 20;
/** How many 50 ms checks to wait for a skew measurement if this clock is ahead of every peer's. */
const CLOCK_AHEAD_ROUNDS = 200;

export interface ClockSkewMonitorParts {
  readonly time: SkewCorrectedClock;
  readonly heartbeats: Heartbeats;
  readonly clock: HybridClock;
  readonly cluster: LiveClusterView;
  readonly outbox: Outbox;
  /** The largest clock skew, in milliseconds, that this node does not report. */
  readonly clockSkewMsMax: number;
}

/** Corrects this node's time by its skew from the peers, and says whether it may serve reads and writes. */
export class ClockSkewMonitor {
  readonly #parts: ClockSkewMonitorParts;
  #isOff = false;
  #isCompared = false;
  #rounds = 0;
  /** Whether the startup wait for a clock skew measurement has timed out. */
  #hasWaited = false;
  /** After a forward clock jump: how many 50 ms checks this node has waited for its only peer's time. */
  #unresolvedRounds = 0;

  constructor(parts: ClockSkewMonitorParts) {
    this.#parts = parts;
  }

  /** The correction that is added to this node's wall clock, in ms. */
  get skewMs(): number {
    return this.#parts.time.skewMs;
  }

  /** Applies the first skew measurement after startup or a forward clock jump. Returns whether it did. */
  heard(): boolean {
    const isAwaited = !this.#isCompared || this.#parts.time.isLeapUnresolved;
    if (!isAwaited || this.#measuredMs() === undefined) return false;
    this.review();
    return true;
  }

  /** Whether this node's clock is trusted: its skew was measured, or there are too few peers to do so. */
  isTimeKnown(now: Now): boolean {
    if (this.#awaitsLeapCheck()) return false;
    if (!this.#isComparable()) return true;
    if (!this.#parts.time.isKnown(now)) return false;
    return this.#isCompared || this.#hasWaited;
  }

  /**
   * Whether a forward clock jump keeps the time unknown. After a jump of under a second, a node without a
   * reachable peer goes on with the calls that need no quorum, since no comparison is to come.
   */
  #awaitsLeapCheck(): boolean {
    const { time, heartbeats } = this.#parts;
    if (!time.isLeapUnresolved) return false;
    return time.isLeapLong || (heartbeats.isAnyReachable && heartbeats.skewsMs().length === 0);
  }

  /** Applies the measured skew. To be called every 50 ms. */
  review(): void {
    if (!this.#hasWaited && this.#ringSize() > 0) this.#wait();
    const { time, outbox, clockSkewMsMax } = this.#parts;
    const measuredMs = this.#measuredMs();
    if (measuredMs !== undefined) {
      this.#isCompared = true;
      time.correct(Math.abs(measuredMs) > SKEW_DEAD_BAND_MS ? measuredMs : 0);
    } else if (this.#isComparable() || this.#awaitsPeerClock()) {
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
    const isConfirmedByPeer = heartbeats.skewsMs().some((skewMs) => skewMs >= -clockSkewMsMax);
    this.#hasWaited = ++this.#rounds >= (isConfirmedByPeer ? COMPARISON_ROUNDS : CLOCK_AHEAD_ROUNDS);
  }

  /**
   * The correction for this node's clock in ms; `undefined` if unknown. Normally this is the median skew of
   * three or more clocks, because two clocks cannot show which one is wrong. One peer is enough if:
   * - The two clocks agree, and either the ring has two members or the wait for a third clock has timed out.
   * - This node's clock jumped forward, and the peer agrees with the time before or after the jump. In a
   *   ring of two, a time in the first half of the jump will do: this node may also have been suspended.
   * - This node is starting in a ring of two. It takes the earlier time, which expires nothing too soon.
   */
  #measuredMs(): number | undefined {
    const { time, heartbeats, clockSkewMsMax } = this.#parts;
    const middleMs = heartbeats.clusterSkewMs();
    const isAwaited = !this.#isCompared || time.isLeapUnresolved;
    if (middleMs !== undefined && (isAwaited || this.#isAgreed(middleMs))) return middleMs;
    const isNear = (skewMs: number, otherMs: number) => Math.abs(skewMs - otherMs) <= clockSkewMsMax;
    const skewsMs = heartbeats.skewsMs();
    const areTwoEnough = this.#ringSize() === 2 || (this.#hasWaited && !this.#isCompared);
    if (areTwoEnough && skewsMs.some((skewMs) => isNear(skewMs, 0))) return 0;
    const isOldTime = (skewMs: number): boolean =>
      isNear(skewMs, time.addedMs) ||
      (this.#ringSize() === 2 && skewMs > time.addedMs && skewMs < time.addedMs / 2);
    if (time.isLeapUnresolved) return skewsMs.find((skewMs) => isNear(skewMs, 0) || isOldTime(skewMs));
    const isStartingInPair = this.#ringSize() === 2 && !this.#isCompared && !this.#hasWaited;
    return isStartingInPair ? skewsMs.find((skewMs) => skewMs < 0) : undefined;
  }

  /**
   * Whether a node in a ring of under three still awaits a peer's time, to check a forward clock jump. One of
   * two members waits until the other answers or leaves the ring: a wrong time would expire its locks.
   */
  #awaitsPeerClock(): boolean {
    const { time, heartbeats } = this.#parts;
    if (this.#awaitsLeapCheck() && this.#ringSize() === 2 && heartbeats.skewsMs().length === 0) return true;
    this.#unresolvedRounds = time.isLeapUnresolved ? this.#unresolvedRounds + 1 : 0;
    return time.isLeapUnresolved && heartbeats.isAnyReachable && this.#unresolvedRounds <= COMPARISON_ROUNDS;
  }

  /**
   * Whether the median clock skew can be trusted. The median must be close to the correction already applied
   * to this node's clock, or most nodes must agree with the median. A wrong median could move the time far
   * ahead and so expire every entry.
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

  /** Why this node cannot serve reads (checking TTLs needs a verified clock); `undefined` if it can. */
  readObstacle(now: Now): string | undefined {
    return this.isTimeKnown(now) ? undefined : "This node has not yet measured its clock skew";
  }

  /** The reason why this node's clock is unfit to assign versions to writes; `undefined` if it is fit. */
  writeObstacle(now: Now): string | undefined {
    const obstacle = this.readObstacle(now);
    if (obstacle !== undefined) return obstacle;
    // After the wall clock was set back, new version numbers are too far ahead for other replicas to accept.
    return this.#ringSize() !== 1 && this.#parts.clock.isImplausible(now.wallMs)
      ? "This node's clock was set back, so other replicas would reject its writes"
      : undefined;
  }

  #isComparable(): boolean {
    return this.#ringSize() >= CLOCKS_MIN;
  }

  #ringSize(): number {
    return this.#parts.cluster.ring?.members.length ?? 0;
  }
}
