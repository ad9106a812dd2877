// The program of a host's background process. It prints a line once the election is over.

import { writeSync } from "node:fs";
import type { HostPlan } from "./channel/host-messages.ts";
import { NodeHost } from "./host/node-host.ts";

/** Set by the loader in background-process.ts. */
declare const hostPlan: HostPlan;

async function main(): Promise<void> {
  const starting = NodeHost.maybeStart(hostPlan);
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"])
    process.on(signal, async () => (await starting)?.signal());
  const host = await starting;
  try {
    writeSync(1, "\n");
  } catch {
    // Ignore the failed write: the parent process has exited, but other processes may still use the cache.
  }
  await host?.ended;
}

void main().then(() => process.exit());
