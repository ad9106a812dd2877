// A client's estimate of the cluster's wall time: the median of the nodes' clocks, as the nodes themselves
// compute it (`core/node/heartbeats.ts`). One wrong clock, including this process's, has no effect.

/** The assumed maximum drift between clocks, as a fraction of the time since a sample. */
const DRIFT = 0.0005;

interface Sample {
  /** The node's wall clock minus this process's monotonic clock, and its error bound. */
  readonly offsetMs: number;
  readonly errorMs: number;
  readonly atMs: number;
}

/** Keeps the best clock sample of each node. Times are monotonic milliseconds. */
export class ClusterClock {
  readonly #samples = new Map<string, Sample>();
  /** The median sample. */
  #middle: Sample | undefined;

  /** A heartbeat was answered. */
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
    this.#decide();
  }

  /** The node is not connected any more. */
  forget(address: string): void {
    if (this.#samples.delete(address)) this.#decide();
  }

  /** In whole milliseconds; `undefined` before the first sample. */
  wallMs(nowMs: number): number | undefined {
    return this.#middle === undefined ? undefined : Math.floor(nowMs + this.#middle.offsetMs);
  }

  /** The error bound of {@link wallMs}: a round trip does not show which direction was slow. */
  errorMs(nowMs: number): number {
    return this.#middle === undefined ? Number.POSITIVE_INFINITY : errorOf(this.#middle, nowMs);
  }

  /** Takes the lower median, so that no node rejects this client's versions as being in the future. */
  #decide(): void {
    const samples = [...this.#samples.values()].sort((a, b) => a.offsetMs - b.offsetMs);
    this.#middle = samples[(samples.length - 1) >> 1];
  }
}

function errorOf({ errorMs, atMs }: Sample, nowMs: number): number {
  return errorMs + (nowMs - atMs) * DRIFT;
}
