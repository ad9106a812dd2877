// A monotonic clock that also counts the time for which the machine slept.
//
// Linux' monotonic clock stands still while the machine is suspended (clock_gettime(2), CLOCK_MONOTONIC), and
// so would every deadline, lease and heartbeat that is measured by it. The system has another clock that runs
// on, CLOCK_BOOTTIME, but a program reads that one from a file: too dear for each step. So it is asked only
// when the wall clock has leapt. If the machine slept, both have gone ahead of the monotonic one; if somebody
// set the wall clock, only that has. Then this is nobody's sleep, and cluster-time.ts deals with it.
//
// A wall clock that went back may hide a sleep. That one is never counted: later on it would make stopwatches
// leap that were started after it.

/** Less is a matter of reading clocks one after the other, or of a time daemon. */
const AHEAD_MS_MIN = 100;
/** The other clock is told in hundredths of a second. */
const GRAIN_MS = 20;

/** See the top of the file. */
export class SteadyClock {
  readonly #readBootMs: () => number;
  /** Wall minus monotonic clock, when last seen. */
  #wallOffsetMs: number;
  /** The clock that runs on minus the monotonic one, when last asked. */
  #bootOffsetMs: number;
  #sleptMs = 0;

  /**
   * @param monoMs The monotonic clock now
   * @param readBootMs Reads a clock that goes like the monotonic one and runs on while the machine sleeps
   */
  constructor(monoMs: number, wallMs: number, readBootMs: () => number) {
    this.#readBootMs = readBootMs;
    this.#wallOffsetMs = wallMs - monoMs;
    this.#bootOffsetMs = readBootMs() - monoMs;
  }

  /** The monotonic clock, and all time slept so far. Never goes back. */
  read(monoMs: number, wallMs: number): number {
    const wallOffsetMs = wallMs - monoMs;
    const aheadMs = wallOffsetMs - this.#wallOffsetMs;
    this.#wallOffsetMs = wallOffsetMs;
    if (Math.abs(aheadMs) > AHEAD_MS_MIN) this.#noteSleep(monoMs, aheadMs);
    return monoMs + this.#sleptMs;
  }

  /** All time slept so far, as noticed by {@link read}. */
  get sleptMs(): number {
    return this.#sleptMs;
  }

  #noteSleep(monoMs: number, aheadMs: number): void {
    const bootOffsetMs = this.#readBootMs() - monoMs;
    const sleptMs = bootOffsetMs - this.#bootOffsetMs;
    this.#bootOffsetMs = bootOffsetMs;
    // Where the system makes its own numbers up, as some containers do, the wall clock still bounds them.
    if (sleptMs > GRAIN_MS && aheadMs > 0) this.#sleptMs += Math.min(sleptMs, aheadMs);
  }
}
