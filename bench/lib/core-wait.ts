// How long the system has kept this thread from running. Linux only.

import { existsSync, openSync, readSync } from "node:fs";

const FILE = "/proc/thread-self/schedstat";

/** Kept open and read into one buffer: it is read up to a thousand times a second in what is measured. */
const schedule = existsSync(FILE) ? openSync(FILE, "r") : undefined;
const bytes = Buffer.alloc(128);

export const IS_WAIT_KNOWN = schedule !== undefined;

/** Milliseconds that the thread was ready and had no core; 0 where the system does not say. */
export function waitedMs(): number {
  if (schedule === undefined) return 0;
  const text = bytes.toString("latin1", 0, readSync(schedule, bytes, 0, bytes.length, 0));
  return Number(text.split(" ")[1]) / 1e6;
}
