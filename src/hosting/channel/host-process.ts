// Finds the background process that listens on an abstract socket. It asks the kernel, because a host that
// hangs cannot tell, and because a PID from a message must not decide who gets a signal.

import { readdirSync, readlinkSync } from "node:fs";
import { processIds, readSystemFile, unlessMissing } from "../../io/os/system-files.ts";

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
  return processIds().flatMap((pid) => {
    const [title = ""] = readSystemFile(`/proc/${pid}/cmdline`).split("\0");
    return title.startsWith(HOST_TITLE) ? { pid, application: title.slice(HOST_TITLE.length + 1) } : [];
  });
}

function hasOpen(pid: number, file: string): boolean {
  const isFile = (fd: string): boolean => readlinkSync(`/proc/${pid}/fd/${fd}`) === file;
  return unlessMissing(() => readdirSync(`/proc/${pid}/fd`).some(isFile)) ?? false;
}
