// The cluster's wall time, as a client can know it: the middle one of its nodes' clocks, which is how they
// tell it themselves (`core/node/heartbeats.ts`). One clock that is wrong, this process's own included,
// changes nothing.

/** Clocks that run alike drift by less than this much of the time since a measurement. */
const DRIFT = 0.0005;

interface Sample {
  /** The node's wall clock less this process's monotonic one, and by how much it may be off. */
  readonly offsetMs: number;
  readonly errorMs: number;
  readonly atMs: number;
}

/** See the top of the file. Fed with monotonic milliseconds. */
export class ClusterClock {
  readonly #samples = new Map<string, Sample>();
  /** The one that tells the time. */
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

  /** Whole milliseconds, as clocks tell them; `undefined` until a node has told the time. */
  wallMs(nowMs: number): number | undefined {
    return this.#middle === undefined ? undefined : Math.floor(nowMs + this.#middle.offsetMs);
  }

  /** By how much that may be off: a heartbeat that took long does not say which way took long. */
  errorMs(nowMs: number): number {
    return this.#middle === undefined ? Number.POSITIVE_INFINITY : errorOf(this.#middle, nowMs);
  }

  /** Of two the one that is behind: nobody refuses its versions for being ahead. */
  #decide(): void {
    const samples = [...this.#samples.values()].sort((a, b) => a.offsetMs - b.offsetMs);
    this.#middle = samples[(samples.length - 1) >> 1];
  }
}

function errorOf({ errorMs, atMs }: Sample, nowMs: number): number {
  return errorMs + (nowMs - atMs) * DRIFT;
}
