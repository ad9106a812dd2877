// Decides whether a client's sets take the fast path (`fast-path-writes.ts`) at all.
//
// A set that is refused or late there is done again through Paxos, and holds up the other writes of its key.
// The first replica would have ordered it at no extra cost. So once more than a small share of the sets fall
// back, the client sends all of them to the first replica for a while. Avoiding only the contended keys is
// not enough: skewed traffic has a long tail of them, and the busier the nodes, the longer it gets.
//
// On busy nodes, even the first conflicts of a popular key can outlast the timeout. There the client does not
// wait for them: it takes its own repeated keys as the sign of skewed traffic.
// Without that, sets failed in six of eight simulations of busy nodes; with it, in none.
//
// When a replica fails, all sets go through coordinators at once. If V8 first had to optimize that code, the
// survivors would fall behind by more than the timeout. So concurrent traffic begins on that path, which also
// keeps conflicts out of a cold start.
// Without this warm-up, a kill at 3,500 sets a second had twice the p99 latency on Node.js 24.
//
// Calls made one at a time cannot pile up, and a burst has no time for a warm-up, so neither starts it.
// Warming up regardless cost the nodes half as much again for each set, at 200 sets a second.

import type { NodeLink } from "../links/node-link.ts";

interface Replica extends Pick<NodeLink, "warmUpSets"> {
  readonly health: Pick<NodeLink["health"], "peakDelayMs" | "lastHeardMs">;
  readonly load: Pick<NodeLink["load"], "inFlight" | "queue">;
}

/** The fast path pays while it takes this many sets for each one that falls back. */
const SETS_PER_FALLBACK = 200;
/** So many fallbacks in a row are tolerated after a long run without any. */
const BURST_MAX = 8;
/** The pause doubles while the fast path keeps failing, because each new try costs some fallbacks. */
const PAUSE_MS_MIN = 2_000;
const PAUSE_MS_MAX = 32_000;
/** A node is busy if a call has recently taken this much longer than usual. */
const BUSY_DELAY_MS = 40;
/** Traffic is skewed if one in this many sets repeats the key of one of as many previous sets. */
const RECENT_SETS = 16;
const SKEWED_SCORE = 2 * RECENT_SETS;
/**
 * Traffic is concurrent if one in this many sets overlaps other calls; a burst counts as one set. The bar is
 * low because clients on different paths conflict more.
 */
const OVERLAP_SCORE = 16;
const CONCURRENT_SCORE = 3 * OVERLAP_SCORE;
const SCORE_MAX = 8 * RECENT_SETS;

/** Times are monotonic milliseconds. */
export class FastPathGate {
  /** Sets that have succeeded, less what fallbacks have cost. */
  #credit = 0;
  /** The length and the start of the latest pause. */
  #pauseMs = 0;
  #pausedMs = Number.NEGATIVE_INFINITY;
  #isPaused = false;
  readonly #recentKeys = new Array<string>(RECENT_SETS).fill("");
  #nextIndex = 0;
  /** Rises with each repeated key, and falls with each other set. A new client assumes skewed traffic. */
  #skewScore = 2 * SKEWED_SCORE;
  /** Rises with each set that finds other calls in flight, and falls with each other set. */
  #concurrencyScore = 0;
  #lastSetMs = Number.NEGATIVE_INFINITY;

  /** Records a set, and returns whether it may take the fast path. */
  admit(key: string, nowMs: number, links: readonly Replica[]): boolean {
    const change = this.#recentKeys.includes(key) ? RECENT_SETS : -1;
    this.#skewScore = clampScore(this.#skewScore + change);
    this.#recentKeys[this.#nextIndex] = key;
    this.#nextIndex = (this.#nextIndex + 1) % RECENT_SETS;
    if (nowMs >= this.#pausedMs + this.#pauseMs) this.#isPaused = false;
    if (this.#maybeWarmUp(links, nowMs) || this.#isPaused) return false;
    return this.#skewScore <= SKEWED_SCORE || links.every(({ health }) => health.peakDelayMs < BUSY_DELAY_MS);
  }

  #maybeWarmUp(links: readonly Replica[], nowMs: number): boolean {
    const first = links[0]!; // a key has replicas
    if (first.warmUpSets === 0) return false;
    const isInBurst = first.load.queue.size > 0 || first.health.lastHeardMs <= this.#lastSetMs;
    const overlap = isInBurst ? 0 : OVERLAP_SCORE;
    this.#lastSetMs = nowMs;
    const change = links.some(({ load }) => load.inFlight > 0) ? overlap : -1;
    this.#concurrencyScore = clampScore(this.#concurrencyScore + change);
    if (this.#concurrencyScore <= CONCURRENT_SCORE) return false;
    first.warmUpSets--;
    return true;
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
    if (this.#credit < 0) this.pause(nowMs);
  }

  pause(nowMs: number): void {
    const isRepeated = nowMs - this.#pausedMs < this.#pauseMs + PAUSE_MS_MAX;
    this.#pauseMs = Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, isRepeated ? 2 * this.#pauseMs : 0));
    this.#pausedMs = nowMs;
    this.#isPaused = true;
    this.#credit = 0;
  }
}

function clampScore(score: number): number {
  return Math.max(0, Math.min(SCORE_MAX, score));
}
