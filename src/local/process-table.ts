// How a local cluster learns the state of its node processes, and signals them.

import type { ChildProcess } from "node:child_process";
import { identifyProcess, type ProcessIdentity, processState, sendSignal } from "../io/os/os-process.ts";
import type { ProcessState } from "../io/os/process-info.ts";

/** Whether the system has SIGSTOP and SIGCONT. */
export const CAN_PAUSE: boolean = process.platform !== "win32";

export interface ProcessTable {
  /** Returns the identity of a process that was just spawned; `undefined` if it did not start. */
  add(child: ChildProcess): ProcessIdentity | undefined;
  state(identity: ProcessIdentity): ProcessState;
  /** Returns whether the signal was sent. The caller checks `state` first, because PIDs are reused. */
  signal(pid: number, signal: NodeJS.Signals): boolean;
}

/** Asks the operating system, and so sees what commands in other terminals did. Outside Linux it blocks. */
export const SYSTEM_PROCESSES: ProcessTable = {
  add: ({ pid }) => (pid === undefined ? undefined : identifyProcess(pid)),
  state: processState,
  signal: sendSignal,
};
