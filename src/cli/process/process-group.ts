// A command and every process that it starts, signalled and awaited as one POSIX process group.
//
// Node creates a group only together with a session, so signals for this process's group no longer reach the
// command. A watchdog shell therefore ends the group if this process is killed. Windows has no process
// groups: there the command stands alone.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { ignoreError } from "../../io/ignored-error.ts";
import { identifyProcess } from "../../io/os-process.ts";
import { sleep } from "../../io/timers.ts";
import { exitCodeOfSignal } from "./signals.ts";

const HAS_GROUPS = process.platform !== "win32";
/** The system reports the end of direct children only; the others are polled at this interval. */
const POLL_MS = 25;

/** `read` returns when this process has died. $1 is the group, $2 the seconds between SIGTERM and SIGKILL. */
const WATCHDOG = `read _
kill -s TERM -- "-$1"; kill -s CONT -- "-$1"
left=$2
while kill -s 0 -- "-$1"; do
  [ "$left" -gt 0 ] || { kill -s KILL -- "-$1"; exit; }
  sleep 1; left=$((left - 1))
done`;

/** How a {@link ProcessGroup} is started. */
export interface ProcessGroupOptions {
  readonly env: NodeJS.ProcessEnv;
  /** Time between the watchdog's SIGTERM and its SIGKILL; rounded down to seconds. */
  readonly killAfterMs: number;
}

/** A running command with its descendants. They share this process's stdin, stdout and stderr. */
export class ProcessGroup {
  /**
   * Resolves to the command's exit code once no process of the group is left. Rejects if the command cannot
   * be started.
   */
  readonly ended: Promise<number>;
  readonly #child: ChildProcess;
  /** The group's id; `undefined` on Windows, and when the command could not be started. */
  readonly #group: number | undefined;

  constructor(file: string, args: readonly string[], { env, killAfterMs }: ProcessGroupOptions) {
    this.#child = spawn(file, args, { stdio: "inherit", env, detached: HAS_GROUPS });
    const group = HAS_GROUPS ? this.#child.pid : undefined;
    this.#group = group;
    const watchdog = group === undefined ? undefined : startWatchdog(group, killAfterMs);
    this.ended = this.#wait().finally(() => watchdog?.kill("SIGKILL"));
  }

  /** Signals every process of the group. */
  signal(name: NodeJS.Signals): void {
    const group = this.#group;
    if (group === undefined) this.#child.kill(name);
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
    return signal === null ? code : exitCodeOfSignal(signal);
  }
}

function startWatchdog(group: number, killAfterMs: number): ChildProcess {
  const args = ["-c", WATCHDOG, "ringhold-lock", String(group), String(Math.floor(killAfterMs / 1_000))];
  // An image without a shell runs its command without a watchdog.
  return spawn("/bin/sh", args, { stdio: ["pipe", "ignore", "ignore"], detached: true }).on(
    "error",
    ignoreError,
  );
}

/** Returns whether the group exists, also when it belongs to another user. */
function signalGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

/** Zombies do not count: in a container without an init process they stay in their group for ever. */
async function untilEmpty(group: number): Promise<void> {
  let members: readonly number[] = [];
  while (signalGroup(group, 0)) {
    if (!members.some((pid) => isRunningIn(group, pid))) {
      const before = members.join();
      members = listedMembers(group);
      // A process can fork and end during one listing, so only the same zombies twice show an empty group.
      const isUnchanged = members.length > 0 && members.join() === before;
      if (isUnchanged) return;
    }
    await sleep(POLL_MS);
  }
}

/** Empty where the system has no /proc. */
function listedMembers(group: number): readonly number[] {
  try {
    return readdirSync("/proc")
      .map(Number)
      .filter((pid) => pid > 0 && groupOf(pid) === group);
  } catch {
    return [];
  }
}

function isRunningIn(group: number, pid: number): boolean {
  return groupOf(pid) === group && identifyProcess(pid) !== undefined;
}

/** The third field after the name in /proc/PID/stat (proc(5)); `undefined` for a process that has gone. */
function groupOf(pid: number): number | undefined {
  try {
    return Number(/\) \S \d+ (\d+) [^)]*$/.exec(readFileSync(`/proc/${pid}/stat`, "latin1"))?.[1]);
  } catch {
    return undefined;
  }
}
