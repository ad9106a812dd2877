// Process identity and state, from the operating system. PIDs are reused, so a process is identified by PID
// and start time, and is signalled only while both still match.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Identifies one process despite PID reuse. */
export interface ProcessIdentity {
  readonly pid: number;
  /** An opaque start time that tells processes with the same PID apart; "" if the OS does not report it. */
  readonly startTime: string;
}

/** The state of a process. A zombie counts as gone. */
export type ProcessState = "running" | "paused" | "gone";

/** The identity of the process with this PID; `undefined` if there is none. */
export function identifyProcess(pid: number): ProcessIdentity | undefined {
  const info = readInfo(pid);
  return info === undefined || info.state === "gone" ? undefined : { pid, startTime: info.startTime };
}

/** The state of the identified process; "gone" also when its PID has been reused. */
export function processState(identity: ProcessIdentity): ProcessState {
  const info = readInfo(identity.pid);
  if (info === undefined) return "gone";
  if (identity.startTime !== "" && info.startTime !== identity.startTime) return "gone";
  return info.state;
}

/** Signals the process unless its PID has been reused. Returns whether it was signalled. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  if (processState(identity) === "gone") return false;
  try {
    process.kill(identity.pid, signal);
    return true;
  } catch {
    // The process exited between the check and the signal.
    return false;
  }
}

/** Resident memory of a process in bytes; 0 when it is gone, and where there is no /proc. */
export function residentBytesOf(pid: number): number {
  try {
    return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1] ?? 0) * 1024;
  } catch {
    return 0;
  }
}

interface ProcessInfo {
  readonly startTime: string;
  readonly state: ProcessState;
}

function readInfo(pid: number): ProcessInfo | undefined {
  return process.platform === "linux" ? readLinuxInfo(pid) : readPsInfo(pid);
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

function readPsInfo(pid: number): ProcessInfo | undefined {
  try {
    const args = ["-o", "state=,lstart=", "-p", String(pid)];
    const line = execFileSync("ps", args, { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }).trim();
    const [letters = "", ...start] = line.split(/\s+/);
    return line === "" ? undefined : { startTime: start.join(" "), state: stateOfLetter(letters[0] ?? "") };
  } catch {
    return undefined;
  }
}

function stateOfLetter(letter: string): ProcessState {
  if (letter === "Z" || letter === "X") return "gone";
  return letter === "T" ? "paused" : "running";
}
