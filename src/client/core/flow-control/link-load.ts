// The load that a client puts on one node: the requests in flight, their window, and the calls that wait for
// it.

import { changeBytes } from "../../../core/replica/compute-write-effect.ts";
import { PATIENCE_MS } from "../../../core/shared/failover-timing.ts";
import type { CallRequest, GetOptions } from "../contract/state-machine-types.ts";
import { BaseLatency } from "./base-latency.ts";
import { CallQueue } from "./call-queue.ts";
import { CALLS_MIN, CongestionWindow, SIZE_MIN } from "./congestion-window.ts";
import { SkewedAverage } from "./skewed-average.ts";

/** The fixed overhead of an attempt in bytes, besides its value. */
export const ATTEMPT_BYTES = 512;

/** A request costs the nodes as much as one plain read, and one more for so many bytes. */
const BYTES_PER_COST = 2_048;
/** The cost of a request that the node must agree on with its peers. */
const COORDINATED_COST = 3;

/**
 * So much of this process's lag counts as travel. All of it would be a loop: a larger window makes more lag.
 */
const OWN_LAG_SHARE = 2 / 3;

/** A request that counts in the window. */
export interface Charge {
  readonly sentMs: number;
  /** Its size, and that of its expected reply. */
  readonly bytes: number;
  readonly cost: number;
}

/** The arrival of a frame. `ownMs` is how much of its latency may be event-loop lag in this process. */
export interface Arrival {
  readonly nowMs: number;
  readonly ownMs: number;
}

export function costOf(bytes: number, isCoordinated: boolean): number {
  return (isCoordinated ? COORDINATED_COST : 1) + Math.floor(bytes / BYTES_PER_COST);
}

export class LinkLoad {
  readonly #bytesMax: number;
  /** The number of unanswered attempts on this link. */
  inFlight = 0;
  #costInFlight = 0;
  /** The bytes of all unanswered requests and their expected replies, including long polls. */
  bytesInFlight = 0;
  /** Calls that wait for room in the congestion window. */
  readonly queue = new CallQueue();
  readonly window = new CongestionWindow();
  /** The unloaded latency of any reply, and of one that waits for other nodes. These may be far away. */
  readonly base = new BaseLatency();
  readonly #coordinatedBase = new BaseLatency();
  /** When a request last found the link nearly idle, until its reply; and the latency of such a request. */
  #idleSentMs: number | undefined;
  #idleMs = 0;
  /** The recent latency of calls, without this process's own lag. */
  readonly latency = new SkewedAverage({ start: 0, rise: 0.2, fall: 0.2 });
  #answeredMs = Number.NEGATIVE_INFINITY;
  /** When the last call was sent to this node. */
  usedMs = Number.NEGATIVE_INFINITY;
  /** The expected reply size. Starts high, which limits concurrent reads until real sizes are known. */
  readonly #answerBytes = new SkewedAverage({ start: 256 * 1024, rise: 0.5, fall: 0.125 });
  #answerBytesMax = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  sent({ sentMs, bytes, cost }: Charge, nowMs: number): void {
    if (this.#costInFlight < SIZE_MIN) this.#idleSentMs = sentMs;
    this.usedMs = nowMs;
    this.inFlight += 1;
    this.#costInFlight += cost;
    this.bytesInFlight += bytes;
  }

  /** Adjusts the window to a reply. Call it before {@link release}. */
  answered({ sentMs, cost }: Charge, { nowMs, ownMs }: Arrival, isCoordinated: boolean): void {
    const latencyMs = nowMs - sentMs;
    const used = this.#costInFlight;
    this.#answeredMs = nowMs;
    this.latency.sample(Math.max(this.base.ms, latencyMs - ownMs));
    if (sentMs === this.#idleSentMs || latencyMs < this.#idleMs) this.#idleMs = latencyMs;
    if (sentMs === this.#idleSentMs) this.#idleSentMs = undefined;
    this.base.sample(latencyMs, nowMs);
    if (isCoordinated) this.#coordinatedBase.sample(latencyMs, nowMs);
    const baseMs = (isCoordinated ? this.#coordinatedBase : this.base).ms;
    this.window.answered({
      cost,
      latencyMs,
      travelMs: this.base.ms + baseMs + OWN_LAG_SHARE * Math.min(ownMs, latencyMs),
      idleMs: this.#idleMs,
      used,
    });
  }

  refused({ sentMs }: Charge, nowMs: number): void {
    this.#answeredMs = nowMs;
    this.window.refused(sentMs, nowMs);
  }

  /** Whether the node is answering, so that a queued call waits only for this client's other calls. */
  isMoving(nowMs: number): boolean {
    return nowMs - this.#answeredMs < PATIENCE_MS;
  }

  /** Frees an ended attempt's share of the congestion window. */
  release({ bytes, cost }: Charge): void {
    this.inFlight -= 1;
    this.#costInFlight -= cost;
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

  /** Whether there is room for an attempt of this size. An idle link always takes one, however large. */
  hasRoom(bytes: number): boolean {
    if (this.inFlight === 0) return true;
    return (this.inFlight < CALLS_MIN || this.#costInFlight < this.window.size) && this.hasRoomAside(bytes);
  }

  hasRoomAside(bytes: number): boolean {
    return this.bytesInFlight + bytes <= this.#bytesMax;
  }

  /** The bytes that a request adds to this link's in-flight total: its own size plus its expected reply. */
  weightOf(request: CallRequest): number {
    return request.kind === "get" ? this.answerWeight(request) : ATTEMPT_BYTES + requestBytes(request);
  }

  /** The cost of a read of this weight. Until a reply was that large, the weight is only a precaution. */
  readCost(bytes: number, { read }: GetOptions): number {
    return costOf(Math.min(bytes, this.#answerBytesMax), read === "quorum");
  }

  noteAnswer(bytes: number): void {
    this.#answerBytes.sample(bytes);
    if (bytes > this.#answerBytesMax) this.#answerBytesMax = bytes;
  }

  answerWeight({ want }: GetOptions): number {
    return want === "exists" ? ATTEMPT_BYTES : ATTEMPT_BYTES + Math.ceil(this.#answerBytes.value);
  }
}

/** Returns the approximate size of a request on the wire, for flow control. */
export function requestBytes(request: CallRequest): number {
  if (request.kind === "write") return changeBytes(request.change);
  if (request.kind === "post") return request.payload.length;
  return "slots" in request ? request.slots.length * 2 : 0;
}
