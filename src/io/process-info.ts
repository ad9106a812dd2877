// Reads the state and start time of a process: from /proc on Linux, from PowerShell on Windows, and from `ps`
// elsewhere. The operating system is a parameter, so that each path can be tested on any of them.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { monotonicMs } from "./clock.ts";

/** On Windows, a PID that was alive this recently is taken to be the same process. Callers poll faster. */
const SAME_PROCESS_MS = 5_000;
/** A program that takes longer to report on a process counts as failed. */
const RUN_MS_MAX = 15_000;

/** The state of a process. A zombie counts as gone. */
export type ProcessState = "running" | "paused" | "gone";

export interface ProcessInfo {
  readonly startTime: string;
  readonly state: ProcessState;
}

/** Returns `undefined` if there is no such process. */
export type ProcessReader = (pid: number) => ProcessInfo | undefined;

export interface OperatingSystem {
  readonly platform: NodeJS.Platform;
  /** Runs a program with further environment variables. Returns its trimmed output, or "" if it fails. */
  run(program: string, args: readonly string[], variables?: NodeJS.ProcessEnv): string;
  exists(pid: number): boolean;
  nowMs(): number;
}

export const THIS_SYSTEM: OperatingSystem = { platform: process.platform, run, exists, nowMs: monotonicMs };

export function processReader(system: OperatingSystem): ProcessReader {
  if (system.platform === "linux") return readLinuxInfo;
  return system.platform === "win32" ? windowsReader(system) : (pid) => readPsInfo(pid, system);
}

/** Parses /proc/PID/stat (proc(5)), counting fields from the last ")": the name may contain anything. */
function readLinuxInfo(pid: number): ProcessInfo | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    // A zombie main thread with other threads left counts as running: the process still has its sockets.
    const isEnding = fields[0] === "Z" && Number(fields[17]) > 1;
    return { startTime: fields[19] ?? "", state: isEnding ? "running" : stateOfLetter(fields[0] ?? "") };
  } catch {
    return undefined;
  }
}

function readPsInfo(pid: number, system: OperatingSystem): ProcessInfo | undefined {
  // `ps` prints the start time in the caller's time zone and language, which differ between terminals.
  const line = system.run("ps", ["-o", "state=", "-o", "lstart=", "-p", String(pid)], {
    TZ: "UTC",
    LC_ALL: "C",
  });
  const [letters = "", ...start] = line.split(/\s+/);
  return line === "" ? undefined : { startTime: start.join(" "), state: stateOfLetter(letters[0] ?? "") };
}

/** Remembers the start time of a process while it is being polled, because PowerShell is slow to start. */
function windowsReader(system: OperatingSystem): ProcessReader {
  const known = new Map<number, { readonly startTime: string; readonly seenMs: number }>();
  return (pid) => {
    for (const [each, { startTime, seenMs }] of known) {
      const isSame = system.nowMs() - seenMs <= SAME_PROCESS_MS && system.exists(each);
      if (isSame) known.set(each, { startTime, seenMs: system.nowMs() });
      else known.delete(each);
    }
    // The PID may come from a file, and becomes part of a script.
    if (!Number.isInteger(pid) || !system.exists(pid)) return undefined;
    const script = `(Get-Process -Id ${pid}).StartTime.ToFileTimeUtc()`;
    const startTime =
      known.get(pid)?.startTime ??
      system.run("powershell.exe", ["-NoProfile", "-NonInteractive", "-Command", script]);
    known.set(pid, { startTime, seenMs: system.nowMs() });
    return { startTime, state: "running" };
  };
}

function stateOfLetter(letter: string): ProcessState {
  if (letter === "Z" || letter === "X") return "gone";
  return letter === "T" ? "paused" : "running";
}

function run(program: string, args: readonly string[], variables?: NodeJS.ProcessEnv): string {
  try {
    const options = { env: { ...process.env, ...variables }, windowsHide: true, timeout: RUN_MS_MAX };
    return execFileSync(program, args, {
      ...options,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    }).trim();
  } catch {
    return "";
  }
}

function exists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}
