// Circuit breaker for a fault that persists, such as a node that answers heartbeats but stays slow.
//
// One failure does not open it: after a single stall, avoiding the node would cost more than the stall did.
// It opens when a request that was sent after that failure fails too, briefly at first and twice as long
// with each repetition. So the reaction never lasts much longer than the fault has.

const OPEN_MS_MIN = 125;
const OPEN_MS_MAX = 8_000;
/** A failure counts as a first one again when the breaker has been closed for this long. */
const RESET_MS = 2_000;

/** Times are monotonic milliseconds. */
export class CircuitBreaker {
  #failedMs = Number.NEGATIVE_INFINITY;
  #openMs = 0;
  #needsProbe = false;

  /** After its period the breaker is half-open: it lets one request through at a time, until one succeeds. */
  isOpen(nowMs: number, isProbeInFlight: boolean): boolean {
    return this.#needsProbe && (isProbeInFlight || nowMs < this.#failedMs + this.#openMs);
  }

  /** Whether a failure of this request would be a repeated one. */
  wouldOpen(sentMs: number, nowMs: number): boolean {
    const closedMs = this.#failedMs + this.#openMs;
    return sentMs >= closedMs && nowMs < closedMs + RESET_MS;
  }

  /** Ignores a request that was sent before the last failure, or while the breaker was open. */
  failed(sentMs: number, nowMs: number): void {
    if (sentMs < this.#failedMs + this.#openMs) return;
    this.#needsProbe = this.wouldOpen(sentMs, nowMs);
    this.#openMs = this.#needsProbe ? Math.min(OPEN_MS_MAX, Math.max(OPEN_MS_MIN, 2 * this.#openMs)) : 0;
    this.#failedMs = nowMs;
  }

  succeeded(sentMs: number): void {
    if (sentMs > this.#failedMs) this.#needsProbe = false;
  }
}
