// Per-node estimators, fed by replies: clock offset and latency. All are deterministic.

/** How many samples of a node's clock are kept: four seconds of heartbeats. Older ones suffer from drift. */
const OFFSET_SAMPLES_MAX = 16;
/** A safety margin for clock drift: two clocks drift apart by at most 1 ms in four seconds. */
const DRIFT_MARGIN_MS = 1;

/**
 * Estimates a node's monotonic clock from the client's. The estimate is never ahead of the node's clock.
 *
 * Each heartbeat reply carries the node's clock reading. The reply takes time to arrive, so the reading minus
 * the local arrival time underestimates the offset. The largest sample is therefore the best one. A request
 * deadline converted with this offset may expire slightly early on the node, but never late.
 */
export class ClockOffset {
  readonly #samples: number[] = [];
  #next = 0;
  #offsetMs = Number.NEGATIVE_INFINITY;

  get isKnown(): boolean {
    return this.#samples.length > 0;
  }

  /** Records the node's clock reading from a heartbeat that was sent at `sentMs`. */
  sample(remoteMs: number, { sentMs, receivedMs }: { sentMs: number; receivedMs: number }): void {
    // Start over if the estimate is ahead of the node's real clock, as happens after that clock was paused.
    if (this.#offsetMs > remoteMs - sentMs + DRIFT_MARGIN_MS) this.reset();
    this.#samples[this.#next] = remoteMs - receivedMs;
    this.#next = (this.#next + 1) % OFFSET_SAMPLES_MAX;
    this.#offsetMs = Math.max(...this.#samples);
  }

  /**
   * Converts a local monotonic time to the node's clock, in whole ms. Returns 0 ("no deadline" in a request)
   * only before the first sample.
   */
  toRemoteMs(localMs: number): number {
    if (!this.isKnown) return 0;
    return Math.max(1, Math.floor(localMs + this.#offsetMs - DRIFT_MARGIN_MS));
  }

  /** Drops all samples, because another process may now answer at the address. */
  reset(): void {
    this.#samples.length = 0;
    this.#next = 0;
    this.#offsetMs = Number.NEGATIVE_INFINITY;
  }
}

/** A node that is short of CPU time is slow in bursts. So a slow reply is remembered for seconds. */
const PEAK_HALF_LIFE_MS = 2_000;

/** The highest recent latency of a node. It decays with time, however many fast replies follow. */
export class PeakLatency {
  #ms = 0;
  #sinceMs: number | undefined;

  get ms(): number {
    return this.#ms;
  }

  sample(ms: number): void {
    if (ms > this.#ms) this.#ms = ms;
  }

  /** Returns the peak, and lowers it by the time since the last call. */
  decay(nowMs: number): number {
    const ms = this.#ms;
    this.#ms *= 0.5 ** ((nowMs - (this.#sinceMs ?? nowMs)) / PEAK_HALF_LIFE_MS);
    this.#sinceMs = nowMs;
    return ms;
  }
}

/** A node's moving average latency. It is 0 before the first sample, so that unmeasured nodes get tried. */
export class MeanLatency {
  ms = 0;

  sample(ms: number): void {
    this.ms += this.ms === 0 ? ms : (ms - this.ms) * 0.2;
  }
}
