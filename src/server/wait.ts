// Async helpers for the node lifecycle: deferred promises, timeouts, and polling for a condition.

import { readNow } from "../io/clock.ts";
import { sleep } from "../io/timers.ts";

/** Poll interval. Only shutdown polls, for which this is prompt enough and cheap. */
const POLL_MS = 5;

export interface Deferred<T> {
  readonly promise: Promise<T>;
  readonly resolve: (value: T) => void;
  readonly reject: (error: Error) => void;
}

/** Returns a promise with its `resolve` and `reject` functions, like `Promise.withResolvers`. */
export function deferred<T>(): Deferred<T> {
  let settle: Pick<Deferred<T>, "resolve" | "reject"> | undefined;
  const promise = new Promise<T>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { promise, ...settle! };
}

/** Resolves when the condition holds, or after `ms` milliseconds at the latest. */
export async function until(condition: () => boolean, ms: number): Promise<void> {
  const end = readNow().monoMs + ms;
  while (!condition() && readNow().monoMs < end) {
    await sleep(POLL_MS);
  }
}
