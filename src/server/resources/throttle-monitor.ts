// Watches whether the CPU quota pauses (throttles) this process, and logs a warning if it does so often.

import { type CpuStatus, THROTTLED_SHARE_MAX, throttledShare } from "../../core/status.ts";
import type { NodeLogger } from "../observability/logger.ts";

/** CPU throttling is averaged over this long, so that one garbage collection does not cause a warning. */
const WINDOW_MS = 10_000;
/** The shortest time between two warnings. */
const WARNING_SPACING_MS = 60_000;

/** Samples the kernel's throttling counters. Reads no clock itself: callers pass monotonic milliseconds. */
export class ThrottleMonitor {
  readonly #read: () => CpuStatus;
  readonly #logger: NodeLogger;
  #status: CpuStatus;
  /** The time and counters at the start of the averaging period; unset until the first {@link review}. */
  #window: { readonly sinceMs: number; readonly status: CpuStatus } | undefined;
  #warnedMs = Number.NEGATIVE_INFINITY;

  constructor(read: () => CpuStatus, logger: NodeLogger) {
    this.#read = read;
    this.#logger = logger;
    this.#status = read();
  }

  /** The latest sample. */
  get status(): CpuStatus {
    return this.#status;
  }

  /** Reads the cgroup's counters. Returns whether the CPU quota paused the process since the last call. */
  sample(): boolean {
    const before = this.#status;
    this.#status = this.#read();
    return this.#status.throttledPeriodsTotal > before.throttledPeriodsTotal;
  }

  /**
   * Warns of frequent CPU throttling. Call it only once the node is ready, as startup is always throttled.
   */
  review(nowMs: number): void {
    const status = this.#status;
    this.#window ??= { sinceMs: nowMs, status };
    if (nowMs - this.#window.sinceMs < WINDOW_MS) return;
    const share = throttledShare(this.#window.status, status);
    this.#window = { sinceMs: nowMs, status };
    if (share <= THROTTLED_SHARE_MAX || nowMs - this.#warnedMs < WARNING_SPACING_MS) return;
    this.#warnedMs = nowMs;
    const facts = { quotaCores: status.quotaCores, throttledPercent: Math.round(100 * share) };
    this.#logger.warn(facts, "the CPU quota throttles this node, which delays calls: raise its CPU limit");
  }
}
