// The state of a client's link to one address: the connection phase, which `connection-pool.ts` changes, and
// the load on the link, which the methods here change.

import type { ErrorCode } from "../../../base/errors.ts";
import type { RingId } from "../../../base/ids.ts";
import { NO_LANE } from "../../../core/cluster/version-lanes.ts";
import { changeBytes } from "../../../core/replica/compute-write-effect.ts";
import {
  PATIENCE_MS,
  RECONNECT_SILENCE_MS,
  SILENCE_MS,
  STALL_MS,
  TRANSFER_MS_PER_BYTE,
} from "../../../core/shared/failover-timing.ts";
import type { Now } from "../../../core/state-machine.ts";
import type { CallRequest, GetOptions } from "../contract/state-machine-types.ts";
import type { ClientTiming } from "../contract/timeouts-and-limits.ts";
import { CallQueue } from "../flow-control/call-queue.ts";
import { CongestionWindow } from "../flow-control/congestion-window.ts";
import { CircuitBreaker } from "./circuit-breaker.ts";
import { ClockOffset, MeanLatency, PeakLatency, SkewedAverage } from "./latency-and-clock-estimators.ts";

/**
 * The phases of a connection: `unused` until a call needs it, `waiting` to be dialled, `dialling`, `greeting`
 * (connected, first heartbeat not answered yet), and `up`. Calls are sent only when it is `up`. Each request
 * states its deadline by the node's clock, and the client learns that clock from the heartbeat reply.
 */
export type LinkPhase = "unused" | "waiting" | "dialling" | "greeting" | "up";

/** Why the last connection to an address failed. */
export interface LinkFailure {
  readonly code: ErrorCode;
  readonly reason: string;
}

/** The fixed overhead of an attempt in bytes, besides its value. */
export const ATTEMPT_BYTES = 512;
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

export class NodeLink {
  readonly address: string;
  readonly #timing: ClientTiming;
  phase: LinkPhase = "unused";
  /** Whether the link is kept open even when no call needs it. */
  isPersistent = false;
  /** When the link's next action is due: a dial, a dial's timeout, or a heartbeat, depending on `phase`. */
  nextMs: number;
  /** Upper bound of the next pause before dialling. */
  backoffMs: number;
  dialledMs = Number.NEGATIVE_INFINITY;
  failedMs = Number.NEGATIVE_INFINITY;
  failure: LinkFailure | undefined;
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
  pingedMs = Number.NEGATIVE_INFINITY;
  /** When the last call was sent to this node. */
  usedMs = Number.NEGATIVE_INFINITY;
  leaseGrantedMs = Number.NEGATIVE_INFINITY;
  /** Whether the client is skipping heartbeats on this idle link. If so, the node's silence is no failure. */
  isResting = false;
  /** The capabilities that the node announced when the connection opened. */
  capabilities: readonly string[] | "all" = [];

  /** Set while a topology update from this node could not be applied: its ring ID and arrival time. */
  mismatch: { readonly ringId: RingId; readonly sinceMs: number } | undefined;

  /** False while the node is silent (`requests/overdue-attempts.ts`). It is tried last meanwhile. */
  isResponsive = true;
  /** Kept across reconnections, because a bad network path outlives a connection. */
  readonly circuitBreaker = new CircuitBreaker();
  /** The number of unanswered attempts on this link. */
  inFlight = 0;
  /** The bytes of all unanswered requests and their expected replies, including long polls. */
  bytesInFlight = 0;
  /** Calls that wait for room in the congestion window. */
  readonly queue = new CallQueue();
  readonly window = new CongestionWindow();
  readonly clock = new ClockOffset();
  /** Tail latency in ms, roughly p99. Timeouts count as samples, so a node that slows down gets more time. */
  readonly latency: SkewedAverage;
  readonly meanLatency = new MeanLatency();
  readonly peakLatency = new PeakLatency();
  /** The expected reply size. Starts high, which limits concurrent reads until real sizes are known. */
  readonly answerBytes = new SkewedAverage({ start: 256 * 1024, rise: 0.5, fall: 0.125 });
  /**
   * How many writes the client has reported on this connection as missed by some replica. Each report
   * includes the count so far, so the node can tell when an earlier report was lost.
   */
  namedCount = 0;
  /** The versions that the node has granted to this client, with its latest heartbeat reply. */
  lane = NO_LANE;
  /** What is left of {@link ClientTiming.warmUpSets}. The next connection may reach a new process. */
  warmUpSets: number;

  constructor(address: string, timing: ClientTiming, nowMs: number) {
    this.address = address;
    this.#timing = timing;
    this.nextMs = nowMs;
    this.backoffMs = timing.redialMsMin;
    this.warmUpSets = timing.warmUpSets;
    this.latency = new SkewedAverage({ start: ATTEMPT_MS_START / 4, rise: 0.25, fall: 0.01 });
  }

