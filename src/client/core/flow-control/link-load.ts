// The load that a client puts on one node: the requests in flight, their window, and the calls that wait for
// it.

import { changeBytes } from "../../../core/replica/compute-write-effect.ts";
import type { CallRequest, GetOptions } from "../contract/state-machine-types.ts";
import { CallQueue } from "./call-queue.ts";
import { CongestionWindow } from "./congestion-window.ts";
import { SkewedAverage } from "./skewed-average.ts";

/** The fixed overhead of an attempt in bytes, besides its value. */
export const ATTEMPT_BYTES = 512;

export class LinkLoad {
  readonly #bytesMax: number;
  /** The number of unanswered attempts on this link. */
  inFlight = 0;
  /** The bytes of all unanswered requests and their expected replies, including long polls. */
  bytesInFlight = 0;
  /** Calls that wait for room in the congestion window. */
  readonly queue = new CallQueue();
  readonly window = new CongestionWindow();
  /** When the last call was sent to this node. */
  usedMs = Number.NEGATIVE_INFINITY;
  /** The expected reply size. Starts high, which limits concurrent reads until real sizes are known. */
  readonly answerBytes = new SkewedAverage({ start: 256 * 1024, rise: 0.5, fall: 0.125 });

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  sent(bytes: number, nowMs: number): void {
    this.usedMs = nowMs;
    this.inFlight += 1;
    this.bytesInFlight += bytes;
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

  /** Whether there is room for an attempt of this size. An idle link always takes one, however large. */
  hasRoom(bytes: number): boolean {
    if (this.inFlight === 0) return true;
    return this.inFlight < this.window.size && this.hasRoomAside(bytes);
  }

  hasRoomAside(bytes: number): boolean {
    return this.bytesInFlight + bytes <= this.#bytesMax;
  }

  /** The bytes that a request adds to this link's in-flight total: its own size plus its expected reply. */
  weightOf(request: CallRequest): number {
    return request.kind === "get" ? this.answerWeight(request) : ATTEMPT_BYTES + requestBytes(request);
  }

  answerWeight({ want }: GetOptions): number {
    return want === "exists" ? ATTEMPT_BYTES : ATTEMPT_BYTES + Math.ceil(this.answerBytes.value);
  }
}

/** Returns the approximate size of a request on the wire, for flow control. */
export function requestBytes(request: CallRequest): number {
  if (request.kind === "write") return changeBytes(request.change);
  if (request.kind === "post") return request.payload.length;
  return "slots" in request ? request.slots.length * 2 : 0;
}
