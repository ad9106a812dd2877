// Abort signals with many listeners, such as the calls of one request or the dials of one node. Node warns of
// a leak above ten listeners; here each is removed when its call ends.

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
