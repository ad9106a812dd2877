// This client's latest reads and writes of each key. The near cache uses them to tell whether a result may be
// older than what another call saw or wrote. Times are monotonic.

/** The most keys whose last read or write time is tracked. At the limit, the older half is dropped. */
const CALLED_MAX = 10_000;

interface Called {
  /** The number of this client's writes to the key that are in flight. */
  writes: number;
  /** When the last read or write of the key ended. */
  endedMs: number;
}

export class RecentCalls {
  /** The number of `clear` requests in flight. */
  clearsInFlight = 0;
  readonly #nowMs: () => number;
  /** Ordered by `endedMs`. */
  readonly #called = new Map<string, Called>();
  /** A call on any key may have ended at this time. */
  #floorMs = Number.NEGATIVE_INFINITY;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  isWriting(key: string): boolean {
    return this.clearsInFlight > 0 || (this.#called.get(key)?.writes ?? 0) > 0;
  }

  /** Whether a call on the key may have ended since that time. */
  hasEndedSince(key: string, sinceMs: number): boolean {
    return sinceMs <= Math.max(this.#floorMs, this.#called.get(key)?.endedMs ?? Number.NEGATIVE_INFINITY);
  }

  /** Records that a call on all keys has ended. */
  noteAll(): void {
    this.#floorMs = this.#nowMs();
  }

  /** Records that a read of the key ended (`writes` is 0), or that a write began (1) or ended (-1). */
  note(key: string, writes: -1 | 0 | 1): void {
    const called = this.#called.get(key) ?? { writes: 0, endedMs: 0 };
    called.writes += writes;
    called.endedMs = this.#nowMs();
    this.#called.delete(key);
    this.#called.set(key, called);
    if (this.#called.size <= CALLED_MAX) return;
    let left = CALLED_MAX / 2;
    for (const [other, { writes: open, endedMs }] of this.#called) {
      if (left-- === 0) return;
      if (open > 0) continue;
      this.#called.delete(other);
      this.#floorMs = Math.max(this.#floorMs, endedMs);
    }
  }
}
