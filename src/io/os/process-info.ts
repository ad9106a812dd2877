// Reads the state and start time of a process: from /proc on Linux, from PowerShell on Windows, and from `ps`
// elsewhere. The operating system is a parameter, so that each path can be tested on any of them.

import type { ExecFileSyncOptions } from "node:child_process";
import { type ExecFileOptionsWithStringEncoding, execFile, execFileSync } from "node:child_process";
import { promisify } from "node:util";
import { monotonicMs } from "../time/clock.ts";
import { statFieldsOf, unlessMissing } from "./system-files.ts";

/** On Windows, a PID that was alive this recently is taken to be the same process. Callers poll faster. */
const SAME_PROCESS_MS = 5_000;
/** A program that takes longer to report on a process counts as failed. */
const RUN_MS_MAX = 15_000;

/** The state of a process. A zombie counts as gone. */
export type ProcessState = "running" | "paused" | "gone";

export interface ProcessInfo {
  /** "" if the lookup failed. */
  readonly startTime: string;
  readonly state: ProcessState;
}

/** Both methods give `undefined` if there is no such process. */
export interface ProcessReader {
  /** Outside Linux, blocks the event loop while a program runs: for up to a second with PowerShell. */
  read(pid: number): ProcessInfo | undefined;
  readAsync(pid: number): Promise<ProcessInfo | undefined>;
}

interface Command {
  readonly program: string;
  readonly args: readonly string[];
  /** Further environment variables. */
  readonly variables?: NodeJS.ProcessEnv;
}

/** What is known of a process at once, or the command that finds it out. */
type Lookup = ProcessInfo | undefined | (Command & { parse(output: string): ProcessInfo | undefined });

export interface OperatingSystem {
  readonly platform: NodeJS.Platform;
  /** Returns the command's trimmed output, or "" if it fails. */
  run(command: Command): string;
  runAsync(command: Command): Promise<string>;
  exists(pid: number): boolean;
  nowMs(): number;
}

export const THIS_SYSTEM: OperatingSystem = {
  platform: process.platform,
  run,
  runAsync,
  exists,
  nowMs: monotonicMs,
};

export function processReader(system: OperatingSystem): ProcessReader {
  const lookUp = lookupOn(system);
  return {
    read(pid) {
      const found = lookUp(pid);
      return found && "parse" in found ? found.parse(system.run(found)) : found;
    },
    async readAsync(pid) {
      const found = lookUp(pid);
      return found && "parse" in found ? found.parse(await system.runAsync(found)) : found;
    },
  };
}

function lookupOn(system: OperatingSystem): (pid: number) => Lookup {
  if (system.platform === "linux") return readLinuxInfo;
  return system.platform === "win32" ? windowsLookup(system) : (pid) => psLookup(pid, system);
}

function readLinuxInfo(pid: number): ProcessInfo | undefined {
  const fields = statFieldsOf(pid);
  if (fields[0] === undefined) return undefined;
  // A zombie main thread with other threads left counts as running: the process still has its sockets.
  const isEnding = fields[0] === "Z" && Number(fields[17]) > 1;
  return { startTime: fields[19] ?? "", state: isEnding ? "running" : stateOfLetter(fields[0]) };
}

function psLookup(pid: number, system: OperatingSystem): Lookup {
  const args = ["-o", "state=", "-o", "lstart=", "-p", String(pid)];
  const parse = (line: string): ProcessInfo | undefined =>
    line === "" && !system.exists(pid) ? undefined : parsePsLine(line);
  // `ps` prints the start time in the caller's time zone and language, which differ between terminals.
  return { program: "ps", args, variables: { TZ: "UTC", LC_ALL: "C" }, parse };
}

function parsePsLine(line: string): ProcessInfo {
  const [letters = "", ...start] = line.split(/\s+/);
  return { startTime: start.join(" "), state: stateOfLetter(letters[0] ?? "") };
}

/** Remembers the start time of a process while it is being polled, because PowerShell is slow to start. */
function windowsLookup(system: OperatingSystem): (pid: number) => Lookup {
  const known = new Map<number, { readonly startTime: string; readonly seenMs: number }>();
  return (pid) => {
    for (const [each, { startTime, seenMs }] of known) {
      const isSame = system.nowMs() - seenMs <= SAME_PROCESS_MS && system.exists(each);
      if (!isSame) known.delete(each);
      // A failed lookup expires, and is then repeated.
      else if (startTime !== "") known.set(each, { startTime, seenMs: system.nowMs() });
    }
    // The PID may come from a file, and becomes part of a script.
    if (!Number.isInteger(pid) || !system.exists(pid)) return undefined;
    const parse = (startTime: string): ProcessInfo => {
      known.set(pid, { startTime, seenMs: system.nowMs() });
      return { startTime, state: "running" };
    };
    const remembered = known.get(pid);
    if (remembered !== undefined) return { startTime: remembered.startTime, state: "running" };
    // A system process that has reused the PID hides its start time, which must not look like a failure.
    const script = `Get-Process -Id ${pid} | % { if ($_.StartTime) { $_.StartTime.ToFileTimeUtc() } else { 'hidden' } }`;
    return { program: "powershell.exe", args: ["-NoProfile", "-NonInteractive", "-Command", script], parse };
  };
}

function stateOfLetter(letter: string): ProcessState {
  if (letter === "Z" || letter === "X") return "gone";
  return letter === "T" ? "paused" : "running";
}

function run({ program, args, variables }: Command): string {
  const options = {
    ...runOptions(variables),
    stdio: ["ignore", "pipe", "ignore"],
  } satisfies ExecFileSyncOptions;
  return unlessMissing(() => execFileSync(program, args, options).trim()) ?? "";
}

async function runAsync({ program, args, variables }: Command): Promise<string> {
  try {
    const running = promisify(execFile)(program, args, runOptions(variables));
    // PowerShell may wait for the end of its input.
    running.child.stdin?.end();
    return (await running).stdout.trim();
  } catch {
    return "";
  }
}

function runOptions(variables: Command["variables"]): ExecFileOptionsWithStringEncoding {
  return { env: { ...process.env, ...variables }, windowsHide: true, timeout: RUN_MS_MAX, encoding: "utf8" };
}

function exists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}
