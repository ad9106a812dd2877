// A file that names a host's users. If the host is killed, the next one learns from it that a process may
// still hold a lock, even while that process is too busy to attach and say so. Without a temp folder, the
// next host learns this only when the process attaches.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { identifyProcess } from "../../io/os/os-process.ts";
import { THIS_SYSTEM } from "../../io/os/process-info.ts";
import { rendezvousFolder } from "../channel/shared-temp-folder.ts";

interface UserRecord {
  readonly clusterId: string;
  readonly users: readonly { readonly pid: number; readonly startTime: string | undefined }[];
}

export function recordUsers(topic: string, pids: readonly number[], clusterId: string): void {
  const record: UserRecord = { clusterId, users: pids.map((pid) => ({ pid, startTime: startTimeOf(pid) })) };
  try {
    writeFileSync(fileOf(topic), JSON.stringify(record));
  } catch {
    // There is no usable temp folder.
  }
}

/** The cluster ID of the previous host, if one of its users is still running. */
export function survivedCluster(topic: string): string | undefined {
  try {
    const { clusterId, users } = JSON.parse(readFileSync(fileOf(topic), "utf8")) as UserRecord;
    const isUsed = users.some(
      ({ pid, startTime }) => startTime !== undefined && startTimeOf(pid) === startTime,
    );
    return isUsed ? clusterId : undefined;
  } catch {
    return undefined;
  }
}

function fileOf(topic: string): string {
  return join(rendezvousFolder(topic), "users");
}

/** `undefined` for a process that has ended. Outside Linux the start time is too slow to read. */
function startTimeOf(pid: number): string | undefined {
  if (process.platform === "linux") return identifyProcess(pid)?.startTime;
  return pid > 0 && THIS_SYSTEM.exists(pid) ? "" : undefined;
}
