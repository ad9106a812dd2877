// Load shedding: the one decision to fail a call in the client, taken when the call reaches the head of its
// node's queue. The hard part is to tell an overload from callers that merely wait.
//
// 1. A burst, or any number of callers that each await their result, makes a backlog that does not grow. Its
//    calls wait for as long as their timeouts allow. Refusing them sooner would only make them call again.
// 2. A backlog that keeps growing until calls have waited half of their time is an overload. A long queue
//    then serves no more calls than a short one, so calls are shed after 3 % of their time. Calls with
//    a much longer timeout are spared until they too have waited half of it.
// 3. While calls are shed, callers that retry look like an overload. So shedding pauses regularly, and
//    resumes only if the backlog grows again.
//
// Shedding at the head also paces callers that retry at once, which a refusal on entry would not.

import type { QueuedCall } from "./call-queue.ts";

/** The shares of a call's timeout in rule 2. */
const LONG_WAIT = 1 / 2;
const SHORT_WAIT = 1 / 32;
/** The backlog is compared at this interval. Callers that obey `retryAfterMs` are back within one. */
const REVIEW_MS = 200;
/** The backlog grows if its peak rises by this factor in two intervals in a row. One rise may be a burst. */
const GROWTH_MIN = 1.02;
/** Shedding pauses after this long. For as long again, a short wait is enough for it to resume. */
const SHEDDING_MS = 1_500;
/**
 * So many late calls include one that is sent. Failing a whole backlog at once would leave the nodes idle.
 */
const SERVED_ONE_IN = 8;

/** Times are monotonic milliseconds. */
export class LoadShedding {
  #reviewMs = Number.NEGATIVE_INFINITY;
  /** The most open calls in this interval, and in the last. */
  #peak = 0;
  #lastPeak = Number.POSITIVE_INFINITY;
  #rises = 0;
  #count = 0;
  #sheddingUntilMs = Number.NEGATIVE_INFINITY;
  #shedMs = Number.NEGATIVE_INFINITY;
  /** The longest timeout of which this overload has used up half. */
  #timeoutMs = 0;

  /**
   * Whether to fail a call that is leaving its queue.
   * @param backlog All open calls of the client: waiting callers move from one node's queue to another's.
   */
  sheds({ queuedSinceMs, timeoutMs }: QueuedCall, backlog: number, nowMs: number): boolean {
    if (nowMs >= this.#reviewMs) this.#review(nowMs);
    if (backlog > this.#peak) this.#peak = backlog;
    const waited = (nowMs - queuedSinceMs) / timeoutMs;
    if (waited <= SHORT_WAIT) return false;
    const isOverloaded = this.isOverloaded(nowMs);
    if (waited > LONG_WAIT) this.#timeoutMs = isOverloaded ? Math.max(this.#timeoutMs, timeoutMs) : timeoutMs;
    if (LONG_WAIT * timeoutMs > this.#timeoutMs) return false;
    if (this.#rises >= 2 && (isOverloaded || waited > LONG_WAIT)) {
      this.#rises = 0;
      this.#sheddingUntilMs = nowMs + SHEDDING_MS;
    } else if (nowMs >= this.#sheddingUntilMs || queuedSinceMs - this.#shedMs > REVIEW_MS) return false;
    this.#shedMs = nowMs;
    return ++this.#count % SERVED_ONE_IN !== 0;
  }

  /** Whether calls are being shed, or were until shortly ago. */
  isOverloaded(nowMs: number): boolean {
    return nowMs < this.#sheddingUntilMs + SHEDDING_MS;
  }

  #review(nowMs: number): void {
    // After a gap, the queues were empty or the application was starting a burst.
    const isContinuous = nowMs < this.#reviewMs + REVIEW_MS;
    const hasRisen =
      this.#peak > GROWTH_MIN * this.#lastPeak && this.#shedMs < this.#reviewMs - REVIEW_MS / 2;
    this.#rises = isContinuous && hasRisen ? this.#rises + 1 : 0;
    this.#lastPeak = isContinuous ? this.#peak : Number.POSITIVE_INFINITY;
    this.#peak = 0;
    this.#reviewMs = nowMs + REVIEW_MS;
  }
}
