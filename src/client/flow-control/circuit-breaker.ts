// Circuit breaker for a node that is connected but slow: low bandwidth, packet loss, a starved process. Such
// a node still answers heartbeats, so only calls reveal the problem.
//
// A timed-out attempt marks the node (opens the breaker) for two seconds, during which other nodes are tried
// first. Then a single call probes it (half-open). A timely reply closes the breaker; a timeout, then or soon
// after, doubles the period, up to eight seconds. A node that waits for a slow peer times out too, so only
// the worst of the marked nodes are ejected (link-table.ts).

/** The first and the longest ejection period. */
const EJECTED_MS_MIN = 2_000;
const EJECTED_MS_MAX = 8_000;
/** After this long without a timeout, the ejection period resets to its minimum. */
const RESET_MS = 10_000;
/** The time allowed for the probe. If the probe is cancelled, another follows after it. */
const PROBE_MS = 1_000;

/** The breaker state of one node. Times are monotonic milliseconds. */
export class CircuitBreaker {
  #needsProbe = false;
  #markedMs = Number.NEGATIVE_INFINITY;
  #ejectedMs = EJECTED_MS_MIN;
  /** The breaker is open until then. */
  #untilMs = Number.NEGATIVE_INFINITY;

  /** Whether other nodes are to be asked first, unless too many are marked. */
  isMarked(nowMs: number): boolean {
    return nowMs < this.#untilMs;
  }

  /** Whether this one was marked more often lately, or as often and before the other. */
  isWorseThan(other: CircuitBreaker): boolean {
    const more = this.#ejectedMs - other.#ejectedMs;
    return more > 0 || (more === 0 && this.#markedMs < other.#markedMs);
  }

  /** An attempt timed out. Attempts sent before the breaker last opened are ignored. */
  missed(sentMs: number, nowMs: number): void {
    if (sentMs <= this.#markedMs) return;
    const isFirst = nowMs > this.#untilMs + RESET_MS;
    this.#ejectedMs = isFirst ? EJECTED_MS_MIN : Math.min(EJECTED_MS_MAX, 2 * this.#ejectedMs);
    this.#needsProbe = true;
    this.#markedMs = nowMs;
    this.#untilMs = nowMs + this.#ejectedMs;
  }

  /** An attempt is sent. If the ejection period is over, this attempt is the probe. */
  sent(nowMs: number): void {
    if (this.#needsProbe && nowMs >= this.#untilMs) this.#untilMs = nowMs + PROBE_MS;
  }

  /** An attempt was answered in its time. */
  answered(sentMs: number, nowMs: number): void {
    if (!this.#needsProbe || sentMs <= this.#markedMs) return;
    this.#needsProbe = false;
    this.#untilMs = nowMs;
  }
}
