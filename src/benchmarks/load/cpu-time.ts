// CPU time of processes. On a noisy machine, CPU per operation is far more stable than latency.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

let ticksPerSecond: number | undefined;

/**
 * Returns the total user and system time of the processes in microseconds; exited processes count as 0. The
 * resolution is 10 ms, so measure for at least a second. Returns 0 without /proc.
 */
export function cpuMicrosOf(pids: readonly number[]): number {
  ticksPerSecond ??= readTicksPerSecond();
  let ticks = 0;
  for (const pid of pids) ticks += ticksOf(pid);
  return (ticks * 1_000_000) / ticksPerSecond;
}

/** User and system time of this process, in microseconds. */
export function ownCpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/**
 * Returns a process's user plus system CPU time in clock ticks, from /proc/PID/stat. Parsing starts after the
 * last ")", because the process name in parentheses may itself contain spaces or ")".
 */
function ticksOf(pid: number): number {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return Number(fields[11]) + Number(fields[12]);
  } catch {
    return 0;
  }
}

function readTicksPerSecond(): number {
  try {
    return Number(execFileSync("getconf", ["CLK_TCK"], { encoding: "utf8" })) || 100;
  } catch {
    return 100;
  }
}
