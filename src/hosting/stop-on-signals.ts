// Graceful shutdown for an application without signal handlers: on SIGTERM or SIGINT its embedded nodes stop,
// handing over their keys if needed, and then the signal ends the process. The caches stay open meanwhile and
// fail over to other nodes. An application that handles the signal must call `cache.close()` itself.

import { constants } from "node:os";
import { setTimeout } from "../io/timers.ts";
import type { RunningServer } from "../server/node.ts";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
/** A repeated signal is ignored for this long, because npm forwards a Ctrl-C that the process also got. */
const ECHO_MS = 500;
/** The nodes of this process, shared by all copies of this module. */
const NODES = Symbol.for("ringhold.nodes");

/** Stops the node on SIGTERM or SIGINT. Returns a function that removes the signal handlers. */
export function stopOnSignals(server: RunningServer): () => void {
  const shared = globalThis as { [NODES]?: Set<RunningServer> };
  shared[NODES] ??= new Set();
  const nodes = shared[NODES].add(server);
  const onSignal = (signal: NodeJS.Signals): void => {
    // Act only if no other signal handler remains. With several nodes, the last handler stops them all.
    if (process.listenerCount(signal) === 0) void stopAndExit([...nodes], signal);
  };
  // Run first and only once: some libraries handle a signal only if theirs is the sole remaining listener.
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
  // Exit explicitly, because PID 1 in a container ignores signals for which it has no handler.
  process.exit(128 + constants.signals[signal]);
}
