// The open loop of all benchmarks and cluster tests. Each call starts on schedule, even if earlier calls are
// unanswered. Timed from its scheduled start, every call that was due during a stall shows that stall, so
// there is no coordinated omission.

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

export interface Pace {
  /** Calls a second. */
  readonly rate: number;
  /** The load ends after this many calls. @default Infinity */
  readonly count?: number;
  /** Ends the load early. */
  readonly signal?: AbortSignal | undefined;
  /** Whether to poll the clock, which occupies a core, because timers are up to 1 ms late. @default false */
  readonly isPrecise?: boolean;
  /** Without `isPrecise`, the shortest pause before the next due calls are made. @default 1 */
  readonly tickMs?: number;
  /** Returns the gap after the call due `atMs` into the load, as a multiple of 1 / `rate`. @default 1 */
  readonly gap?: (atMs: number) => number;
}

/** Makes one call. `dueMs` is its scheduled start by `performance.now()`, and `index` counts from 0. */
export type PacedCall = (dueMs: number, index: number) => Promise<unknown> | undefined;

/** Makes calls at a fixed rate, from its creation on. The calls must handle their own errors. */
export class PacedLoad {
  /** Resolves when the load has ended and its last call is answered. */
  readonly ended: Promise<void>;
  #inFlight = 0;
  #isStopped = false;

  constructor(pace: Pace, call: PacedCall) {
    this.ended = this.#run(pace, call);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.ended;
  }

  async #run(
    { rate, count = Number.POSITIVE_INFINITY, signal, isPrecise, tickMs = 1, gap }: Pace,
    call: PacedCall,
  ): Promise<void> {
    const startMs = performance.now();
    let dueMs = startMs;
    let gaps = 0;
    let index = 0;
    while (index < count && !this.#isStopped && !signal?.aborted) {
      for (const nowMs = performance.now(); index < count && dueMs <= nowMs; index++) {
        void this.#track(call(dueMs, index));
        gaps += gap?.(dueMs - startMs) ?? 1;
        dueMs = startMs + (gaps * 1_000) / rate;
      }
      await (isPrecise ? nextTurn() : sleep(Math.max(tickMs, Math.min(100, dueMs - performance.now() - 1))));
    }
    while (this.#inFlight > 0) await sleep(2);
  }

  async #track(answer: ReturnType<PacedCall>): Promise<void> {
    this.#inFlight++;
    try {
      await answer;
    } finally {
      this.#inFlight--;
    }
  }
}
