// Workaround for npx not forwarding signals. npx runs a command in a shell, and a signal to npx ends only
// that shell, so a node would keep running and hold its port. Nodes of a detached cluster do not inherit
// npx's variables (`nodeEnvironment` in local/node-process.ts).

import { clearInterval, setInterval } from "../../io/timers.ts";

/** Interval for checking whether npx's shell has exited; this process outlives the shell by at most this. */
const POLL_MS = 250;

/** If npx started this process, calls `onEnd` when npx's shell exits. Does not keep the process alive. */
export function whenNpxEnds(onEnd: () => void, environment: NodeJS.ProcessEnv = process.env): void {
  const { npm_lifecycle_event: event, npm_lifecycle_script: script } = environment;
  // All descendants of npx inherit these variables. The script name shows whether npx ran `ringhold` itself.
  if (event !== "npx" || script?.replaceAll("'", "") !== "ringhold") return;
  const shell = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === shell) return;
    clearInterval(timer);
    onEnd();
  }, POLL_MS);
  timer.unref();
}
