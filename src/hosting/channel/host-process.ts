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
  const host = backgroundHosts().find(({ pid }) => hasOpen(pid, `socket:[${inode}]`));
  return host && { pid: host.pid, isBackground: true };
}

/** Lists the background processes of all applications; none where /proc cannot be read. */
export function backgroundHosts(): { readonly pid: number; readonly application: string }[] {
  try {
    return readdirSync("/proc").flatMap((name) => {
      const [title = ""] = readSystemFile(`/proc/${name}/cmdline`).split("\0");
      return title.startsWith(HOST_TITLE)
        ? { pid: Number(name), application: title.slice(HOST_TITLE.length + 1) }
        : [];
    });
  } catch {
    return [];
  }
}

function hasOpen(pid: number, file: string): boolean {
  try {
    return readdirSync(`/proc/${pid}/fd`).some((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`) === file);
  } catch {
    return false;
  }
}
