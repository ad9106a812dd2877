// A client's estimate of the cluster's wall time, which is the median of the nodes' clocks. Nodes compute it
// in the same way (`core/liveness/heartbeats.ts`). One wrong clock, even the client's own, has no effect.

/** The assumed maximum drift between clocks, as a fraction of the time since a sample. */
const DRIFT = 0.0005;

interface Sample {
  /** The node's wall clock minus this process's monotonic clock. */
  readonly offsetMs: number;
  readonly errorMs: number;
  readonly atMs: number;
}

export class ClusterClock {
  readonly #samples = new Map<string, Sample>();
  #median: Sample | undefined;

  /** Records a clock sample from a heartbeat reply, unless the previous sample is more precise. */
  heard(
    address: string,
    { sentMs, wallMs }: { readonly sentMs: number; readonly wallMs: number },
    nowMs: number,
  ): void {
    const tripMs = Math.max(0, nowMs - sentMs);
    const sample = { offsetMs: wallMs - nowMs + tripMs / 2, errorMs: tripMs / 2, atMs: nowMs };
    const known = this.#samples.get(address);
    const isClose =
      known !== undefined &&
      Math.abs(sample.offsetMs - known.offsetMs) <= errorOf(known, nowMs) + sample.errorMs;
    if (isClose && errorOf(known, nowMs) < sample.errorMs) return;
    this.#samples.set(address, sample);
    this.#updateMedian();
  }

  /** Drops the clock sample of a node that has disconnected. */
  forget(address: string): void {
    if (this.#samples.delete(address)) this.#updateMedian();
  }

  /** The cluster's wall time in whole milliseconds; `undefined` before the first sample. */
  wallMs(nowMs: number): number | undefined {
    return this.#median === undefined ? undefined : Math.floor(nowMs + this.#median.offsetMs);
  }

  /** How far {@link wallMs} may be off: half of a heartbeat's round trip, plus clock drift since then. */
  errorMs(nowMs: number): number {
    return this.#median === undefined ? Number.POSITIVE_INFINITY : errorOf(this.#median, nowMs);
  }

  /** Picks the median clock. Of two middle ones it picks the earlier, as nodes reject future timestamps. */
  #updateMedian(): void {
    const samples = [...this.#samples.values()].sort((a, b) => a.offsetMs - b.offsetMs);
    this.#median = samples[(samples.length - 1) >> 1];
  }
}

function errorOf({ errorMs, atMs }: Sample, nowMs: number): number {
  return errorMs + (nowMs - atMs) * DRIFT;
}
