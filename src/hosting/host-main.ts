// The program of the background process that hosts a local cache. Its argument is a `HostPlan` in JSON.

import { writeSync } from "node:fs";
import { CacheError } from "../base/errors.ts";
import { encodeLine, type HostPlan, type StartReport } from "./local-cache-messages.ts";
import { LocalHost } from "./local-cache-server.ts";

async function main(plan: HostPlan): Promise<void> {
  process.title = `ringhold cache of ${plan.application}`;
  const host = await LocalHost.maybeStart(plan);
  for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => void host?.stop());
  report({});
  await host?.ended;
}

function report(message: StartReport): void {
  try {
    writeSync(1, encodeLine(message));
  } catch {
    // Ignore the failed write: the parent process has exited, but other processes may still use the cache.
  }
}

function reportFailure(error: unknown): void {
  if (!(error instanceof CacheError)) throw error;
  report({ error: { code: error.code, message: error.message, details: error.details } });
}

void main(JSON.parse(process.argv.at(-1) ?? "") as HostPlan)
  .catch(reportFailure)
  .then(() => process.exit());
