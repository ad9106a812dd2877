// Stands in for `src/io/time/clock.ts` in the simulator's build.

import type { Now } from "../../../src/core/state-machine.ts";
import { currentProcess } from "./runtime.ts";

export function readNow(): Now {
  return currentProcess().loop.now;
}

export function monotonicMs(): number {
  return readNow().monoMs;
}

export function wallMs(): number {
  return readNow().wallMs;
}

export const fastMonotonicMs = monotonicMs;
export const preciseWallMs = wallMs;
