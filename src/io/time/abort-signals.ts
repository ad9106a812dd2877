// Helpers for an AbortSignal that many calls or dials share. Node warns of a leak above ten listeners per
// signal; the warning is disabled here, because each listener is removed when its call ends.

import { setMaxListeners } from "node:events";

interface SharedListener {
  readonly listeners: Set<() => void>;
  notify(): void;
}

const listenersBySignal = new WeakMap<AbortSignal, SharedListener>();

/** Returns `signal` with its listener limit removed. Only Node's own signals have one; jsdom's do not. */
export function allowManyListeners(signal: AbortSignal): AbortSignal {
  if (signal instanceof EventTarget) setMaxListeners(0, signal);
  return signal;
}

/**
 * Runs `listener` when the signal aborts, and returns a function that removes it. The calls of a signal share
 * one event listener, because a signal compares each new one with all others. The newest is told first, so
 * that the end of a call starts no later call with the same signal.
 */
export function listenForAbort(signal: AbortSignal, listener: () => void): () => void {
  const shared = listenersBySignal.get(signal) ?? share(signal);
  shared.listeners.add(listener);
  return () => {
    if (!shared.listeners.delete(listener) || shared.listeners.size > 0) return;
    listenersBySignal.delete(signal);
    signal.removeEventListener("abort", shared.notify);
  };
}

function share(signal: AbortSignal): SharedListener {
  const listeners = new Set<() => void>();
  const notify = (): void => {
    for (const listener of [...listeners].reverse()) if (listeners.has(listener)) listener();
  };
  const shared = { listeners, notify };
  listenersBySignal.set(signal, shared);
  allowManyListeners(signal).addEventListener("abort", notify, { once: true });
  return shared;
}

/** Settles like the promise, or rejects with the signal's reason if the signal aborts first. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const stop = listenForAbort(signal, () => reject(signal.reason));
    if (signal.aborted) reject(signal.reason);
    promise.then(resolve, reject).finally(stop);
  });
}
