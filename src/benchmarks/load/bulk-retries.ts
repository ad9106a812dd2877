// The calls that fill and verify a cluster. They are not what a benchmark measures, so on a busy machine or
// on servers that have just started, their failures must not end it. Measured calls are never retried.

import { sleep } from "../../io/time/real-timers.ts";
import type { LoadTarget } from "./client-interface.ts";

/** A call that fails this often ends the benchmark. The pauses grow, and add up to 19 s. */
const ATTEMPTS_MAX = 20;
const PAUSE_STEP_MS = 100;

interface BulkListener {
  onKeys(count: number): void;
  onRetry(): void;
}

/** Calls `run` for 0 to `count - 1`, with a bounded number of callers. Rejects with the first error. */
export async function forEachIndex(
  { count, callers }: Readonly<Record<"count" | "callers", number>>,
  run: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await run(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

/** Repeats the call while it fails, unless it is refused for good. */
export async function retry<T>(call: () => Promise<T>, onRetry?: () => void): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (error) {
      const isRefused = /^ERR_(INVALID|CLOSED)|TOO_LARGE$/.test((error as { code?: string }).code ?? "");
      if (isRefused || attempt === ATTEMPTS_MAX) throw error;
      onRetry?.();
      await sleep(attempt * PAUSE_STEP_MS);
    }
  }
}

/** Returns `target` with a `setMany` and a `getMany` that retry, and report their progress. */
export function withBulkRetries(target: LoadTarget, { onKeys, onRetry }: BulkListener): LoadTarget {
  const bulk = async <T>(count: number, call: () => Promise<T>): Promise<T> => {
    const result = await retry(call, onRetry);
    onKeys(count);
    return result;
  };
  return {
    get: (key) => target.get(key),
    set: (key, value) => target.set(key, value),
    delete: (key) => target.delete(key),
    increment: (key) => target.increment(key),
    getMany: (keys) => bulk(keys.length, () => target.getMany(keys)),
    setMany: (entries) => bulk(entries.length, () => target.setMany(entries)),
  };
}
