// The memory limits of this process: cgroup (container), rlimit and machine. Entries take memory as they
// come, so a node asks before it takes more, and evicts instead where the answer is no
// (core/store/segment-pool.ts). That matters most where allocation does not fail cleanly: a full container
// OOM-kills the process, and a strict limit kills it at Node's own next allocation.

import { readFileSync } from "node:fs";
import { dirname } from "node:path";

/** A limit and what counts against it, in bytes. */
export interface MemoryLimit {
  readonly of: "container" | "data segment" | "address space" | "machine" | "strict overcommit";
  readonly bytes: number;
  readonly usedBytes: number;
}

/** Returns the text of a file, "" where there is none. */
export type ReadText = (path: string) => string;

/** Kernels say "no limit" with numbers beyond this. */
const BYTES_MAX = 2 ** 50;

/** All limits that apply; none outside Linux. */
export function memoryLimits(read: ReadText = readText): readonly MemoryLimit[] {
  return [...containerLimits(read), ...processLimits(read), ...machineLimits(read)];
}

/** The limit that leaves the least. */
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

/** A group's folder and those above it. A container may see only the top, which is then its own. */
function foldersUpTo(top: string, path: string | undefined): readonly string[] {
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

/** `undefined` for none: files say "max", or a number beyond all memory. */
function limitIn(text = ""): number | undefined {
  const bytes = Number.parseInt(text, 10);
  return bytes < BYTES_MAX ? bytes : undefined;
}

/** A figure by its name, in bytes: `anon 4096` in one kind of file, `VmData:   4 kB` in the other. */
function numberOf(text: string, name: string): number {
  const [, number = 0, unit] = new RegExp(`^${name}:?\\s+(\\d+)( kB)?$`, "m").exec(text) ?? [];
  return Number(number) * (unit === undefined ? 1 : 1024);
}

function readText(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
