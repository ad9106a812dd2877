// A node must start, serve and stop normally when its log output is blocked or cannot be written.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import { httpGet } from "../../../../src/local/node-http.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { COMMAND } from "../../../support/ensure-built.ts";

const cleanups: (() => void)[] = [];

afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

/**
 * Creates a pipe that is already full. Its write end blocks, as in a shell pipeline, and its read end does
 * not.
 */
function fullPipe(): { readonly writeEnd: number; readonly readEnd: number } {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-log-"));
  cleanups.push(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "log");
  execFileSync("mkfifo", [path]);
  const readEnd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  const writeEnd = openSync(path, "w");
  cleanups.push(() => closeSync(readEnd));
  for (const bytes of [4096, 1]) {
    try {
      while (writeSync(readEnd, Buffer.alloc(bytes, "\n")) > 0);
    } catch {
      // The pipe is full.
    }
  }
  return { writeEnd, readEnd };
}

/** Reads everything that is currently in the pipe. */
function readAll(readEnd: number): string {
  const bytes = Buffer.alloc(1024 * 1024);
  let length = 0;
  try {
    while (length < bytes.length) length += readSync(readEnd, bytes, length, bytes.length - length, null);
  } catch {
    // The pipe is empty.
  }
  return bytes.toString("utf8", 0, length).trim();
}

/** Returns the command that starts a node on a free port, and the node's address. */
async function nodeCommand(): Promise<{ readonly command: readonly string[]; readonly address: string }> {
  const [port] = await findFreePorts(1);
  const address = `127.0.0.1:${port}`;
  return {
    command: [process.execPath, COMMAND, "node", "--listen", address, "--log-level", "info"],
    address,
  };
}

async function awaitReady(address: string): Promise<void> {
  const isReady = async () => (await httpGet(address, "/readyz").catch(() => undefined))?.status === 200;
  await waitFor(isReady, { what: "the node to be ready", timeoutMs: 15_000 });
}

/** Starts a node with stdout and stderr redirected to `writeEnd`, and waits until it answers. */
async function startInto(writeEnd: number): Promise<ChildProcess> {
  const { command, address } = await nodeCommand();
  const child = spawn(command[0]!, command.slice(1), { stdio: ["ignore", writeEnd, writeEnd] });
  cleanups.push(() => child.kill("SIGKILL"));
  closeSync(writeEnd);
  await awaitReady(address);
  return child;
}

/** Resolves to the child's exit code and signal. A child that does not exit in time gets SIGKILL. */
function ended(child: ChildProcess): Promise<unknown> {
  const timer = setTimeout(() => child.kill("SIGKILL"), 15_000);
  return once(child, "exit").finally(() => clearTimeout(timer));
}

describe.runIf(process.platform === "linux")("A node whose log is not taken", () => {
  test("keeps answering, and resumes its log when the output is read again", async () => {
    const { writeEnd, readEnd } = fullPipe();
    await startInto(writeEnd);

    let text = "";
    const hasGoneOn = () => {
      text += readAll(readEnd);
      return text.includes('"msg":"listening"');
    };
    await waitFor(hasGoneOn, { what: "the log to go on" });
  });

  test("ends on SIGTERM while its pipe is full", async () => {
    const child = await startInto(fullPipe().writeEnd);

    child.kill("SIGTERM");

    expect(await ended(child)).toEqual([0, null]);
  });

  test("ends on SIGTERM while its terminal is stopped", { tags: "script" }, async () => {
    const { command, address } = await nodeCommand();
    // `script` runs the node on a pseudo-terminal. The test types a line there, then Ctrl-S to stop output.
    const shell = `echo pid=$$; read line; exec ${command.join(" ")} > /dev/null`;
    const child = spawn("script", ["-qec", shell, "/dev/null"], { stdio: ["pipe", "pipe", "ignore"] });
    cleanups.push(() => child.kill("SIGKILL"));
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
    const pid = await waitFor(() => /pid=(\d+)/.exec(output)?.[1], { what: "the shell" });
    child.stdin.write("go\n\x13");
    await awaitReady(address);

    process.kill(Number(pid), "SIGTERM");

    expect(await ended(child)).toEqual([0, null]);
  });
});
