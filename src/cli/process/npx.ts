// Workaround for npx not forwarding signals. npx runs a command in a shell, and a signal to npx ends only
// that shell, so a node would keep running and hold its port. Nodes of a detached cluster do not inherit
// npx's variables (`nodeEnvironment` in local/local-cluster.ts).

import { clearInterval, setInterval } from "../../io/timers.ts";

/** Polling interval, and so the longest that this process outlives its shell. */
const POLL_MS = 250;

/**
 * Calls `onEnd` once when npx has started this process and its shell has ended. Does not keep the process
 * alive.
 */
export function whenNpxEnds(onEnd: () => void, environment: NodeJS.ProcessEnv = process.env): void {
  const { npm_lifecycle_event: event, npm_lifecycle_script: script } = environment;
  // Every descendant of npx inherits the event; the script name identifies the command that npx ran itself.
  if (event !== "npx" || script?.replaceAll("'", "") !== "ringhold") return;
  const shell = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === shell) return;
    clearInterval(timer);
    onEnd();
  }, POLL_MS);
  timer.unref();
}
