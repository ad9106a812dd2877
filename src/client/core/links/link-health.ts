// What a client knows of one node's health: when it was last heard from, and how fast it answers. The
// failover table (`requests/overdue-attempts.ts`) and the router read it.

import {
  PATIENCE_MS,
  RECONNECT_SILENCE_MS,
  SILENCE_MS,
  STALL_MS,
  TRANSFER_MS_PER_BYTE,
} from "../../../core/shared/failover-timing.ts";
import type { LinkLoad } from "../flow-control/link-load.ts";
import { SkewedAverage } from "../flow-control/skewed-average.ts";
import { CircuitBreaker } from "./circuit-breaker.ts";
import { MeanLatency, PeakLatency } from "./latency-and-clock-estimators.ts";

/** An attempt gets this much more time for each call in flight ahead of it. */
export const ATTEMPT_MS_PER_CALL_BEFORE = 1;
export const ATTEMPT_MS_TOTAL_MAX = 2_000;
/** The time that an attempt gets until the node's latency has been measured. */
const ATTEMPT_MS_START = 150;

export interface ClusterLatency {
  /** The median of the connected nodes' tail latencies. */
  readonly usualLatencyMs: number;
  /** A latency that every connected node has recently reached. */
  readonly commonPeakMs: number;
}

export class LinkHealth {
  readonly #load: LinkLoad;
  lastHeardMs = 0;
  /** When the first request since `lastHeardMs` was sent; `Infinity` if none was. */
  #owesSinceMs = Number.POSITIVE_INFINITY;
  /** When the node was last heard from after a stall. */
  #resumedMs = Number.NEGATIVE_INFINITY;
  /** When the latest large frame was first and last seen to move. */
  #transferSinceMs = Number.NEGATIVE_INFINITY;
  #progressMs = Number.NEGATIVE_INFINITY;
  /** When the node last answered a call that had waited for long. */
  #lateAnswerMs = Number.NEGATIVE_INFINITY;
  /** When the node last finished a write that it coordinated. */
  writtenMs = Number.NEGATIVE_INFINITY;
  /** False while the node is silent. It is tried last meanwhile. */
  isResponsive = true;
  /** Kept across reconnections, because a bad network path outlives a connection. */
  readonly circuitBreaker = new CircuitBreaker();
  /** Tail latency in ms, roughly p99. Timeouts count as samples, so a node that slows down gets more time. */
  readonly latency = new SkewedAverage({ start: ATTEMPT_MS_START / 4, rise: 0.25, fall: 0.01 });
  readonly meanLatency = new MeanLatency();
  readonly peakLatency = new PeakLatency();

  constructor(load: LinkLoad) {
    this.#load = load;
  }

  expectReply(nowMs: number): void {
    if (nowMs < this.#owesSinceMs) this.#owesSinceMs = nowMs;
  }

  heard(nowMs: number): void {
    if (this.#isStalled(nowMs)) this.#resumedMs = nowMs;
    this.#owesSinceMs = Number.POSITIVE_INFINITY;
    this.lastHeardMs = nowMs;
    this.isResponsive = true;
  }

  /** Records that a part of a large frame has crossed the connection. */
  progressed(nowMs: number): void {
    if (this.lastHeardMs > this.#progressMs) this.#transferSinceMs = nowMs;
    this.#progressMs = nowMs;
    this.heard(nowMs);
  }

  /** Whether a large frame is moving that may hold a request sent at `sentMs`, or its reply. */
  mayBeTransferring(sentMs: number, nowMs: number): boolean {
    return sentMs <= this.#transferSinceMs && nowMs - this.#progressMs < SILENCE_MS;
  }

  /** Whether the node is fit to fail over to. Nodes that have stalled together resume one after another. */
  isRunning(nowMs: number): boolean {
    return !this.#isStalled(nowMs) && nowMs - this.#resumedMs >= STALL_MS && !this.isEjected(nowMs);
  }

  /** After this much silence the client reconnects. That would only add to the work of a busy node. */
  get silenceMsMax(): number {
    return RECONNECT_SILENCE_MS * (this.isWorkingOffBacklog(this.lastHeardMs) ? 3 : 1);
  }

  /** Whether late answers keep arriving. A node that is frozen, or cut off from its peers, sends none. */
  isWorkingOffBacklog(nowMs: number): boolean {
    return nowMs - this.#lateAnswerMs < PATIENCE_MS;
  }

  #isStalled(nowMs: number): boolean {
    return nowMs - this.#owesSinceMs >= STALL_MS + this.#load.base.ms;
  }

  /** Whether the node stays much slower than its peers, which are then tried first. */
  isEjected(nowMs: number): boolean {
    return this.circuitBreaker.isOpen(nowMs, this.#load.inFlight > 0);
  }

  /** Whether new calls prefer other nodes, because this one is silent or ejected. */
  isAvoided(nowMs: number): boolean {
    return !this.isResponsive || this.isEjected(nowMs);
  }

  took(ms: number): void {
    this.latency.sample(ms);
    this.meanLatency.sample(ms);
  }

  answered(sentMs: number, nowMs: number): void {
    this.took(nowMs - sentMs);
    this.peakLatency.sample(nowMs - sentMs);
    if (nowMs - sentMs >= SILENCE_MS + this.#load.base.ms) this.#lateAnswerMs = nowMs;
    this.circuitBreaker.succeeded(sentMs);
  }

  /** The highest recent latency, beyond the unloaded one. */
  get peakDelayMs(): number {
    return this.peakLatency.ms - this.#load.base.ms;
  }

  /**
   * After how long an attempt is overdue, and a write may no longer start. The time grows with this node's
   * latency, up to a cap, so that a slow node shows. The cap is based on the median latency of all nodes, and
   * is raised for a node with a long network round trip. If all nodes have recently been slow, the time stays
   * long, so that they need not refuse writes as late.
   */
  attemptMs(bytes: number, { usualLatencyMs, commonPeakMs }: ClusterLatency): number {
    // Tail latencies fall only with further calls, so a past episode would leave no time to fail over.
    const recentMs = Math.max(PATIENCE_MS, 2 * this.peakLatency.ms);
    const fairMs = Math.max(Math.min(4 * usualLatencyMs, recentMs), SILENCE_MS + 2 * this.#load.base.ms);
    const usualMs = Math.max(
      SILENCE_MS,
      Math.min(4 * this.latency.value, fairMs),
      Math.min(PATIENCE_MS, 4 * commonPeakMs),
    );
    const queuedMs = this.#load.inFlight * ATTEMPT_MS_PER_CALL_BEFORE;
    return Math.min(ATTEMPT_MS_TOTAL_MAX, usualMs + queuedMs) + bytes * TRANSFER_MS_PER_BYTE;
  }
}
