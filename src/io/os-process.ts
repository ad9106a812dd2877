// Process identity and state, from the operating system. PIDs are reused, so a process is identified by PID
// and start time, and is signalled only while both still match.

import { readFileSync } from "node:fs";
import { type ProcessState, processReader, THIS_SYSTEM } from "./process-info.ts";

const readInfo = processReader(THIS_SYSTEM);

/** Identifies one process despite PID reuse. */
export interface ProcessIdentity {
  readonly pid: number;
  /** An opaque start time that tells processes with the same PID apart; "" if the OS does not report it. */
  readonly startTime: string;
}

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
