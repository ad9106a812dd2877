// Who a process is, and with which other processes it ends. Only Linux tells more than the PID.

import { readSystemFile } from "../../io/os/system-files.ts";
import { namespaceOf } from "./shared-temp-folder.ts";

/** The kernel gives the first PID namespace a fixed number. */
const MACHINE_NAMESPACE = "pid:[4026531836]";
/** More distant ancestors are left out. */
const ANCESTORS_MAX = 16;

/** Identifies a process of this PID namespace among those of all containers. */
export function processName(pid: number): string {
  return `${namespaceOf("pid")} ${pid}`;
}

/** The same text in all processes of one container or systemd service, which are killed together. */
export function processGroup(): string {
  return `${namespaceOf("pid")} ${serviceName() ?? ""}`;
}

/** The control group of this process, if it is that of a systemd service. */
export function serviceName(): string | undefined {
  return /^\d+:(?:name=systemd)?:(.*\.service)$/m.exec(readSystemFile("/proc/self/cgroup"))?.[1];
}

/** This process's ancestors if it runs in a container or service, which may end with any of them. */
export function fatalAncestors(): string[] {
  if (["", MACHINE_NAMESPACE].includes(namespaceOf("pid")) && serviceName() === undefined) return [];
  const ancestors: string[] = [];
  for (let pid = process.ppid; pid > 0 && ancestors.length < ANCESTORS_MAX; ) {
    ancestors.push(processName(pid));
    pid = Number(/^PPid:\s+(\d+)/m.exec(readSystemFile(`/proc/${pid}/status`))?.[1]);
  }
  return ancestors;
}
