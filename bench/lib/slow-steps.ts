// Measures the duration of single synchronous calls on a busy machine. Wall time includes time in which this
// process was not running. So a slow call counts as the smaller of its wall time and the process's CPU time.
//
// CPU time still includes noise, such as interrupts. To estimate that noise, time empty calls
// ({@link SlowSteps.idle}) for equally long.

import { PerformanceObserver } from "node:perf_hooks";
import { waitedMs } from "./core-wait.ts";

/** Calls faster than this are measured by wall time alone, without reading the CPU time. */
const SLOW_MS = 0.3;
/** Calls slower than this are recorded individually (up to `LONG_MAX`), to match them with GC pauses. */
const LONG_MS = 2;
const LONG_MAX = 10_000;

/** A call slower than {@link LONG_MS}. Its counters include earlier calls since the last usage reading. */
interface LongStep {
  readonly startMs: number;
  readonly wallMs: number;
  readonly ms: number;
  readonly pageFaults: number;
  /** The number of involuntary context switches. */
  readonly switches: number;
}

/** A histogram of call durations, without time off the CPU. Buckets start at 100 ns and grow by 10 %. */
export class SlowSteps {
  readonly #callsPerReading: number;
  readonly #counts = new Float64Array(256);
  #count = 0;
  #calls = 0;
  #usage = process.resourceUsage();
  /** Wall time of all calls. */
  spentMs = 0;
  maxMs = 0;
  wallMaxMs = 0;
  overTwoMs = 0;
  readonly #long: LongStep[] = [];

  /**
   * @param callsPerReading How many calls pass between two readings of `process.resourceUsage()`. A slow call
   * is charged with all CPU time since the last reading.
   */
  constructor(callsPerReading = 32) {
    this.#callsPerReading = callsPerReading;
  }

  /** Runs `call` and records its duration. */
  time(call: () => void): void {
    if (++this.#calls % this.#callsPerReading === 0) this.#usage = process.resourceUsage();
    const start = performance.now();
    call();
    const wallMs = performance.now() - start;
    this.spentMs += wallMs;
    let ms = wallMs;
    let [pageFaults, switches] = [0, 0];
    if (wallMs > SLOW_MS) {
      const [before, usage] = [this.#usage, process.resourceUsage()];
      this.#usage = usage;
      const micros = usage.userCPUTime - before.userCPUTime + usage.systemCPUTime - before.systemCPUTime;
      ms = Math.min(wallMs, micros / 1000);
      pageFaults = usage.minorPageFault - before.minorPageFault;
      switches = usage.involuntaryContextSwitches - before.involuntaryContextSwitches;
    }
    this.#count++;
    if (wallMs > this.wallMaxMs) this.wallMaxMs = wallMs;
    if (ms > this.maxMs) this.maxMs = ms;
    if (ms > LONG_MS) {
      this.overTwoMs++;
      if (this.#long.length < LONG_MAX) this.#long.push({ startMs: start, wallMs, ms, pageFaults, switches });
    }
    this.#counts[Math.max(0, Math.min(255, Math.round(Math.log(ms / 1e-4) / Math.log(1.1))))]!++;
  }

  /** Times a busy-wait of two microseconds, to measure the machine's own noise. */
  idle(): void {
    this.time(() => {
      const endMs = performance.now() + 0.002;
      while (performance.now() < endMs);
    });
  }

  /**
   * Returns the calls that still exceed 2 ms after GC pauses are subtracted: their count, the longest
   * duration, and a description of each.
   */
  longWithout(gc: GcWatch): {
    readonly count: number;
    readonly maxMs: number;
    readonly lines: readonly string[];
  } {
    const rest = this.#long.map((step) => {
      const collectedMs = gc.within(step.startMs, step.startMs + step.wallMs);
      return { ...step, collectedMs, restMs: Math.min(step.ms, step.wallMs - collectedMs) };
    });
    const long = rest.filter(({ restMs }) => restMs > LONG_MS);
    return {
      count: long.length,
      maxMs: Math.max(0, ...rest.map(({ restMs }) => restMs)),
      lines: long.map(
        ({ wallMs, ms, collectedMs, pageFaults, switches }) =>
          `${wallMs.toFixed(2)} ms, processor ${ms.toFixed(2)}, collections ${collectedMs.toFixed(2)}; about it ${pageFaults} page faults, ${switches} switches`,
      ),
    };
  }

  /** Returns the upper bound of the histogram bucket that contains the quantile, in microseconds. */
  micros(quantile: number): number {
    let rest = this.#count * quantile;
    for (let index = 0; index < this.#counts.length; index++) {
      rest -= this.#counts[index]!;
      if (rest <= 0) return 0.1 * 1.1 ** (index + 0.5);
    }
    return Number.POSITIVE_INFINITY;
  }

  toString(): string {
    const micros = (quantile: number) => `${this.micros(quantile).toFixed(1)}`;
    return `p50 ${micros(0.5)} p99 ${micros(0.99)} p99.9 ${micros(0.999)} us, max ${this.maxMs.toFixed(2)} ms (wall ${this.wallMaxMs.toFixed(2)}), over 2 ms: ${this.overTwoMs} of ${this.#count}`;
  }
}

/** Watches the garbage collector's pauses. */
export class GcWatch {
  #count = 0;
  #totalMs = 0;
  #waitedMs = waitedMs();
  maxMs = 0;
  wallMaxMs = 0;
  /** The GC pauses longer than 0.1 ms, in the order in which they were reported. */
  readonly #pauses: { readonly startMs: number; readonly endMs: number }[] = [];

  constructor() {
    new PerformanceObserver((list) => {
      const waited = waitedMs();
      for (const { startTime, duration } of list.getEntries()) {
        if (duration > 0.1) this.#pauses.push({ startMs: startTime, endMs: startTime + duration });
        this.#count++;
        this.#totalMs += duration;
        this.wallMaxMs = Math.max(this.wallMaxMs, duration);
        // Subtract all recent waiting for a CPU core, although some of it may lie outside this pause. The
        // true maximum is therefore between `maxMs` and `wallMaxMs`.
        this.maxMs = Math.max(this.maxMs, duration - (waited - this.#waitedMs));
      }
      this.#waitedMs = waited;
    }).observe({ entryTypes: ["gc"] });
  }

  /** Returns the milliseconds spent in GC pauses between two `performance.now()` times. */
  within(startMs: number, endMs: number): number {
    let sum = 0;
    for (const pause of this.#pauses) {
      sum += Math.max(0, Math.min(endMs, pause.endMs) - Math.max(startMs, pause.startMs));
    }
    return sum;
  }

  toString(): string {
    return `${this.#count} collections, ${this.#totalMs.toFixed(0)} ms in all, longest ${this.maxMs.toFixed(1)} ms (wall ${this.wallMaxMs.toFixed(1)})`;
  }
}
