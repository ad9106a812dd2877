// A host's two clocks on virtual time. The monotonic clock starts at any value and never goes back. The wall
// clock can be skewed, drift and jump, as on a machine whose time daemon has failed.

import { SuspendAwareClock } from "../../../src/base/time/suspend-aware-clock.ts";
import type { Now } from "../../../src/core/state-machine.ts";

/** Wall time at the beginning of every run (ms since 1970). */
export const EPOCH_MS = 1_800_000_000_000;

/**
 * The ways in which a machine can be stopped, which differ in how its clocks behave:
 * - `suspended`: a closed laptop. Only the monotonic clock stops.
 * - `paused`: a paused or migrated virtual machine. All clocks stop, and the wall clock is corrected before
 *   the machine resumes.
 * - `saved`: like `paused`, but the machine resumes before its wall clock is corrected.
 */
export type Sleep = "suspended" | "paused" | "saved";

/** A host's clocks. `monoOffsetMs` is drawn anew for each process, as `performance.now()` is. */
export class HostClock {
  /** Added to virtual time to give the process's monotonic time. */
  monoOffsetMs = 0;
  /** Whether the wall clock has ever been wrong. */
  wasOff = false;
  /** The normal error of the wall clock without any fault: no two machines agree to the millisecond. */
  readonly #usualErrorMs: number;
  #wallOffsetMs = 0;
  /** Relative speed error of the wall clock: 0.0002 is 200 parts per million fast. */
  #drift = 0;
  #driftSinceMs = 0;
  /** The clock that the process reads (src/io/time/clock.ts). Created on first use. */
  #steady: SuspendAwareClock | undefined;
  /** Added to virtual time to give the clock that runs on while the machine is suspended. */
  #bootOffsetMs = 0;
  #nowMs = 0;
  #asleep: { readonly sinceMs: number; readonly sleep: Sleep } | undefined;

  constructor(usualErrorMs = 0) {
    this.#usualErrorMs = usualErrorMs;
  }

  /** Resets the clock state for a new process, which knows nothing of earlier suspensions. */
  restart(): void {
    this.#steady = undefined;
    this.#asleep = undefined;
  }

  now(worldMs: number): Now {
    this.#nowMs = this.#asleep?.sinceMs ?? worldMs;
    const monoMs = this.#nowMs + this.monoOffsetMs;
    const wallMs = this.wallMs(this.#nowMs);
    this.#steady ??= new SuspendAwareClock(monoMs, wallMs, () => this.#nowMs + this.#bootOffsetMs);
    return { monoMs: this.#steady.read(monoMs, wallMs), wallMs };
  }

  /** Returns the virtual time at which the process's monotonic clock will read `monoMs`. */
  worldMsAt(monoMs: number): number {
    return monoMs - this.monoOffsetMs - (this.#steady?.sleptMs ?? 0);
  }

  /** Suspends the machine at the virtual time `worldMs`. */
  fallAsleep(worldMs: number, sleep: Sleep): void {
    this.#asleep = { sinceMs: worldMs, sleep };
  }

  get isAsleep(): boolean {
    return this.#asleep !== undefined;
  }

  /** Resumes the machine. Returns how many ms of the suspension the process cannot detect. */
  wakeUp(worldMs: number): number {
    if (this.#asleep === undefined) return 0;
    const { sinceMs, sleep } = this.#asleep;
    const ms = worldMs - sinceMs;
    this.#asleep = undefined;
    this.monoOffsetMs -= ms;
    if (sleep === "suspended") return 0;
    this.#bootOffsetMs -= ms;
    if (sleep === "saved") this.jump(-ms);
    return ms;
  }

  wallMs(worldMs: number): number {
    return Math.floor(
      EPOCH_MS +
        worldMs +
        this.#usualErrorMs +
        this.#wallOffsetMs +
        (worldMs - this.#driftSinceMs) * this.#drift,
    );
  }

  /** Returns the wall clock's error in ms, beyond its normal error. */
  errorMs(worldMs: number): number {
    return this.wallMs(worldMs) - (EPOCH_MS + worldMs) - this.#usualErrorMs;
  }

  /** Moves the wall clock by `ms`, forwards or back. */
  jump(ms: number): void {
    this.#wallOffsetMs += ms;
    this.wasOff = true;
  }

  /** Corrects the wall clock, and stops its drift. */
  correct(): void {
    this.#wallOffsetMs = 0;
    this.#drift = 0;
  }

  /** Lets the wall clock run fast or slow from now on. */
  setDrift(drift: number, worldMs: number): void {
    this.#wallOffsetMs += (worldMs - this.#driftSinceMs) * this.#drift;
    this.#driftSinceMs = worldMs;
    this.#drift = drift;
    this.wasOff = true;
  }
}
