// A host's two clocks on virtual time. The monotonic clock starts at any value and never goes back. The wall
// clock can be skewed, drift and jump, as on a machine whose time daemon has failed.

import { SuspendAwareClock } from "../../src/base/suspend-aware-clock.ts";
import type { Now } from "../../src/core/state-machine.ts";

/** Wall time at the beginning of every run (ms since 1970). */
export const EPOCH_MS = 1_800_000_000_000;

/**
 * What is left of time to a machine that stands still, when it goes on. `suspended`: a laptop whose lid was
 * shut. Its monotonic clock has stood still, and others have not. `paused`: a virtual machine that was held
 * up, or moved. All its clocks have stood still, and its wall clock has been set before it goes on. `saved`:
 * the same, and nobody has set the wall clock yet.
 */
export type Sleep = "suspended" | "paused" | "saved";

/** A host's clocks. `monoOffsetMs` is drawn anew for each process, as `performance.now()` is. */
export class HostClock {
  /** Added to virtual time to give the process's monotonic time. */
  monoOffsetMs = 0;
  /** Whether the wall clock has ever been wrong. */
  wasOff = false;
  /**
   * How far off the wall clock is when nothing is wrong with it: no two machines agree to the millisecond.
   */
  readonly #usualErrorMs: number;
  #wallOffsetMs = 0;
  /** Relative speed error of the wall clock: 0.0002 is 200 parts per million fast. */
  #drift = 0;
  #driftSinceMs = 0;
  /** What the process goes by, made at its first look (src/io/clock.ts). */
  #steady: SuspendAwareClock | undefined;
  /** Added to virtual time to give the clock that runs on while the machine is suspended. */
  #bootOffsetMs = 0;
  #nowMs = 0;
  #asleep: { readonly sinceMs: number; readonly sleep: Sleep } | undefined;

  constructor(usualErrorMs = 0) {
    this.#usualErrorMs = usualErrorMs;
  }

  /** Another process begins, which knows nothing of how the machine slept. */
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

  /** When the process's monotonic clock will show this, in virtual time. */
  worldMsAt(monoMs: number): number {
    return monoMs - this.monoOffsetMs - (this.#steady?.sleptMs ?? 0);
  }

  /** The machine stands still from now on. */
  fallAsleep(worldMs: number, sleep: Sleep): void {
    this.#asleep = { sinceMs: worldMs, sleep };
  }

  /** It goes on. Returns for how long it stood still without a trace in the process's monotonic clock. */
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

  /** By how many ms the wall clock is further off than usual. */
  errorMs(worldMs: number): number {
    return this.wallMs(worldMs) - (EPOCH_MS + worldMs) - this.#usualErrorMs;
  }

  /** Moves the wall clock by `ms`, forwards or back. */
  jump(ms: number): void {
    this.#wallOffsetMs += ms;
    this.wasOff = true;
  }

  /** Sets the wall clock right, and keeps it right. */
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
