// Runs `ringhold` commands and collects their output and exit code. A command runs in this process, which
// takes milliseconds, or as a child process if the test needs one. Commands do not inherit the test's
// RINGHOLD_* environment variables.

import { spawn } from "node:child_process";
import { Readable } from "node:stream";
import { runProgram } from "../../src/cli/program.ts";
import { COMMAND } from "./ensure-built.ts";

/** How a command ended. */
export interface CommandEnd {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

interface HereEnd extends CommandEnd {
  /** The raw bytes written to stdout. */
  readonly bytes: Uint8Array;
}

/** The environment in which a command runs. */
export interface Surroundings {
  readonly env?: NodeJS.ProcessEnv;
  readonly cwd?: string;
  readonly stdin?: string | Uint8Array;
  /** Whether stdout and stderr claim to be a terminal. Applies only to commands run in this process. */
  readonly isTerminal?: boolean;
}

/** The latest in-process command. Commands share the environment and stdout, so they run one at a time. */
let last: Promise<unknown> = Promise.resolve();

/** Runs `ringhold ...args` in this process. */
export function ringhold(args: readonly string[], around: Surroundings = {}): Promise<HereEnd> {
  const end = last.then(() => runHere(args, around));
  last = end.catch(() => {});
  return end;
}

async function runHere(args: readonly string[], around: Surroundings): Promise<HereEnd> {
  const { env, cwd, stdin, isTerminal = false } = around;
  const before = { env: process.env, argv: process.argv, cwd: process.cwd(), exitCode: process.exitCode };
  const stdout = collect(process.stdout, isTerminal);
  const stderr = collect(process.stderr, isTerminal);
  const input = Object.getOwnPropertyDescriptor(process, "stdin")!;
  process.env = { ...ownEnvironment(), ...env };
  process.argv = [process.execPath, COMMAND, ...args];
  process.exitCode = undefined;
  if (cwd !== undefined) process.chdir(cwd);
  Object.defineProperty(process, "stdin", {
    configurable: true,
    value: Readable.from([Buffer.from(stdin ?? "")]),
  });
  try {
    const code = await runProgram(args);
    const bytes = stdout.bytes();
    return { code, stdout: bytes.toString("utf8"), bytes, stderr: stderr.bytes().toString("utf8") };
  } finally {
    stdout.stop();
    stderr.stop();
    Object.defineProperty(process, "stdin", input);
    process.env = before.env;
    process.argv = before.argv;
    process.exitCode = before.exitCode;
    process.chdir(before.cwd);
  }
}

/** Captures everything written to the stream until `stop` is called. */
function collect(stream: NodeJS.WriteStream, isTerminal: boolean): { bytes(): Buffer; stop(): void } {
  const parts: Buffer[] = [];
  const { write, isTTY } = stream;
  stream.isTTY = isTerminal;
  stream.write = (part: string | Uint8Array) => {
    parts.push(Buffer.from(part as string));
    return true;
  };
  return {
    bytes: () => Buffer.concat(parts),
    stop: () => {
      stream.write = write;
      stream.isTTY = isTTY;
    },
  };
}

/** Runs `ringhold ...args` as a child process, and resolves when it exits. */
export function ringholdProcess(args: readonly string[], around: Surroundings = {}): Promise<CommandEnd> {
  const child = spawn(process.execPath, [COMMAND, ...args], {
    env: { ...ownEnvironment(), ...around.env },
    cwd: around.cwd,
    timeout: 60_000,
  });
  let stdout = "";
  let stderr = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    stdout += text;
  });
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr += text;
  });
  child.stdin.end(around.stdin ?? "");
  return new Promise((resolve, reject) => {
    child.once("error", reject).once("close", (code) => resolve({ code, stdout, stderr }));
  });
}

function ownEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("RINGHOLD_")));
}
