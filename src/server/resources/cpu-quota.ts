// Reads the CPU quota of this process's cgroup (a container's CPU limit), and how often it was enforced.
//
// The kernel grants the quota anew in every period, normally of 100 ms. Once the threads of the cgroup have
// used it up, all of them are paused (throttled) until the period ends. Node.js 20 ignores the quota.

import type { CpuStatus } from "../../core/status.ts";
import { numberOf, readSystemFile } from "../../io/os/system-files.ts";
import { foldersUpTo, type ReadText } from "./memory-limits.ts";

export interface CpuQuota {
  /** The CPU time that the cgroup may use, in cores. */
  readonly cores: number;
  /** The directory of the cgroup that has this quota. */
  readonly folder: string;
}

/** Returns the lowest quota of the process's cgroup and its ancestors; `undefined` if none has one. */
export function cpuQuota(read: ReadText = readSystemFile): CpuQuota | undefined {
  const own = read("/proc/self/cgroup");
  const version2 = foldersUpTo("/sys/fs/cgroup", /^0::(.*)$/m.exec(own)?.[1]).map((folder) =>
    quotaOf(folder, read(`${folder}/cpu.max`).split(" ")),
  );
  const version1 = foldersUpTo("/sys/fs/cgroup/cpu", /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m.exec(own)?.[1]).map(
    (folder) => quotaOf(folder, [read(`${folder}/cpu.cfs_quota_us`), read(`${folder}/cpu.cfs_period_us`)]),
  );
  // The filter drops unlimited quotas: "max" (cgroup v2) parses as NaN, and -1 (v1) is negative.
  return [...version2, ...version1].filter(({ cores }) => cores > 0).sort((a, b) => a.cores - b.cores)[0];
}

/** Reads the kernel's throttling counters. They cover all processes of the cgroup, since it was created. */
export function readCpuStatus({ cores, folder }: CpuQuota, read: ReadText = readSystemFile): CpuStatus {
  const stat = read(`${folder}/cpu.stat`);
  return {
    quotaCores: cores,
    periodsTotal: numberOf(stat, "nr_periods"),
    throttledPeriodsTotal: numberOf(stat, "nr_throttled"),
  };
}

function quotaOf(folder: string, [quotaMicros, periodMicros]: readonly string[]): CpuQuota {
  return { cores: Number(quotaMicros) / Number(periodMicros), folder };
}
