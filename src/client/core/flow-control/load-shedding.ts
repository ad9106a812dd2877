// Load shedding: the one decision to fail a call in the client, taken when the call reaches the head of its
// node's queue. The hard part is to tell an overload from callers that merely wait.
//
//   calm --the backlog grows, and a call has waited half of its time--> shedding <--the backlog grows--+
//     ^                                                                    | after 1.5 s               |
//     +------------------------------ after 1.5 s ---------------------- probing ----------------------+
//
// calm      A burst, or callers that each await their result, make a backlog that does not grow. Its calls
//           wait for as long as their timeouts allow. Refusing them would only make them call again.
// shedding  A long queue serves no more calls than a short one, so calls are shed after 3 % of their time.
//           Calls with a much longer timeout are exempt until they too have waited half of it.
// probing   Callers that retry look like an overload, so no call is shed until the backlog grows again.
//
// Shedding at the head also paces callers that retry at once, which a refusal on entry would not.

import type { QueuedCall } from "./call-queue.ts";

/** The shares of a call's timeout after which shedding begins, and after which it is shed. */
const LONG_WAIT = 1 / 2;
const SHORT_WAIT = 1 / 32;
/** The backlog is compared at this interval. Callers that obey `retryAfterMs` are back within one. */
const REVIEW_MS = 200;
/** The backlog grows if its peak rises by this factor in two intervals in a row. One rise may be a burst. */
const GROWTH_MIN = 1.02;
/** How long the states `shedding` and `probing` last. */
const STATE_MS = 1_500;
/**
 * So many late calls include one that is sent. Failing a whole backlog at once would leave the nodes idle.
 */
const SERVED_ONE_IN = 8;

export type SheddingState = "calm" | "shedding" | "probing";

type LateCall = Pick<QueuedCall, "queuedSinceMs" | "timeoutMs">;

/** Times are monotonic milliseconds. */
export class LoadShedding {
  readonly #backlog = new BacklogTrend();
  /** When the state `shedding` last began. */
  #beganMs = Number.NEGATIVE_INFINITY;
  /** The last call that was late enough to be shed, and how many there were. */
  #lateMs = Number.NEGATIVE_INFINITY;
  #lateCount = 0;
  /** The longest timeout of which this overload has used up half. */
  #timeoutMs = 0;

  stateAt(nowMs: number): SheddingState {
    if (nowMs < this.#beganMs + STATE_MS) return "shedding";
    return nowMs < this.#beganMs + 2 * STATE_MS ? "probing" : "calm";
  }

  /**
   * Records a call that is leaving its queue, and returns whether to fail it.
   * @param backlog All open calls of the client: waiting callers move from one node's queue to another's.
   */
  maybeShed({ queuedSinceMs, timeoutMs }: LateCall, backlog: number, nowMs: number): boolean {
    this.#backlog.sample(backlog, { nowMs, shedMs: this.#lateMs });
    const waited = (nowMs - queuedSinceMs) / timeoutMs;
    if (waited <= SHORT_WAIT) return false;
    const state = this.stateAt(nowMs);
    if (waited > LONG_WAIT)
      this.#timeoutMs = state === "calm" ? timeoutMs : Math.max(this.#timeoutMs, timeoutMs);
    if (LONG_WAIT * timeoutMs > this.#timeoutMs) return false;
    if (this.#backlog.isGrowing && (state !== "calm" || waited > LONG_WAIT)) {
      this.#backlog.reset();
      this.#beganMs = nowMs;
    } else if (state !== "shedding" || queuedSinceMs - this.#lateMs > REVIEW_MS) {
      // A call that was queued long after the last late one belongs to a new burst.
      return false;
    }
    this.#lateMs = nowMs;
    return ++this.#lateCount % SERVED_ONE_IN !== 0;
  }
}

/** Compares the most open calls of consecutive intervals. */
class BacklogTrend {
  #reviewMs = Number.NEGATIVE_INFINITY;
  #peak = 0;
  #lastPeak = Number.POSITIVE_INFINITY;
  #rises = 0;

  get isGrowing(): boolean {
    return this.#rises >= 2;
  }

  reset(): void {
    this.#rises = 0;
  }

  /** `shedMs` is when a call was last shed. A rise right after that may be its caller's retry. */
  sample(backlog: number, { nowMs, shedMs }: Record<"nowMs" | "shedMs", number>): void {
    if (nowMs >= this.#reviewMs) {
      // After a gap, the queues were empty or the application was starting a burst.
      const isContinuous = nowMs < this.#reviewMs + REVIEW_MS;
      const hasRisen = this.#peak > GROWTH_MIN * this.#lastPeak && shedMs < this.#reviewMs - REVIEW_MS / 2;
      this.#rises = isContinuous && hasRisen ? this.#rises + 1 : 0;
      this.#lastPeak = isContinuous ? this.#peak : Number.POSITIVE_INFINITY;
      this.#peak = 0;
      this.#reviewMs = nowMs + REVIEW_MS;
    }
    if (backlog > this.#peak) this.#peak = backlog;
  }
}
