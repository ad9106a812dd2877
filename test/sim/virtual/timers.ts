// Stands in for `src/io/time/real-timers.ts` in the simulator's build.

import { currentProcess, enter } from "./runtime.ts";

/** A turn of the event loop takes this long, so that turns run in the order in which they were requested. */
const TURN_MS = 0.001;

class Timer {
  isCancelled = false;

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

function schedule(run: () => void, ms: number, timer = new Timer()): Timer {
  const process = currentProcess();
  const fire = () => process.isRunning && !timer.isCancelled && enter(process, run);
  process.queue.after(ms, () => process.loop.accept(fire));
  return timer;
}

export function setTimeout(run: () => void, ms = 0): Timer {
  return schedule(run, Math.max(1, Math.floor(ms)));
}

export function setInterval(run: () => void, ms: number): Timer {
  const timer = new Timer();
  const repeat = () => {
    schedule(repeat, ms, timer);
    run();
  };
  return schedule(repeat, ms, timer);
}

export function setImmediate(run: () => void): Timer {
  return schedule(run, TURN_MS);
}

export function clearTimeout(timer: Timer | undefined): void {
  if (timer !== undefined) timer.isCancelled = true;
}

export const clearInterval = clearTimeout;
export const { queueMicrotask } = globalThis;

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
    signal?.addEventListener("abort", () => resolve());
    if (signal?.aborted === true) resolve();
  });
}
