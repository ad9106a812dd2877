// A replacement for `src/io/time/real-timers.ts` that obeys fake timers. The real module ignores them, so
// that an application's fake timers cannot stop the cache. A unit test that needs fake timers installs this
// one with `vi.mock("…/src/io/time/real-timers.ts", () => import("…/support/global-timers.ts"))`.

type Timers = typeof import("../../src/io/time/real-timers.ts");

export const original: Timers["original"] = (name) => globalThis[name];
export const setTimeout = ((...parts: Parameters<typeof globalThis.setTimeout>) =>
  globalThis.setTimeout(...parts)) as Timers["setTimeout"];
export const clearTimeout: Timers["clearTimeout"] = (timer) => globalThis.clearTimeout(timer);
export const setInterval = ((...parts: Parameters<typeof globalThis.setInterval>) =>
  globalThis.setInterval(...parts)) as Timers["setInterval"];
export const clearInterval: Timers["clearInterval"] = (timer) => globalThis.clearInterval(timer);
export const setImmediate = ((...parts: Parameters<typeof globalThis.setImmediate>) =>
  globalThis.setImmediate(...parts)) as Timers["setImmediate"];
export const queueMicrotask: Timers["queueMicrotask"] = (run) => globalThis.queueMicrotask(run);
export const nextTurn: Timers["nextTurn"] = () =>
  new Promise((resolve) => {
    globalThis.setImmediate(resolve);
  });
export const sleep: Timers["sleep"] = (ms) =>
  new Promise((resolve) => {
    globalThis.setTimeout(resolve, ms);
  });
