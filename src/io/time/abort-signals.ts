// Helpers for an AbortSignal that many calls or dials share. Node warns of a leak above ten listeners per
// signal; the warning is disabled here, because each listener is removed when its call ends.

import { setMaxListeners } from "node:events";

/** Returns `signal` with its listener limit removed. Only Node's own signals have one; jsdom's do not. */
export function allowManyListeners(signal: AbortSignal): AbortSignal {
  if (signal instanceof EventTarget) setMaxListeners(0, signal);
  return signal;
}

/** Settles like the promise, or rejects with the signal's reason if the signal aborts first. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    allowManyListeners(signal).addEventListener("abort", onAbort, { once: true });
    if (signal.aborted) onAbort();
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}
