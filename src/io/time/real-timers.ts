// The real timers, captured at startup. Tests replace the globals with fake timers (vitest, Jest, Sinon),
// under which a client or an embedded node would hang. All code that waits imports its timers from here,
// under their usual names.

/** A fake timer from Sinon, Jest or vitest. Its `clock` holds the real function that it replaced. */
interface Fake {
  readonly clock?: Readonly<Record<string, unknown>>;
}

/** Returns the real global of this name, even if fake timers have replaced it. */
export function original<Name extends keyof typeof globalThis>(name: Name): (typeof globalThis)[Name] {
  const present = globalThis[name];
  const replaced = (present as Fake).clock?.[`_${name}`];
  return (replaced as typeof present | undefined) ?? present;
}

export const setTimeout = original("setTimeout");
export const clearTimeout = original("clearTimeout");
export const setInterval = original("setInterval");
export const clearInterval = original("clearInterval");
export const setImmediate = original("setImmediate");
export const queueMicrotask = original("queueMicrotask");

/** Resolves in the next turn of the event loop. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}

/** Resolves after `ms` milliseconds, or as soon as the signal aborts. Keeps the process alive. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal?.addEventListener("abort", end);
    if (signal?.aborted === true) end();
  });
}
