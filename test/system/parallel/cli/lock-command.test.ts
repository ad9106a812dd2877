// `ringhold lock -- script` with real processes: the lock covers everything that the script starts.
// @module-tag posix
// @module-tag soak

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type EmbeddedNode, startNode } from "../../../../src/index.ts";
import {
  identifyProcess,
  type ProcessIdentity,
  processState,
  signalProcess,
} from "../../../../src/io/os/os-process.ts";
import { COMMAND } from "../../../support/ensure-built.ts";

/** A script that records SIGTERM and SIGWINCH in files, and runs until a file named `finish` exists. */
const WORKER = `trap 'touch signalled' TERM; trap 'touch resized' WINCH
echo $$ > pid.part; mv pid.part pid
until [ -e finish ]; do sleep 0.02; done`;

let node: EmbeddedNode;
let folder: string;
let started: (ProcessIdentity | undefined)[];

beforeEach(async () => {
  node = await startNode({ listen: "127.0.0.1:0" });
  folder = mkdtempSync(join(tmpdir(), "ringhold-lock-"));
  writeFileSync(join(folder, "worker.sh"), WORKER);
  started = [];
});

afterEach(async () => {
  for (const each of started) if (each !== undefined) signalProcess(each, "SIGKILL");
  await node.stop();
  rmSync(folder, { recursive: true, force: true });
});

function lock(script: string, ...flags: string[]): { child: ChildProcess; code: Promise<unknown> } {
  const args = [COMMAND, "lock", "job", "--server", node.url, ...flags, "--", "sh", "-c", script];
  const child = spawn(process.execPath, args, { cwd: folder, stdio: "ignore" });
  started.push(identifyProcess(child.pid!));
  return { child, code: once(child, "exit").then(([code]) => code) };
}

const fileAppears = (name: string) => vi.waitFor(() => expect(existsSync(join(folder, name))).toBe(true));
const reaches = (process: ProcessIdentity, state: string) =>
  vi.waitFor(() => expect(processState(process)).toBe(state));
const finish = () => writeFileSync(join(folder, "finish"), "");

async function runningWorker(): Promise<ProcessIdentity> {
  await fileAppears("pid");
  const worker = identifyProcess(Number(readFileSync(join(folder, "pid"), "utf8")))!;
  started.push(worker);
  return worker;
}

test.each([
  ["SIGTERM", 143],
  ["SIGINT", 130],
  ["SIGHUP", 129],
  ["SIGQUIT", 131],
  ["SIGALRM", 142],
] as const)("%s reaches the script's children, which keep the lock until they end", async (signal, exit) => {
  const { child, code } = lock("sh worker.sh & wait");
  await runningWorker();

  child.kill(signal);
  await fileAppears("signalled");

  await expect(node.cache().lock("job")).rejects.toMatchObject({ code: "ERR_LOCKED" });
  finish();
  expect(await code).toBe(exit);
  await (await node.cache().lock("job")).release();
});

test("a child that outlives the script keeps the lock, and the exit code is the script's", async () => {
  const { code } = lock("sh worker.sh & exit 3");
  await runningWorker();

  await expect(node.cache().lock("job", { wait: 300 })).rejects.toMatchObject({ code: "ERR_LOCKED" });
  finish();
  expect(await code).toBe(3);
});

test("a command that a signal ends gives 128 plus that signal", async () => {
  expect(await lock("kill -s KILL $$").code).toBe(137);
});

test("a second signal kills what ignores the first", async () => {
  const { child, code } = lock("sh worker.sh & wait");
  const worker = await runningWorker();

  await vi.waitFor(() => {
    if (processState(worker) !== "gone") child.kill("SIGTERM");
    expect(processState(worker)).toBe("gone");
  });

  expect(await code).toBe(143);
});

test("a lost lock ends the children, also those that ignore SIGTERM", async () => {
  const { code } = lock("trap 'exit 0' TERM; sh worker.sh & wait", "--lease", "1s", "--timeout", "2s");
  const worker = await runningWorker();

  await node.stop();

  expect(await code).toBe(143);
  expect(processState(worker)).toBe("gone");
});

test("the children end when ringhold itself is killed", async () => {
  const { child } = lock("sh worker.sh & wait", "--kill-after", "1ms");
  const worker = await runningWorker();

  // Once ringhold forwards this signal to the command, it has finished starting the command.
  child.kill("SIGWINCH");
  await fileAppears("resized");

  child.kill("SIGKILL");

  await reaches(worker, "gone");
});

test("Ctrl-Z pauses the children with ringhold, and they resume with it", async () => {
  const { child, code } = lock("echo $$ > pid.part; mv pid.part pid; exec sleep 600");
  const worker = await runningWorker();

  child.kill("SIGTSTP");
  await reaches(worker, "paused");
  await reaches(identifyProcess(child.pid!)!, "paused");
  child.kill("SIGCONT");

  await reaches(worker, "running");
  child.kill("SIGTERM");
  expect(await code).toBe(143);
});
