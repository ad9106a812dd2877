// Graceful shutdown for an application without signal handlers: on SIGTERM or SIGINT its embedded nodes stop,
// handing over their keys if needed, and then the signal ends the process. The caches stay open meanwhile and
// fail over to other nodes. An application that handles the signal must call `cache.close()` itself.

import { constants } from "node:os";
import { setTimeout } from "../io/timers.ts";
import type { RunningServer } from "../server/node.ts";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
/** npm forwards a Ctrl-C that this process has received already. A later signal ends the process at once. */
const ECHO_MS = 500;
/** The nodes of this process, shared by all copies of this module. */
const NODES = Symbol.for("ringhold.nodes");

/** Returns a function that removes the handlers. */
export function stopOnSignals(server: RunningServer): () => void {
  const shared = globalThis as { [NODES]?: Set<RunningServer> };
  shared[NODES] ??= new Set();
  const nodes = shared[NODES].add(server);
  const onSignal = (signal: NodeJS.Signals): void => {
    // With several nodes, the handler that runs last finds no other and stops them all.
    if (process.listenerCount(signal) === 0) void stopAndExit([...nodes], signal);
  };
  // It runs first and is removed by then, so libraries that also act only when alone are not disturbed.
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
  // The first process of a container ignores signals for which it has no handler.
  process.exit(128 + constants.signals[signal]);
}
