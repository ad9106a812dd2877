// A file that names a host's users. If the host is killed, the next one learns from it that a process may
// still hold a lock, even while that process is too busy to attach and say so. Without a temp folder, the
// next host learns this only when the process attaches.
//
// A local cache has a second such file under its machine-wide name (`cache-claim.ts`).

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { identifyProcess } from "../../io/os/os-process.ts";
import { THIS_SYSTEM } from "../../io/os/process-info.ts";
import { rendezvousFolder } from "../channel/shared-temp-folder.ts";

const FILE = "users";

export interface UsedCache {
  readonly clusterId: string;
  /** Equal for the hosts that the same processes can reach. */
  readonly home?: string;
}

interface UserRecord extends UsedCache {
  readonly users: readonly { readonly pid: number; readonly startTime: string | undefined }[];
}

/** @param folderOf Returns the rendezvous folder, and may throw. */
export function recordUsers(folderOf: () => string, pids: readonly number[], cache: UsedCache): void {
  const record: UserRecord = { ...cache, users: pids.map((pid) => ({ pid, startTime: startTimeOf(pid) })) };
  try {
    writeFileSync(join(folderOf(), FILE), JSON.stringify(record));
  } catch {
    // There is no usable temp folder.
  }
}

/** The cluster ID of the previous host, if one of its users is still running. */
export function survivedCluster(topic: string): string | undefined {
  return usedCacheIn(() => rendezvousFolder(topic))?.clusterId;
}

/** The recorded cache, if one of its users is still running. */
export function usedCacheIn(folderOf: () => string): UsedCache | undefined {
  try {
    const { users, ...cache } = JSON.parse(readFileSync(join(folderOf(), FILE), "utf8")) as UserRecord;
    const isUsed = users.some(
      ({ pid, startTime }) => startTime !== undefined && startTimeOf(pid) === startTime,
    );
    return isUsed ? cache : undefined;
  } catch {
    return undefined;
  }
}

/** `undefined` for a process that has ended. Outside Linux the start time is too slow to read. */
function startTimeOf(pid: number): string | undefined {
  if (process.platform === "linux") return identifyProcess(pid)?.startTime;
  return pid > 0 && THIS_SYSTEM.exists(pid) ? "" : undefined;
}
