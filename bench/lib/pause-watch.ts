// Logs the event-loop pauses of a process that preloads this module with `--import`. Time spent waiting for a
// CPU core is subtracted, because other processes cause it. Linux only.
//
// The `file` query parameter of this module's URL names the log. Each line has the Unix time at which a pause
// ended and its length, both in milliseconds.

import { appendFileSync } from "node:fs";
import { waitedMs } from "./core-wait.ts";

/** The sampling interval. A logged pause can be too long by up to this much. */
const LOOK_MS = 1;
const NOTED_MS_MIN = 2;

const file = new URL(import.meta.url).searchParams.get("file")!; // the importer must set this parameter

/** A clock that excludes the time that this thread spends waiting for a CPU core. */
const ownMs = (): number => performance.now() - waitedMs();

let lastMs = ownMs();
setInterval(() => {
  const nowMs = ownMs();
  if (nowMs - lastMs >= NOTED_MS_MIN) appendFileSync(file, `${Date.now()} ${nowMs - lastMs}\n`);
  lastMs = nowMs;
}, LOOK_MS).unref();
