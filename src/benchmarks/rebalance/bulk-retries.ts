// Retries the bulk calls that fill and verify a cluster. They are not what the benchmark measures, so on a
// busy machine their timeouts must not end it. Measured calls are never retried.

import { sleep } from "../../io/time/real-timers.ts";
import type { LoadTarget } from "../traffic/load-generator.ts";

/** A batch that fails this often ends the benchmark. The pauses grow, and add up to 19 s. */
const ATTEMPTS_MAX = 20;
const PAUSE_STEP_MS = 100;

interface BulkListener {
  onKeys(count: number): void;
  onRetry(): void;
}

/** Returns `target` with a `setMany` and a `getMany` that retry, and report their progress. */
export function withBulkRetries(target: LoadTarget, listener: BulkListener): LoadTarget {
  const retry = async <T>(count: number, call: () => Promise<T>): Promise<T> => {
    for (let attempt = 1; ; attempt++) {
      try {
        const result = await call();
        listener.onKeys(count);
        return result;
      } catch (error) {
        const isRefused = /^ERR_(INVALID|CLOSED)|TOO_LARGE$/.test((error as { code?: string }).code ?? "");
        if (isRefused || attempt === ATTEMPTS_MAX) throw error;
        listener.onRetry();
        await sleep(attempt * PAUSE_STEP_MS);
      }
    }
  };
  return {
    get: (key) => target.get(key),
    set: (key, value) => target.set(key, value),
    delete: (key) => target.delete(key),
    increment: (key) => target.increment(key),
    getMany: (keys) => retry(keys.length, () => target.getMany(keys)),
    setMany: (entries) => retry(entries.length, () => target.setMany(entries)),
  };
}
