// Runs a command in its own POSIX process group, so that all its descendants can be signalled and awaited.
//
// Node.js can create a process group only by starting a new session. Signals sent to the parent's group then
// do not reach the command. So a watchdog shell script kills the command's group if the parent dies. Windows
// has no process groups, so there only the command itself is awaited, and any signal kills its process tree.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import spawnCommand from "cross-spawn";
import { ignoreError } from "../../io/network/ignore-socket-error.ts";
import { identifyProcess } from "../../io/os/os-process.ts";
import { processIds, statFieldsOf } from "../../io/os/system-files.ts";
import { sleep } from "../../io/time/real-timers.ts";
import { exitCodeOfSignal } from "./signals.ts";

const HAS_GROUPS = process.platform !== "win32";
/** Polling interval for the exit of descendants: the OS notifies a process only about its direct children. */
const POLL_MS = 25;
/** If `taskkill` takes longer or fails, only the command itself is killed. */
const TASKKILL_MS_MAX = 5_000;

/**
 * Shell script that kills process group $1 when this process dies (`read` then sees EOF). It waits $2 seconds
 * between SIGTERM and SIGKILL.
 */
const WATCHDOG = `read _
kill -s TERM -- "-$1"; kill -s CONT -- "-$1"
left=$2
while kill -s 0 -- "-$1"; do
  [ "$left" -gt 0 ] || { kill -s KILL -- "-$1"; exit; }
  sleep 1; left=$((left - 1))
done`;

export interface ProcessGroupOptions {
  readonly env: NodeJS.ProcessEnv;
  /** Time between the watchdog's SIGTERM and its SIGKILL; rounded down to seconds. */
  readonly killAfterMs: number;
}

/** A running command and its descendants, which share this process's stdin, stdout and stderr. */
export class ProcessGroup {
  /** Resolves to the command's exit code once the whole group has exited. Rejects if spawning fails. */
  readonly ended: Promise<number>;
  readonly #child: ChildProcess;
  /** The group's id; `undefined` on Windows, and when the command could not be started. */
  readonly #group: number | undefined;
  #treeKilled: Promise<void> | undefined;

  constructor(file: string, args: readonly string[], { env, killAfterMs }: ProcessGroupOptions) {
    // On Windows, commands such as npm are .cmd files, which need a shell and escaped arguments.
    this.#child = spawnCommand(file, args, { stdio: "inherit", env, detached: HAS_GROUPS });
    const group = HAS_GROUPS ? this.#child.pid : undefined;
    this.#group = group;
    const watchdog = group === undefined ? undefined : startWatchdog(group, killAfterMs);
    this.ended = this.#wait().finally(() => watchdog?.kill("SIGKILL"));
  }

  signal(name: NodeJS.Signals): void {
    const group = this.#group;
    if (group === undefined) this.#treeKilled ??= killTree(this.#child);
    else signalGroup(group, name);
  }

  /** Sends SIGTERM, and resumes paused processes so that they can act on it. */
  terminate(): void {
    this.signal("SIGTERM");
    if (HAS_GROUPS) this.signal("SIGCONT");
  }

  async #wait(): Promise<number> {
    const [code, signal] = (await once(this.#child, "exit")) as [number, null] | [null, NodeJS.Signals];
    const group = this.#group;
    if (group !== undefined) await untilEmpty(group);
    await this.#treeKilled;
    return signal === null ? code : exitCodeOfSignal(signal);
  }
}

/** Kills a process on Windows with its descendants: the program of a .cmd file would outlive its shell. */
async function killTree(child: ChildProcess): Promise<void> {
  if (child.pid === undefined) return;
  const taskkill = join(process.env.SystemRoot ?? "C:\\Windows", "System32", "taskkill.exe");
  const args = ["/f", "/t", "/pid", String(child.pid)];
  await new Promise((resolve) => execFile(taskkill, args, { timeout: TASKKILL_MS_MAX }, resolve));
  child.kill();
}

function startWatchdog(group: number, killAfterMs: number): ChildProcess {
  const args = ["-c", WATCHDOG, "ringhold-lock", String(group), String(Math.floor(killAfterMs / 1_000))];
  // Ignore spawn errors: in a container image without /bin/sh, the command runs without a watchdog.
  return spawn("/bin/sh", args, { stdio: ["pipe", "ignore", "ignore"], detached: true }).on(
    "error",
    ignoreError,
  );
}

/** Sends the signal, and returns whether the process group exists (even if another user owns it). */
function signalGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

/** Waits until all processes in the group exit. Zombies are ignored: a container may never reap them. */
async function untilEmpty(group: number): Promise<void> {
  let members: readonly number[] = [];
  while (signalGroup(group, 0)) {
    if (!members.some((pid) => isRunningIn(group, pid))) {
      const before = members.join();
      members = processIds().filter((pid) => groupOf(pid) === group);
      // Only zombies seem to remain. Confirm that with a second scan: one scan of /proc can miss a new child.
      const isUnchanged = members.length > 0 && members.join() === before;
      if (isUnchanged) return;
    }
    await sleep(POLL_MS);
  }
}

function isRunningIn(group: number, pid: number): boolean {
  return groupOf(pid) === group && identifyProcess(pid) !== undefined;
}

/** A process's group id; NaN if the process has exited, or the system has no /proc. */
function groupOf(pid: number): number {
  return Number(statFieldsOf(pid)[2]);
}
