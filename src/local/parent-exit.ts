// Notices the exit of this process's parent. npm and npx run a command in a shell, and a signal to them ends
// only that shell. On Windows the parent's PID never changes, so nothing is noticed.

import { clearInterval, setInterval } from "../io/time/real-timers.ts";

const POLL_MS = 250;

/** Calls `listener` when the parent process has exited. Does not keep the process alive. */
export function onParentExit(listener: () => void): void {
  const parent = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    listener();
  }, POLL_MS).unref();
}

/** If `npm run SCRIPT` started this process, sends it SIGTERM when npm's shell exits. */
export function endWithNpmScript(script: string): void {
  if (process.env.npm_lifecycle_event === script) onParentExit(() => process.kill(process.pid, "SIGTERM"));
}
