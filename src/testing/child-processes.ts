// The supervisor's node processes. It relays all their traffic, so it must never wait for `ps` or PowerShell.
// Nor does it need to: it is the nodes' parent, which is told of each exit, and only it pauses them.

import type { ChildProcess } from "node:child_process";
import { type ProcessIdentity, sendSignal } from "../io/os/os-process.ts";
import type { ProcessState } from "../io/os/process-info.ts";
import type { ProcessTable } from "../local/process-table.ts";

/** Tracks child processes by their exit events. */
export class ChildProcesses implements ProcessTable {
  readonly #living = new Map<number, { readonly startTime: string; state: ProcessState }>();
  #startCount = 0;

  add(child: ChildProcess): ProcessIdentity | undefined {
    const { pid } = child;
    if (pid === undefined) return undefined;
    // A later child may get the PID of a killed one.
    const startTime = `child ${++this.#startCount}`;
    this.#living.set(pid, { startTime, state: "running" });
    child.once("exit", () => this.#living.delete(pid));
    return { pid, startTime };
  }

  state({ pid, startTime }: ProcessIdentity): ProcessState {
    const child = this.#living.get(pid);
    return child?.startTime === startTime ? child.state : "gone";
  }

  signal(pid: number, signal: NodeJS.Signals): boolean {
    const child = this.#living.get(pid);
    if (child === undefined || !sendSignal(pid, signal)) return false;
    if (signal === "SIGSTOP") child.state = "paused";
    if (signal === "SIGCONT") child.state = "running";
    return true;
  }

  /** Returns the PIDs of the children that are running or paused. */
  pids(): number[] {
    return [...this.#living.keys()];
  }
}
