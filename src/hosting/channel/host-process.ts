// Finds the background process that listens on an abstract socket. It asks the kernel, because a host that
// hangs cannot tell, and because a PID from a message must not decide who gets a signal.

import { readdirSync, readlinkSync } from "node:fs";
import { readSystemFile } from "../../server/resources/memory-limits.ts";

/** How the title of a host's background process begins. */
export const HOST_TITLE = "ringhold cache of";
/** The flags of a listening socket in /proc/net/unix. */
const LISTENING = "00010000";

export interface HostProcess {
  readonly pid: number;
  /** Whether it is known to run nothing but the host. */
  readonly isBackground: boolean;
}

/** Returns `undefined` outside Linux, and for a process of another user or container. */
export function findListener(socketName: string): HostProcess | undefined {
  const inode = readSystemFile("/proc/net/unix")
    .split("\n")
    .map((line) => line.split(/\s+/))
    .find((fields) => fields[3] === LISTENING && fields[7] === `@${socketName.slice(1)}`)?.[6];
  if (inode === undefined) return undefined;
  const pid = readdirSync("/proc").find(
    (each) =>
      readSystemFile(`/proc/${each}/cmdline`).startsWith(HOST_TITLE) &&
      hasOpen(Number(each), `socket:[${inode}]`),
  );
  return pid === undefined ? undefined : { pid: Number(pid), isBackground: true };
}

function hasOpen(pid: number, file: string): boolean {
  try {
    return readdirSync(`/proc/${pid}/fd`).some((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`) === file);
  } catch {
    return false;
  }
}
