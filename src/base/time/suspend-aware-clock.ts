// A monotonic clock that includes the time during which the machine was suspended.
//
// Linux's CLOCK_MONOTONIC stops during suspend (clock_gettime(2)), which would extend every deadline and
// lease. CLOCK_BOOTTIME keeps running, but reading it from a file is too slow to do each time. So this class
// reads CLOCK_BOOTTIME only when the wall clock jumps. If CLOCK_BOOTTIME has jumped too, the machine was
// suspended. If not, the system time was changed, which skew-corrected-clock.ts handles.
//
// If the wall clock is set back during a suspend, the suspend may go undetected. Its duration is then never
// added, because adding it later would distort intervals that began after the suspend.

/** A wall clock jump must be this large to suggest a suspend. Smaller ones are NTP adjustments or noise. */
const JUMP_MS_MIN = 100;
/** A measured suspend up to this long is ignored as noise: CLOCK_BOOTTIME is read at 10 ms resolution. */
const BOOT_CLOCK_TOLERANCE_MS = 20;

/** Detects suspends and adds their duration to the monotonic clock. */
export class SuspendAwareClock {
  readonly #readBootMs: () => number;
  /** Wall clock minus monotonic clock, at the last read. */
  #wallOffsetMs: number;
  /** CLOCK_BOOTTIME minus CLOCK_MONOTONIC at the last read. It grows while the machine is suspended. */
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
    // Some containers fake CLOCK_BOOTTIME, so cap the measured suspend at the wall clock's forward jump.
    if (sleptMs > BOOT_CLOCK_TOLERANCE_MS && jumpMs > 0) this.#sleptMs += Math.min(sleptMs, jumpMs);
  }
}
