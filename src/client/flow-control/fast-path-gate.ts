// Decides whether a client's sets take the fast path (`requests/fast-path-writes.ts`) at all.
//
// A set that is refused or late there is done again through Paxos, and holds up the other writes of its key.
// The first replica would have ordered it at no extra cost. So once more than a small share of the sets fall
// back, the client sends all of them to the first replica for a while. Avoiding only the contended keys is
// not enough: skewed traffic has a long tail of them, and the busier the nodes, the longer it gets.

/** The fast path pays while it takes this many sets for each one that falls back. */
const SETS_PER_FALLBACK = 200;
/** So many fallbacks in a row are tolerated after a long run without any. */
const BURST_MAX = 8;
/** The pause doubles while the fast path keeps failing, because each new try costs some fallbacks. */
const PAUSE_MS_MIN = 2_000;
const PAUSE_MS_MAX = 32_000;
/** A node is busy if a call has recently taken this much longer than usual. */
const BUSY_DELAY_MS = 40;

/** Times are monotonic milliseconds. */
export class FastPathGate {
  /** Sets that have succeeded, less what fallbacks have cost. */
  #credit = 0;
  /** The length and the start of the latest pause. */
  #pauseMs = 0;
  #pausedMs = Number.NEGATIVE_INFINITY;
  #isPaused = false;

  /** A pause ends only while no node is busy, because a conflict there takes long to settle. */
  isOpen(nowMs: number, links: readonly { readonly peakDelayMs: number }[]): boolean {
    if (this.#isPaused && nowMs >= this.#pausedMs + this.#pauseMs)
      this.#isPaused = links.some(({ peakDelayMs }) => peakDelayMs >= BUSY_DELAY_MS);
    return !this.#isPaused;
  }

  /** Ends a pause that began after `sinceMs`, because its cause has passed. */
  reopen(sinceMs: number): void {
    if (this.#pausedMs > sinceMs) this.#isPaused = false;
  }

  succeeded(): void {
    if (this.#credit < BURST_MAX * SETS_PER_FALLBACK) this.#credit++;
    else if (!this.#isPaused) this.#pauseMs = 0;
  }

  fellBack(nowMs: number): void {
    if (this.#isPaused) return;
    this.#credit -= SETS_PER_FALLBACK;
    if (this.#credit >= 0) return;
    const isRepeated = nowMs - this.#pausedMs < this.#pauseMs + PAUSE_MS_MAX;
    this.#pauseMs = Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, isRepeated ? 2 * this.#pauseMs : 0));
    this.#pausedMs = nowMs;
    this.#isPaused = true;
    this.#credit = 0;
  }
}
