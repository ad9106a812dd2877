// Circuit breaker for a node that is connected but slow: low bandwidth, packet loss, a starved process. Such
// a node still answers heartbeats, so only calls reveal the problem.
//
// When a request times out, the node's breaker opens for two seconds, and other nodes are tried first. Then a
// single call probes the node (half-open). A timely reply closes the breaker. If the probe or a request soon
// after it times out, the period doubles, up to eight seconds.
//
// A healthy node also times out while it waits for a slow peer. So when many breakers are open, the client
// avoids only the worst of those nodes (connection-pool.ts).

/** How long a slow node is avoided at first. Repeated timeouts double the period, up to the maximum below. */
const EJECTED_MS_MIN = 2_000;
const EJECTED_MS_MAX = 8_000;
/** After this long without a timeout, the time for which a slow node is avoided resets to its minimum. */
const RESET_MS = 10_000;
/** How long the half-open breaker waits for its probe call before it allows another probe. */
const PROBE_MS = 1_000;

/** The breaker state of one node. Times are monotonic milliseconds. */
export class CircuitBreaker {
  #needsProbe = false;
  #markedMs = Number.NEGATIVE_INFINITY;
  #ejectedMs = EJECTED_MS_MIN;
  /** The circuit breaker is open until this time. */
  #untilMs = Number.NEGATIVE_INFINITY;

  /** Whether the breaker is open. The router then prefers other nodes, unless too many breakers are open. */
  isOpen(nowMs: number): boolean {
    return nowMs < this.#untilMs;
  }

  /** Ranks two slow nodes. The worse one has the longer breaker period or, on a tie, opened earlier. */
  isWorseThan(other: CircuitBreaker): boolean {
    const more = this.#ejectedMs - other.#ejectedMs;
    return more > 0 || (more === 0 && this.#markedMs < other.#markedMs);
  }

  /** Opens the breaker after a timeout. Ignores requests that were sent before it last opened. */
  missed(sentMs: number, nowMs: number): void {
    if (sentMs <= this.#markedMs) return;
    const isFirst = nowMs > this.#untilMs + RESET_MS;
    this.#ejectedMs = isFirst ? EJECTED_MS_MIN : Math.min(EJECTED_MS_MAX, 2 * this.#ejectedMs);
    this.#needsProbe = true;
    this.#markedMs = nowMs;
    this.#untilMs = nowMs + this.#ejectedMs;
  }

  /** Closes the breaker, and ignores the failures of requests that are sent up to `untilMs`. */
  excuse(untilMs: number): void {
    this.#needsProbe = false;
    this.#markedMs = untilMs;
    this.#untilMs = Number.NEGATIVE_INFINITY;
  }

  /** Records a sent request. The first one after the breaker's open period is the half-open probe. */
  sent(nowMs: number): void {
    if (this.#needsProbe && nowMs >= this.#untilMs) this.#untilMs = nowMs + PROBE_MS;
  }

  /** Closes the breaker after a timely reply. Ignores requests that were sent before it opened. */
  answered(sentMs: number, nowMs: number): void {
    if (!this.#needsProbe || sentMs <= this.#markedMs) return;
    this.#needsProbe = false;
    this.#untilMs = nowMs;
  }
}
