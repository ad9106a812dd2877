// Counts the CPU cores that this process can keep busy: those of its affinity mask, limited by the CPU quota
// of its cgroup (container). Node.js 20 ignores the quota.

import { availableParallelism } from "node:os";
import { readSystemFile } from "../../io/os/system-files.ts";
import { cpuQuota } from "../../server/resources/cpu-quota.ts";
import type { ReadText } from "../../server/resources/memory-limits.ts";

/** Returns the number of usable cores, at least 1. A fractional CPU quota is rounded down. */
export function usableCores(read: ReadText = readSystemFile, visible = availableParallelism()): number {
  return Math.max(1, Math.floor(Math.min(visible, cpuQuota(read)?.cores ?? visible)));
}