  /** Resets the per-connection state. */
  disconnected(): void {
    this.isResting = false;
    this.namedCount = 0;
    this.warmUpSets = this.#timing.warmUpSets;
    this.clock.reset();
  }

  can(capability: string | undefined): boolean {
    return capability === undefined || this.capabilities === "all" || this.capabilities.includes(capability);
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
    return nowMs - this.#owesSinceMs >= STALL_MS + this.window.baseMs;
  }

  /** Whether the node stays much slower than its peers, which are then tried first. */
  isEjected(nowMs: number): boolean {
    return this.circuitBreaker.isOpen(nowMs, this.inFlight > 0);
  }

  /** Whether new calls prefer other nodes, because this one is silent or ejected. */
  isAvoided(nowMs: number): boolean {
    return !this.isResponsive || this.isEjected(nowMs);
  }

  took(ms: number): void {
    this.latency.sample(ms);
    this.meanLatency.sample(ms);
  }

  sent(bytes: number, nowMs: number): void {
    this.usedMs = nowMs;
    this.inFlight += 1;
    this.bytesInFlight += bytes;
    this.expectReply(nowMs);
  }

  /** Frees an ended attempt's share of the congestion window. */
  release(bytes: number): void {
    this.inFlight -= 1;
    this.bytesInFlight -= bytes;
  }

  /**
   * Records a sent request that does not count towards the congestion window or the latency statistics. That
   * is a long poll, or a write that the client sends directly to a key's second or third replica.
   */
  sentAside(bytes: number, nowMs: number): void {
    this.usedMs = nowMs;
    this.bytesInFlight += bytes;
  }

  releaseAside(bytes: number): void {
    this.bytesInFlight -= bytes;
  }

  /** Records a reply's latency. `ownMs` is how much of it may be event-loop lag in this process. */
  answered(sentMs: number, { monoMs }: Now, ownMs: number): void {
    this.took(monoMs - sentMs);
    this.peakLatency.sample(monoMs - sentMs);
    if (monoMs - sentMs >= SILENCE_MS + this.window.baseMs) this.#lateAnswerMs = monoMs;
    this.circuitBreaker.succeeded(sentMs);
    this.window.answered(sentMs, this.inFlight, monoMs, ownMs);
  }

  /** The highest recent latency, beyond the unloaded one. */
  get peakDelayMs(): number {
    return this.peakLatency.ms - this.window.baseMs;
  }

  /** Whether there is room for an attempt of this size. An idle link always takes one, however large. */
  hasRoom(bytes: number): boolean {
    if (this.inFlight === 0) return true;
    return this.inFlight < this.window.size && this.hasRoomAside(bytes);
  }

  hasRoomAside(bytes: number): boolean {
    return this.bytesInFlight + bytes <= this.#timing.linkBytesMax;
  }

  /** The bytes that a request adds to this link's in-flight total: its own size plus its expected reply. */
  weightOf(request: CallRequest): number {
    return request.kind === "get" ? this.answerWeight(request) : ATTEMPT_BYTES + requestBytes(request);
  }

  answerWeight({ want }: GetOptions): number {
    return want === "exists" ? ATTEMPT_BYTES : ATTEMPT_BYTES + Math.ceil(this.answerBytes.value);
  }

  /**
   * After how long an attempt is overdue, and a write may no longer start. The time grows with this node's
   * latency, up to a cap, so that a slow node shows. The cap is based on the median latency of all nodes, and
   * is raised for a node with a long network round trip. If all nodes have recently been slow, the time stays
   * long, so that they need not refuse writes as late.
   */
  attemptMs(bytes: number, { usualLatencyMs, commonPeakMs }: ClusterLatency): number {
    const fairMs = Math.max(4 * usualLatencyMs, SILENCE_MS + 2 * this.window.baseMs);
    const usualMs = Math.max(
      SILENCE_MS,
      Math.min(4 * this.latency.value, fairMs),
      Math.min(PATIENCE_MS, 4 * commonPeakMs),
    );
    const queuedMs = this.inFlight * ATTEMPT_MS_PER_CALL_BEFORE;
    return Math.min(ATTEMPT_MS_TOTAL_MAX, usualMs + queuedMs) + bytes * TRANSFER_MS_PER_BYTE;
  }
}

/** Returns the approximate size of a request on the wire, for flow control. */
export function requestBytes(request: CallRequest): number {
  if (request.kind === "write") return changeBytes(request.change);
  if (request.kind === "post") return request.payload.length;
  return "slots" in request ? request.slots.length * 2 : 0;
}
