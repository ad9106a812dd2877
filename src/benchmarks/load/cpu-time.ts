// CPU time of processes. On a noisy machine, CPU per operation is far more stable than latency.

import { execFileSync } from "node:child_process";
import { statFieldsOf, unlessMissing } from "../../io/os/system-files.ts";
import { httpGet } from "../../local/node-http.ts";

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

/** Returns the total CPU time of Ringhold nodes from their metrics, in microseconds. It needs no /proc. */
export async function nodesCpuMicros(nodes: readonly { readonly address: string }[]): Promise<number> {
  const pages = await Promise.all(
    nodes.map(({ address }) => httpGet(address, "/metrics", { timeoutMs: 5_000 })),
  );
  const seconds = pages.map(({ body }) => Number(/^process_cpu_seconds_total (\S+)$/m.exec(body)?.[1]));
  return 1e6 * seconds.reduce((sum, each) => sum + each, 0);
}

/** User and system time of this process, in microseconds. */
export function ownCpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/** Returns a process's user plus system CPU time in clock ticks. */
function ticksOf(pid: number): number {
  const { 11: user = 0, 12: system = 0 } = statFieldsOf(pid);
  return Number(user) + Number(system);
}

function readTicksPerSecond(): number {
  return Number(unlessMissing(() => execFileSync("getconf", ["CLK_TCK"], { encoding: "utf8" }))) || 100;
}
