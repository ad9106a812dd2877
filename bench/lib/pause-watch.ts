// Loaded into a node before its program (`--import`), this writes down when its event loop stands still. Time
// in which the system let others run is left out: where processes share cores that is most of a long call,
// and none of the node's doing. Linux only.
//
// Each pause is a line in the file that the `file` of this module's address names: the wall time at its end,
// and its length, in milliseconds.

import { appendFileSync } from "node:fs";
import { waitedMs } from "./core-wait.ts";

/** A pause may seem longer by as much. */
const LOOK_MS = 1;
const NOTED_MS_MIN = 2;

const file = new URL(import.meta.url).searchParams.get("file")!; // whoever loads this names it

/** A clock that stands still while this thread waits for a core. */
const ownMs = (): number => performance.now() - waitedMs();

let lastMs = ownMs();
setInterval(() => {
  const nowMs = ownMs();
  if (nowMs - lastMs >= NOTED_MS_MIN) appendFileSync(file, `${Date.now()} ${nowMs - lastMs}\n`);
  lastMs = nowMs;
}, LOOK_MS).unref();
