// Handlers for SIGINT, SIGTERM and SIGHUP: graceful shutdown, or cleanup followed by immediate exit.

import { constants } from "node:os";
import { exitBySignal } from "../../io/os/exit-by-signal.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import { QuietExit } from "../errors.ts";

const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
/** The signals that would end a process without a handler. A name that a system lacks never fires there. */
export const FATAL_SIGNALS = [
  ...STOP_SIGNALS,
  "SIGQUIT",
  "SIGBREAK",
  "SIGUSR2",
  "SIGALRM",
  "SIGXCPU",
] as const;

/**
 * A second signal within this time is ignored as a duplicate. Under npm, one Ctrl-C arrives twice: from the
 * terminal, and again forwarded by npm.
 */
const ECHO_MS_MAX = 500;

/** The exit code that shells report for a process ended by this signal: 128 plus its number. */
export function exitCodeOfSignal(name: NodeJS.Signals): number {
  return 128 + constants.signals[name];
}

/**
 * Runs `work` with an AbortSignal that aborts on the first of the `signals`. The abort reason is a
 * {@link QuietExit} with that signal's exit code. A second signal, over 500 ms later, calls `onSecond`.
 */
export async function untilInterrupted(
  work: (signal: AbortSignal) => Promise<void>,
  onSecond: (first: QuietExit) => void = () => process.exit(1),
  signals: readonly NodeJS.Signals[] = STOP_SIGNALS,
): Promise<void> {
  const controller = new AbortController();
  let firstMs = 0;
  const stopListening = onSignals(signals, (name) => {
    if (!controller.signal.aborted) {
      firstMs = monotonicMs();
      controller.abort(new QuietExit(exitCodeOfSignal(name)));
    } else if (monotonicMs() - firstMs > ECHO_MS_MAX) {
      onSecond(controller.signal.reason as QuietExit);
    }
  });
  try {
    await work(controller.signal);
  } finally {
    stopListening();
  }
}

/**
 * Runs `work`, and calls `cleanUp` if it fails or if SIGINT, SIGTERM or SIGHUP arrives. After a signal the
 * process ends by that signal, without waiting for `work`, which may be blocked on a pipe.
 */
export async function withCleanUp<T>(work: () => Promise<T>, cleanUp: () => void): Promise<T> {
  try {
    return await withInterruptHandler(work, cleanUp);
  } catch (error) {
    cleanUp();
    throw error;
  }
}

/** Runs `work`. SIGINT, SIGTERM or SIGHUP calls `handler`, and then ends the process by that signal. */
export async function withInterruptHandler<T>(work: () => Promise<T>, handler: () => void): Promise<T> {
  const stopListening = onSignals(STOP_SIGNALS, (name) => {
    handler();
    stopListening();
    exitBySignal(name);
  });
  try {
    return await work();
  } finally {
    stopListening();
  }
}

/** Calls `listener` for each of these signals, until the returned function is called. */
export function onSignals(
  names: readonly NodeJS.Signals[],
  listener: (name: NodeJS.Signals) => void,
): () => void {
  const listeners = names.map((name) => [name, () => listener(name)] as const);
  for (const [name, each] of listeners) process.on(name, each);
  return () => {
    for (const [name, each] of listeners) process.off(name, each);
  };
}
