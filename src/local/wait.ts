// Polls a condition until it holds or a deadline passes.

import { monotonicMs } from "../io/time/clock.ts";
import { sleep } from "../io/time/real-timers.ts";

export interface WaitOptions {
  /** What is awaited, such as "node-3 to be ready". The timeout error quotes this text. */
  readonly what: string;
  /** How long to wait for the condition, in milliseconds. @default 30000 */
  readonly timeoutMs?: number;
  /** Polling interval in milliseconds. @default 50 */
  readonly intervalMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** Returns details for the timeout error. */
  readonly explain?: () => string;
}

/**
 * Polls `check` until it returns something other than `undefined` or `false`, and returns that.
 *
 * @throws {Error} on timeout, naming what was awaited; `signal.reason` when aborted; any error of `check`
 */
export async function waitFor<T>(
  check: () => Promise<T | undefined | false> | T | undefined | false,
  options: WaitOptions,
): Promise<T> {
  const timeoutMs = options.timeoutMs ?? 30_000;
  const endMs = monotonicMs() + timeoutMs;
  for (;;) {
    options.signal?.throwIfAborted();
    const seen = await check();
    if (seen !== undefined && seen !== false) return seen;
    if (monotonicMs() >= endMs) {
      const facts = options.explain?.() ?? "";
      throw new Error(
        `Timed out after ${timeoutMs / 1000} s waiting for ${options.what}${facts === "" ? "" : `: ${facts}`}`,
      );
    }
    await sleep(options.intervalMs ?? 50);
  }
}
