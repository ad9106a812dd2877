// Reads how long this thread has waited in the kernel's run queue for a CPU core. Linux only.

import { existsSync, openSync, readSync } from "node:fs";

const FILE = "/proc/thread-self/schedstat";

/** The file stays open and one buffer is reused, because measured code reads it 1,000 times a second. */
const schedule = existsSync(FILE) ? openSync(FILE, "r") : undefined;
const bytes = Buffer.alloc(128);

export const IS_WAIT_KNOWN = schedule !== undefined;

/** Returns the total milliseconds that this thread was runnable but had no core, or 0 if unknown. */
export function waitedMs(): number {
  if (schedule === undefined) return 0;
  const text = bytes.toString("latin1", 0, readSync(schedule, bytes, 0, bytes.length, 0));
  return Number(text.split(" ")[1]) / 1e6;
}
