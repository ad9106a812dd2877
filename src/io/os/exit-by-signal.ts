// Ends this process as a signal would have without a handler.

import { constants } from "node:os";

/** Raises the signal, whose listeners the caller has removed. Failing that, exits with a shell's code. */
export function exitBySignal(signal: NodeJS.Signals): never {
  try {
    process.kill(process.pid, signal);
  } finally {
    // PID 1 in a container ignores the signal, and Windows cannot raise SIGHUP.
    process.exit(128 + constants.signals[signal]);
  }
}
