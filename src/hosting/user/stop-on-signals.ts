// Graceful shutdown for an application without signal handlers. On SIGTERM or SIGINT, each in-process node
// transfers its slots if the other nodes need its replicas, and stops. Then the signal ends the process. The
// caches stay open meanwhile and fail over to other nodes. An application that handles the signal must call
// `cache.close()` itself.

import { exitBySignal } from "../../io/os/exit-by-signal.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import type { RunningServer } from "../../server/node.ts";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
/** How long to ignore a repeat of the signal. Under npm, one Ctrl-C arrives twice: npm forwards it too. */
export const ECHO_MS = 500;
/** The `globalThis` key of the set of running nodes, so that all copies of this package share one set. */
const NODES = Symbol.for("ringhold.nodes");

/** Stops the node on SIGTERM or SIGINT. Returns a function that removes the signal handlers. */
export function stopOnSignals(server: RunningServer): () => void {
  const shared = globalThis as { [NODES]?: Set<RunningServer> };
  shared[NODES] ??= new Set();
  const nodes = shared[NODES].add(server);
  const onSignal = (signal: NodeJS.Signals): void => {
    // This listener has already been removed. A remaining listener is the application's, or that of another
    // embedded node. Leave the shutdown to that listener. The last node's listener stops all nodes.
    if (process.listenerCount(signal) === 0) void stopAndExit(signal);
  };
  // Some libraries handle a signal only if no other listener is registered. So this listener runs first and
  // is removed at once, before those libraries count the listeners.
  for (const signal of SIGNALS) process.prependOnceListener(signal, onSignal);
  return () => {
    nodes.delete(server);
    for (const signal of SIGNALS) process.off(signal, onSignal);
  };
}

/** Stops the in-process nodes, waits for the `others` too, and then lets the signal end the process. */
export async function stopAndExit(
  signal: NodeJS.Signals,
  others: readonly Promise<void>[] = [],
): Promise<void> {
  const nodes = (globalThis as { [NODES]?: Set<RunningServer> })[NODES] ?? [];
  const echoEndsMs = monotonicMs() + ECHO_MS;
  const onRepeat = (): void => {
    if (monotonicMs() >= echoEndsMs) raise(signal);
  };
  process.on(signal, onRepeat);
  await Promise.allSettled([...others, ...[...nodes].map((node) => node.stop())]);
  raise(signal);
}

function raise(signal: NodeJS.Signals): void {
  // A process that a signal ends emits no `exit`.
  process.removeAllListeners("exit").removeAllListeners(signal);
  exitBySignal(signal);
}
