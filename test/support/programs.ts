// Runs installed command-line programs, so that tests can talk to a node with the tools that users have.

import { execFile } from "node:child_process";
import { promisify } from "node:util";

/** Runs a program; resolves to what it printed. */
export async function run(command: string, args: readonly string[], input?: string): Promise<string> {
  const child = promisify(execFile)(command, [...args], { timeout: 50_000 });
  if (input !== undefined) child.child.stdin?.end(input);
  const { stdout } = await child;
  return stdout;
}

/** Whether a program can be started here. */
export async function hasProgram(command: string, args: readonly string[]): Promise<boolean> {
  try {
    await run(command, args);
    return true;
  } catch {
    return false;
  }
}
