// Reads the memory limits of this process: cgroup (container), rlimit and machine. A node checks them before
// it allocates more memory for entries, and evicts instead if there is no room (core/store/segment-pool.ts).
// Waiting for an allocation to fail is not safe: a full container OOM-kills the process, and at an rlimit
// Node's own next allocation crashes it.

import { dirname } from "node:path";
import { numberOf, readSystemFile } from "../../io/os/system-files.ts";

/** A memory limit and the current usage that counts against it. */
export interface MemoryLimit {
  readonly of: "container" | "data segment" | "address space" | "machine" | "strict overcommit";
  readonly bytes: number;
  readonly usedBytes: number;
}

/** Reads a file; "" if it does not exist. */
export type ReadText = (path: string) => string;

/** The kernel reports "unlimited" as a number above this. */
const BYTES_MAX = 2 ** 50;

/** All limits that apply; none outside Linux. */
export function memoryLimits(read: ReadText = readSystemFile): readonly MemoryLimit[] {
  return [...containerLimits(read), ...processLimits(read), ...machineLimits(read)];
}

/** Returns the limit that the current usage is closest to, in bytes. */
export function tightestLimit(limits: readonly MemoryLimit[]): MemoryLimit | undefined {
  const room = ({ bytes, usedBytes }: MemoryLimit) => bytes - usedBytes;
  return [...limits].sort((a, b) => room(a) - room(b))[0];
}

/** The cgroup v2 and v1 files for limit and usage, and the fields that count reclaimable page cache. */
const GROUPS = [
  {
    path: /^0::(.*)$/m,
    top: "/sys/fs/cgroup",
    limit: "memory.max",
    usage: "memory.current",
    files: ["inactive_file", "active_file"],
  },
  {
    path: /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m,
    top: "/sys/fs/cgroup/memory",
    limit: "memory.limit_in_bytes",
    usage: "memory.usage_in_bytes",
    files: ["total_inactive_file", "total_active_file"],
  },
] as const;

/** The limits of the process's cgroup and its ancestors. */
function containerLimits(read: ReadText): readonly MemoryLimit[] {
  const own = read("/proc/self/cgroup");
  return GROUPS.flatMap(({ path, top, limit, usage, files }) =>
    foldersUpTo(top, path.exec(own)?.[1]).flatMap((folder) => {
      const bytes = limitIn(read(`${folder}/${limit}`));
      if (bytes === undefined) return [];
      const stat = read(`${folder}/memory.stat`);
      const cachedBytes = files.reduce((sum, name) => sum + numberOf(stat, name), 0);
      const usedBytes = Number(read(`${folder}/${usage}`)) - cachedBytes;
      return [{ of: "container", bytes, usedBytes } as const];
    }),
  );
}

/** Returns the directories of a cgroup and its ancestors, including `top`, which may have limits too. */
export function foldersUpTo(top: string, path: string | undefined): readonly string[] {
  if (path === undefined) return [];
  const folders = [top];
  for (let each = path; each.length > 1; each = dirname(each)) folders.push(top + each);
  return folders;
}

function processLimits(read: ReadText): readonly MemoryLimit[] {
  const limits = read("/proc/self/limits");
  return PROCESS_LIMITS.flatMap(({ of, name, usage }) => {
    const bytes = limitIn(new RegExp(`^${name}\\s+(\\d+)`, "m").exec(limits)?.[1]);
    return bytes === undefined ? [] : [{ of, bytes, usedBytes: numberOf(read("/proc/self/status"), usage) }];
  });
}

const PROCESS_LIMITS = [
  { of: "data segment", name: "Max data size", usage: "VmData" },
  { of: "address space", name: "Max address space", usage: "VmSize" },
] as const;

function machineLimits(read: ReadText): readonly MemoryLimit[] {
  const memory = read("/proc/meminfo");
  const [bytes, availableBytes] = [numberOf(memory, "MemTotal"), numberOf(memory, "MemAvailable")];
  if (availableBytes === 0) return [];
  const machine = { of: "machine", bytes, usedBytes: bytes - availableBytes } as const;
  if (read("/proc/sys/vm/overcommit_memory").trim() !== "2") return [machine];
  const committed = { bytes: numberOf(memory, "CommitLimit"), usedBytes: numberOf(memory, "Committed_AS") };
  return [machine, { of: "strict overcommit", ...committed }];
}

/** Parses a limit in bytes; `undefined` for "max" or another value that means unlimited. */
function limitIn(text = ""): number | undefined {
  const bytes = Number.parseInt(text, 10);
  return bytes < BYTES_MAX ? bytes : undefined;
}
