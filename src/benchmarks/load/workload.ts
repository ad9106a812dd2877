// The description of a workload, and its keys and values.

import { setTimeout as sleep } from "node:timers/promises";
import type { Operation, Target } from "./client-interface.ts";
import type { Mix } from "./mix.ts";

/** The workload of one measurement. */
export interface Work {
  readonly operation: Operation | Mix;
  readonly valueBytes: number;
  /** Number of distinct keys. */
  readonly keys: number;
  /** The Zipf exponent of the keys' popularity. @default 0, for uniformly chosen keys */
  readonly zipf?: number;
  /** Number of client processes, which share `outstanding` or `rate`. @default 1 */
  readonly processes?: number;
  /** Number of concurrent callers in a closed loop. */
  readonly outstanding: number;
  /** Keys per call of `getMany` and `setMany`. */
  readonly batch?: number;
  /** Calls per second. If set, the load is an open loop instead of a closed loop. */
  readonly rate?: number;
  /** With several processes, the time in which the load rises from a tenth of `rate`. @default 0 */
  readonly rampMs?: number;
  readonly warmupMs: number;
  readonly measureMs: number;
}

/** Attempts per key in {@link fill}, and the pause between attempts. */
const FILL_TRIES_MAX = 20;
const FILL_PAUSE_MS = 100;

/** Returns a 24-byte key. It includes the value size, so runs with different sizes use different keys. */
export function keyOf(valueBytes: number, index: number): string {
  return `key:${String(valueBytes).padStart(7, "0")}:${String(index).padStart(12, "0")}`;
}

/** Writes every key once. */
export async function fill(target: Target, work: Pick<Work, "keys" | "valueBytes">): Promise<void> {
  const value = textOf(work.valueBytes);
  const batch = Math.max(8, Math.min(512, Math.floor(1_000_000 / work.valueBytes)));
  for (let start = 0; start < work.keys; start += batch) {
    const end = Math.min(work.keys, start + batch);
    const calls = [];
    for (let index = start; index < end; index++)
      calls.push(setWithRetries(target, keyOf(work.valueBytes, index), value));
    await Promise.all(calls);
  }
}

/** Retries a set: servers that have just started may refuse writes for a moment. */
async function setWithRetries(target: Target, key: string, value: string): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      await target.set(key, value);
      return;
    } catch (error) {
      if (tries === FILL_TRIES_MAX) throw error;
      await sleep(FILL_PAUSE_MS);
    }
  }
}

/** Returns the value that every write stores. */
export function textOf(bytes: number): string {
  return "abcdefghij".repeat(Math.ceil(bytes / 10)).slice(0, bytes);
}
