// Async helpers for the node lifecycle: deferred promises, timeouts, and polling for a condition.

import { readNow } from "../io/time/clock.ts";
import { clearTimeout, setTimeout, sleep } from "../io/time/real-timers.ts";

/** How often `until` checks its condition. Only shutdown calls `until`, so the cost is negligible. */
const POLL_MS = 5;

/** Returns a promise with its `resolve` and `reject` functions, like `Promise.withResolvers`. */
export function deferred<T>() {
  let settle: { resolve(value: T): void; reject(error: Error): void } | undefined;
  const promise = new Promise<T>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { promise, ...settle! };
}

/** Settles like the promise, or rejects with `lateError()` after `ms` milliseconds. */
export function withTimeout<T>(promise: Promise<T>, ms: number, lateError: () => Error): Promise<T> {
  const late = deferred<never>();
  const timer = setTimeout(() => late.reject(lateError()), ms);
  return Promise.race([promise, late.promise]).finally(() => clearTimeout(timer));
}

/** Resolves when the condition holds, or after `ms` milliseconds at the latest. */
export async function until(condition: () => boolean, ms: number): Promise<void> {
  const end = readNow().monoMs + ms;
  while (!condition() && readNow().monoMs < end) await sleep(POLL_MS);
}
