// Detects an application that keeps its node's event loop busy. Every write of the cluster waits for
// replicas, so frequent short delays slow all instances, even if none is long enough to count as a stall.

/** Delays are averaged over this long, so that a start or one garbage collection causes no warning. */
const WINDOW_MS = 10_000;
/** A heartbeat this late has waited for other work: timers alone are off by a millisecond or two. */
const LATE_MS_MIN = 10;
const LATE_SHARE_MIN = 0.25;

/** Samples the lag of the node's heartbeat timer. Callers pass monotonic milliseconds. */
export class BusyLoopMonitor {
  /** The mean lag in the last window; `undefined` if the loop was not busy then. */
  delayMs: number | undefined;
  #warn: ((message: string) => void) | undefined;
  #lags: number[] = [];
  #sinceMs: number | undefined;

  constructor(warn: (message: string) => void) {
    this.#warn = warn;
  }

  sample({ lateMs, nowMs }: { readonly lateMs: number; readonly nowMs: number }): void {
    const lags = this.#lags;
    lags.push(lateMs);
    this.#sinceMs ??= nowMs;
    if (nowMs - this.#sinceMs < WINDOW_MS) return;
    this.#lags = [];
    this.#sinceMs = nowMs;
    const isBusy = lags.filter((ms) => ms >= LATE_MS_MIN).length >= LATE_SHARE_MIN * lags.length;
    this.delayMs = isBusy ? Math.round(lags.reduce((sum, ms) => sum + ms) / lags.length) : undefined;
    if (!isBusy) return;
    this.#warn?.(
      `This process's busy event loop delays replication by ${this.delayMs} ms on average, which slows the ` +
        "whole cluster: use createCache() without inProcess, so that the node gets a process of its own",
    );
    this.#warn = undefined;
  }
}
