// Graceful shutdown for an application without signal handlers. On SIGTERM or SIGINT, each embedded node
// transfers its slots if the other nodes need its replicas, and stops. Then the signal ends the process. The
// caches stay open meanwhile and fail over to other nodes. An application that handles the signal must call
// `cache.close()` itself.

import { constants } from "node:os";
import { setTimeout } from "../io/real-timers.ts";
import type { RunningServer } from "../server/node.ts";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
/** How long to ignore a repeat of the signal. Under npm, one Ctrl-C arrives twice: npm forwards it too. */
const ECHO_MS = 500;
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
    if (process.listenerCount(signal) === 0) void stopAndExit([...nodes], signal);
  };
  // Some libraries handle a signal only if no other listener is registered. So this listener runs first and
  // is removed at once, before those libraries count the listeners.
  for (const signal of SIGNALS) process.prependOnceListener(signal, onSignal);
  return () => {
    nodes.delete(server);
    for (const signal of SIGNALS) process.off(signal, onSignal);
  };
}

async function stopAndExit(nodes: readonly RunningServer[], signal: NodeJS.Signals): Promise<void> {
  const ignore = (): void => {};
  process.on(signal, ignore);
  setTimeout(() => process.off(signal, ignore), ECHO_MS);
  await Promise.allSettled(nodes.map((node) => node.stop()));
  process.off(signal, ignore).kill(process.pid, signal);
  // The signal just sent normally ends the process. But PID 1 in a container ignores it, so exit explicitly.
  process.exit(128 + constants.signals[signal]);
}
