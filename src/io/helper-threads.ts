// Lowers the scheduling priority of a node process's helper threads, so that its event loop runs first.
//
// V8's optimizing compiler runs on four threads. In a new process under load they are all busy, and on a
// saturated machine the kernel gives each as much time as the thread that answers calls. Idle cores are
// still used in full. Only Linux has a priority for each thread. An application's process is left alone.

import { readdirSync, readFileSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";

/**
 * At this niceness, four threads together get two thirds as much time as the main thread. They must not
 * starve, because garbage collections wait for them.
 */
const NICENESS = 8;

/** Lowers the priority of this process's present threads, except the main one, where the system allows it. */
export function deprioritizeHelperThreads(): void {
  try {
    const threads = readdirSync("/proc/self/task").map(Number);
    // If /proc belongs to another PID namespace, its IDs would name other processes.
    if (!threads.includes(process.pid) || isFilteredService()) return;
    const priority = Math.min(constants.priority.PRIORITY_LOW, getPriority() + NICENESS);
    for (const thread of threads) if (thread !== process.pid) setPriority(thread, priority);
  } catch {
    // The node works without this: there is no /proc, or a sandbox forbids the call.
  }
}

/** Whether systemd filters calls: `SystemCallFilter=~@resources` kills a process that sets a priority. */
function isFilteredService(): boolean {
  const read = (name: string): string => readFileSync(`/proc/self/${name}`, "latin1");
  return /^Seccomp:\s+2/m.test(read("status")) && read("cgroup").includes(".service");
}
