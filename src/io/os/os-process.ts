// Process identity and state, from the operating system. PIDs are reused, so a process is identified by PID
// and start time, and is signalled only while both still match. A process that serves requests uses the
// asynchronous functions: outside Linux, the others block while `ps` or PowerShell runs.

import { type ProcessInfo, type ProcessState, processReader, THIS_SYSTEM } from "./process-info.ts";
import { numberOf, readSystemFile, unlessMissing } from "./system-files.ts";

const reader = processReader(THIS_SYSTEM);

/** Identifies one process despite PID reuse. */
export interface ProcessIdentity {
  readonly pid: number;
  /** An opaque start time that tells processes with the same PID apart; "" if the OS does not report it. */
  readonly startTime: string;
}

/** The identity of the process with this PID; `undefined` if there is none. */
export function identifyProcess(pid: number): ProcessIdentity | undefined {
  return identityFrom(pid, reader.read(pid));
}

export async function identifyProcessAsync(pid: number): Promise<ProcessIdentity | undefined> {
  return identityFrom(pid, await reader.readAsync(pid));
}

function identityFrom(pid: number, info: ProcessInfo | undefined): ProcessIdentity | undefined {
  return info === undefined || info.state === "gone" ? undefined : { pid, startTime: info.startTime };
}

/** The state of the identified process; "gone" also when its PID has been reused. */
export function processState(identity: ProcessIdentity): ProcessState {
  return stateFrom(identity, reader.read(identity.pid));
}

export async function processStateAsync(identity: ProcessIdentity): Promise<ProcessState> {
  return stateFrom(identity, await reader.readAsync(identity.pid));
}

/** The state of the identified process, given what the system reports about its PID. */
export function stateFrom(identity: ProcessIdentity, info: ProcessInfo | undefined): ProcessState {
  if (info === undefined) return "gone";
  // A failed lookup is no evidence that the PID was reused.
  const areKnown = identity.startTime !== "" && info.startTime !== "";
  return areKnown && info.startTime !== identity.startTime ? "gone" : info.state;
}

/** Signals the process unless its PID has been reused. Returns whether it was signalled. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  return processState(identity) !== "gone" && sendSignal(identity.pid, signal);
}

/** Signals a process whose identity the caller has just checked. Returns whether it was signalled. */
export function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  // The process may have exited between the check and the signal.
  return unlessMissing(() => process.kill(pid, signal)) ?? false;
}

/** Resident memory of a process in bytes; 0 when it is gone, and where there is no /proc. */
export function residentBytesOf(pid: number): number {
  return numberOf(readSystemFile(`/proc/${pid}/status`), "VmRSS");
}
