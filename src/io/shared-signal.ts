// Signals that many wait for at once: the calls of one request, the dials of one node. Node takes more than
// ten listeners for a leak and says so on the caller's terminal; here each is removed when its call is over.

import { setMaxListeners } from "node:events";

/**
 * Allows any number of listeners on the signal. Returns it. Those that are not Node's own (jsdom's, say) do
 * not count them.
 */
export function shareSignal(signal: AbortSignal): AbortSignal {
  if (signal instanceof EventTarget) setMaxListeners(0, signal);
  return signal;
}

/** The promise, unless the signal aborts first: then it rejects with the signal's reason. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    shareSignal(signal).addEventListener("abort", onAbort, { once: true });
    if (signal.aborted) onAbort();
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}
