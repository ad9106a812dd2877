// Reads files that may be missing, above all those of Linux's /proc and /sys.

import { readdirSync, readFileSync } from "node:fs";

/** Returns `undefined` if `read` throws: a file or process may be gone, or another user's. */
export function unlessMissing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Reads a file of /proc or /sys; "" if it cannot be read. */
export function readSystemFile(path: string): string {
  return unlessMissing(() => readFileSync(path, "utf8")) ?? "";
}

/** Reads a named field from a cgroup file (`anon 4096`), or in bytes from a /proc file (`VmData:  4 kB`). */
export function numberOf(text: string, name: string): number {
  const [, number = 0, unit] = new RegExp(`^${name}:?\\s+(\\d+)( kB)?$`, "m").exec(text) ?? [];
  return Number(number) * (unit === undefined ? 1 : 1024);
}

/** Lists the PIDs in /proc; none on a system without it. */
export function processIds(): number[] {
  return (unlessMissing(() => readdirSync("/proc")) ?? []).map(Number).filter((pid) => pid > 0);
}

/**
 * Returns the fields of /proc/PID/stat (proc(5)) from the state on; none if there is no such process. They
 * begin after the last ")", because the process's name may contain anything.
 */
export function statFieldsOf(pid: number): readonly string[] {
  const stat = readSystemFile(`/proc/${pid}/stat`);
  return stat === "" ? [] : stat.slice(stat.lastIndexOf(")") + 2).split(" ");
}
