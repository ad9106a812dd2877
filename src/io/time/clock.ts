// The real clocks. The code in `base/`, `core/` and `wire/` never reads a clock; it receives times that were
// read here. These functions ignore a test's fake timers, under which a client or an embedded node would
// hang.

import { uptime } from "node:os";
import { performance } from "node:perf_hooks";
import { SuspendAwareClock } from "../../base/time/suspend-aware-clock.ts";
import type { Now } from "../../core/state-machine.ts";
import { original, queueMicrotask } from "./real-timers.ts";

const { now: readWall } = original("Date");
// Get the real `performance.now` from the prototype, because fake timers override it on the object. Bun has
// no `now` on the prototype, hence the default.
const { now: readMonotonic = performance.now } = Object.getPrototypeOf(performance) as Partial<
  typeof performance
>;

/** Corrects for system suspend. Needed only on Linux, whose monotonic clock stops during suspend. */
const steady =
  process.platform === "linux"
    ? new SuspendAwareClock(readMonotonic.call(performance), readWall(), readBootMs)
    : undefined;

/** Milliseconds since boot, including suspend; NaN if a sandbox denies access to the uptime. */
function readBootMs(): number {
  try {
    return uptime() * 1_000;
  } catch {
    return Number.NaN;
  }
}

/** Reads the monotonic clock (see {@link monotonicMs}) and the wall clock. */
export function readNow(): Now {
  const monoMs = readMonotonic.call(performance);
  const wallMs = readWall();
  return { monoMs: steady === undefined ? monoMs : steady.read(monoMs, wallMs), wallMs };
}

/** Milliseconds since this process started, including time during which the machine was suspended. */
export function monotonicMs(): number {
  return readNow().monoMs;
}

let hasCheckedSuspend = false;

function resetSuspendCheck(): void {
  hasCheckedSuspend = false;
}

/** A cheaper {@link monotonicMs}: checks for system sleep only once per synchronous run of code. */
export function fastMonotonicMs(): number {
  if (!hasCheckedSuspend) {
    hasCheckedSuspend = true;
    monotonicMs();
    queueMicrotask(resetSuspendCheck);
  }
  return readMonotonic.call(performance) + (steady?.sleptMs ?? 0);
}

/** The system's wall clock in Unix milliseconds: `Date.now()`, but unaffected by fake timers. */
export function wallMs(): number {
  return readWall();
}

/**
 * Unix time with fractions of a millisecond: the process's start time plus the monotonic clock. That sum
 * misses changes of the system clock, so if it is over 2 ms off, this returns {@link wallMs} instead.
 */
export function preciseWallMs(): number {
  const now = readNow();
  const preciseMs = performance.timeOrigin + now.monoMs;
  return Math.abs(preciseMs - now.wallMs) <= 2 ? preciseMs : now.wallMs;
}
