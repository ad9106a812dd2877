// A monotonic clock that includes the time during which the machine was suspended.
//
// Linux's CLOCK_MONOTONIC stops during suspend (clock_gettime(2)), and so would every deadline, lease and
// heartbeat measured by it. CLOCK_BOOTTIME keeps running, but must be read from a file, which is too slow for
// every step. So it is read only when the wall clock jumps. After a suspend, both have advanced relative to
// the monotonic clock. If only the wall clock has advanced, the system time was changed, which
// skew-corrected-clock.ts handles.
//
// A backward step of the wall clock can hide a suspend. Such a suspend is never counted: adding it later
// would distort intervals that began after it.

/** Smaller wall clock jumps are ignored: they come from a time daemon, or from reading two clocks in turn. */
const JUMP_MS_MIN = 100;
/** Differences of the boot clock (CLOCK_BOOTTIME) up to this are noise: its resolution is 10 ms. */
const BOOT_CLOCK_TOLERANCE_MS = 20;

/** Detects suspends and adds their duration to the monotonic clock. */
export class SuspendAwareClock {
  readonly #readBootMs: () => number;
  /** Wall clock minus monotonic clock, at the last read. */
  #wallOffsetMs: number;
  /** Boot clock minus monotonic clock, when last read. */
  #bootOffsetMs: number;
  #sleptMs = 0;

  /** @param readBootMs Reads a monotonic clock that keeps running during suspend. */
  constructor(monoMs: number, wallMs: number, readBootMs: () => number) {
    this.#readBootMs = readBootMs;
    this.#wallOffsetMs = wallMs - monoMs;
    this.#bootOffsetMs = readBootMs() - monoMs;
  }

  /** Returns the monotonic time plus all time spent in suspend. Never decreases. */
  read(monoMs: number, wallMs: number): number {
    const wallOffsetMs = wallMs - monoMs;
    const jumpMs = wallOffsetMs - this.#wallOffsetMs;
    this.#wallOffsetMs = wallOffsetMs;
    if (Math.abs(jumpMs) > JUMP_MS_MIN) this.#noteSleep(monoMs, jumpMs);
    return monoMs + this.#sleptMs;
  }

  /** Total time spent in suspend, as detected by {@link read}. */
  get sleptMs(): number {
    return this.#sleptMs;
  }

  #noteSleep(monoMs: number, jumpMs: number): void {
    const bootOffsetMs = this.#readBootMs() - monoMs;
    const sleptMs = bootOffsetMs - this.#bootOffsetMs;
    this.#bootOffsetMs = bootOffsetMs;
    // Some containers fake the boot clock, so never count more suspend time than the wall clock jumped.
    if (sleptMs > BOOT_CLOCK_TOLERANCE_MS && jumpMs > 0) this.#sleptMs += Math.min(sleptMs, jumpMs);
  }
}
