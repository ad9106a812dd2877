// The load driver of all benchmarks and cluster tests: it makes calls, and counts their results.
//
// A closed loop measures throughput: each caller makes its next call when the last one is answered. It says
// little about latency, because a stalled cache receives no calls (coordinated omission). An open loop starts
// each call on schedule, even if earlier ones are unanswered, and times it from its scheduled start. So every
// call that was due during a stall shows that stall.

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { Histogram } from "../../base/structures/histogram.ts";
import { ownCpuMicros } from "./cpu-time.ts";
import type { Sample } from "./measurement.ts";

/** When calls are made. The options after `rate` apply only to an open loop. */
export interface Pace {
  /** How long new calls are made. @default until the driver is stopped */
  readonly ms?: number;
  /** The concurrent callers of a closed loop. @default 1 */
  readonly callers?: number;
  /** Calls a second, which makes the loop open. */
  readonly rate?: number | undefined;
  /** Whether to poll the clock, which occupies a core, because timers are up to 1 ms late. @default false */
  readonly isPrecise?: boolean;
  /** Without `isPrecise`, the shortest pause before the next due calls are made. @default 1 */
  readonly tickMs?: number;
  /** Returns the gap after the call due `atMs` into the load, as a multiple of 1 / `rate`. @default 1 */
  readonly gap?: (atMs: number) => number;
  /** With so many calls in flight, further ones are skipped and counted as failures. @default no limit */
  readonly inFlightMax?: number;
  /**
   * For a rate that this process may not reach. It must not catch up at once: it would read no replies
   * meanwhile, and fall further behind. So a turn of the event loop starts the calls of `turnMs` at most, and
   * a call that is overdue for `overdueMs` is never made, like a request that finds a server's backlog full.
   */
  readonly backlogMax?: Readonly<Record<"turnMs" | "overdueMs", number>>;
}

export interface Load extends Pace {
  /** Makes call number `index`, from 0 on. `dueMs` is its scheduled start by `performance.now()`. */
  make(index: number, dueMs: number): Promise<unknown>;
  /** Returns the number of operations that a successful call counts as. @default 1 */
  weigh?(result: unknown): number;
  /** Whether the latencies leave out failed calls. @default false */
  readonly timesOnlySuccesses?: boolean;
}

/** Makes the calls of a load that has `ms`, and resolves when the last is answered. */
export function drive(load: Load): Promise<Sample> {
  return new LoadDriver(load).ended;
}

/** Returns the name under which a failure is counted. A call may reject with that name itself. */
export function causeOf(error: unknown): string {
  const { code, name } = Object(error) as Partial<NodeJS.ErrnoException>;
  return code ?? name ?? String(error);
}

/** Makes calls from its creation on. A call belongs to the sample in which it ends. */
export class LoadDriver {
  /** Resolves to the last sample, when the load has ended and its last call is answered. */
  readonly ended: Promise<Sample>;
  readonly #load: Load;
  #period = newPeriod();
  #made = 0;
  #inFlight = 0;
  #isStopped = false;

  constructor(load: Load) {
    const { rate, callers = 1 } = load;
    this.#load = load;
    const loops =
      rate === undefined ? Array.from({ length: callers }, () => this.#closedLoop()) : [this.#openLoop(rate)];
    this.ended = Promise.all(loops).then(() => this.#read());
  }

  /** Returns the results since the start or the last sample. */
  sample(): Sample {
    const sample = this.#read();
    this.#period = newPeriod();
    return sample;
  }

  /** Ends the load. The calls in flight add their failures and latencies, but nothing to the throughput. */
  async stop(): Promise<Sample> {
    const { elapsedMs, cpuMicros, operations } = this.#read();
    this.#isStopped = true;
    return { ...(await this.ended), elapsedMs, cpuMicros, operations };
  }

  #read(): Sample {
    const { startMs, startMicros, latencies, ...counts } = this.#period;
    const [elapsedMs, cpuMicros] = [performance.now() - startMs, ownCpuMicros() - startMicros];
    return { ...counts, elapsedMs, cpuMicros, latencies: latencies.toData() };
  }

  async #closedLoop(): Promise<void> {
    const endMs = this.#period.startMs + (this.#load.ms ?? Number.POSITIVE_INFINITY);
    for (let nowMs = performance.now(); nowMs < endMs && !this.#isStopped; nowMs = performance.now()) {
      // Calls that are rejected at once would block the event loop for good.
      if (!(await this.#call(nowMs))) await nextTurn();
    }
  }

  async #openLoop(rate: number): Promise<void> {
    const none = Number.POSITIVE_INFINITY;
    const { ms = none, inFlightMax = none, isPrecise, tickMs = 1, gap, backlogMax } = this.#load;
    const { turnMs = none, overdueMs = none } = backlogMax ?? {};
    const { startMs } = this.#period;
    // The schedule counts gaps, because a sum of fractions of a millisecond would drift.
    let gaps = 0;
    const dueAtMs = (): number => (1_000 * gaps) / rate;
    while (dueAtMs() < ms && !this.#isStopped) {
      const elapsedMs = performance.now() - startMs;
      gaps = Math.max(gaps, ((elapsedMs - overdueMs) * rate) / 1_000);
      const untilMs = Math.min(elapsedMs, dueAtMs() + turnMs);
      for (let atMs = dueAtMs(); atMs <= untilMs && atMs < ms; atMs = dueAtMs()) {
        if (this.#inFlight < inFlightMax) void this.#call(startMs + atMs);
        else this.#countFailure("skipped behind too many calls in flight");
        gaps += gap?.(atMs) ?? 1;
      }
      const pauseMs = startMs + dueAtMs() - performance.now() - 1;
      const isBehind = backlogMax !== undefined && pauseMs < -2;
      await (isPrecise || isBehind ? nextTurn() : sleep(Math.max(tickMs, Math.min(100, pauseMs))));
    }
    while (this.#inFlight > 0) await sleep(2);
  }

  /** Resolves to whether the call succeeded. Avoids `async`, whose cost would lower the measured rate. */
  #call(dueMs: number): Promise<boolean> {
    this.#inFlight++;
    return this.#load.make(this.#made++, dueMs).then(
      (result) => {
        const [period, nowMs] = [this.#period, performance.now()];
        this.#inFlight--;
        period.calls++;
        period.operations += this.#load.weigh?.(result) ?? 1;
        period.lastSuccessMs = nowMs - period.startMs;
        period.latencies.record(nowMs - dueMs);
        return true;
      },
      (error: unknown) => {
        this.#inFlight--;
        this.#countFailure(causeOf(error));
        if (!this.#load.timesOnlySuccesses) this.#period.latencies.record(performance.now() - dueMs);
        return false;
      },
    );
  }

  #countFailure(cause: string): void {
    const { failures } = this.#period;
    this.#period.calls++;
    failures[cause] = (failures[cause] ?? 0) + 1;
  }
}

function newPeriod() {
  const counts = { calls: 0, operations: 0, lastSuccessMs: 0, failures: {} as Record<string, number> };
  return { ...counts, startMs: performance.now(), startMicros: ownCpuMicros(), latencies: new Histogram() };
}
