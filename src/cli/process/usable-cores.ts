// Counts the CPU cores that this process can keep busy: those of its affinity mask, limited by the CPU quota
// of its cgroup (container). Node.js 20 ignores the quota.

import { availableParallelism } from "node:os";
import { foldersUpTo, type ReadText, readSystemFile } from "../../server/resources/memory-limits.ts";

/** Returns the number of usable cores, at least 1. A fractional CPU quota is rounded down. */
export function usableCores(read: ReadText = readSystemFile, visible = availableParallelism()): number {
  const own = read("/proc/self/cgroup");
  const version2 = foldersUpTo("/sys/fs/cgroup", /^0::(.*)$/m.exec(own)?.[1]).map((folder) =>
    read(`${folder}/cpu.max`).split(" "),
  );
  const version1 = foldersUpTo("/sys/fs/cgroup/cpu", /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m.exec(own)?.[1]).map(
    (folder) => [read(`${folder}/cpu.cfs_quota_us`), read(`${folder}/cpu.cfs_period_us`)],
  );
  // The cgroup files give an unlimited CPU quota as "max" (v2) or -1 (v1).
  const quotas = [...version2, ...version1]
    .map(([quota, period]) => Number(quota) / Number(period))
    .filter((cores) => cores > 0);
  return Math.max(1, Math.floor(Math.min(visible, ...quotas)));
}
