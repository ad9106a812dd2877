// The latency of a node without load: the lowest of its recent replies.

/** A sample counts for one or two periods of this length. */
const PERIOD_MS = 30_000;
/** The cap on the estimate, so that a long overload is not mistaken for a slow network. */
const BASE_MS_MAX = 200;

export class BaseLatency {
  #lowestMs = BASE_MS_MAX;
  #olderMs = BASE_MS_MAX;
  #sinceMs = Number.NEGATIVE_INFINITY;

  get ms(): number {
    return Math.min(this.#lowestMs, this.#olderMs);
  }

  sample(latencyMs: number, nowMs: number): void {
    if (nowMs - this.#sinceMs > PERIOD_MS) {
      this.#olderMs = this.#lowestMs;
      this.#lowestMs = BASE_MS_MAX;
      this.#sinceMs = nowMs;
    }
    if (latencyMs < this.#lowestMs) this.#lowestMs = latencyMs;
  }
}
