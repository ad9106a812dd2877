// Tests inspecting and signalling local processes, which are identified by PID and start time.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { afterEach, describe, expect, test } from "vitest";
import {
  identifyProcess,
  processState,
  residentBytesOf,
  signalProcess,
} from "../../../../src/io/os/os-process.ts";
import { waitFor } from "../../../../src/local/wait.ts";

const children: ChildProcess[] = [];

function startIdle(): number {
  const child = spawn(process.execPath, ["-e", "setInterval(() => {}, 1e6)"], { stdio: "ignore" });
  children.push(child);
  return child.pid!;
}

afterEach(() => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
});

describe("processState", () => {
  test("follows a process from running through paused to gone", { tags: "posix" }, async () => {
    const identity = identifyProcess(startIdle())!;
    expect(processState(identity)).toBe("running");

    signalProcess(identity, "SIGSTOP");
    await waitFor(() => processState(identity) === "paused", { what: "the pause" });
    signalProcess(identity, "SIGKILL");
    await waitFor(() => processState(identity) === "gone", { what: "the end" });

    expect(identifyProcess(identity.pid)).toBeUndefined();
  });

  test("returns gone when the process ID has been reused", () => {
    const pid = startIdle();

    expect(processState({ pid, startTime: "1" })).toBe("gone");
    expect(signalProcess({ pid, startTime: "1" }, "SIGKILL")).toBe(false);
    expect(processState(identifyProcess(pid)!)).toBe("running");
  });
});

test("residentBytesOf grows when a process allocates, and is 0 for a missing process", {
  tags: "linux",
}, async () => {
  // Measure a child process, because this one may free other tests' memory during the measurement.
  const bytes = 64 * 2 ** 20;
  const program = `
    process.on("message", () => process.send((globalThis.held = new Uint8Array(${bytes}).fill(1)).length));
    process.send(0);`;
  const child = spawn(process.execPath, ["-e", program], { stdio: ["ignore", "ignore", "ignore", "ipc"] });
  children.push(child);
  await once(child, "message");
  const before = residentBytesOf(child.pid!);

  child.send("hold");
  await once(child, "message");

  expect(residentBytesOf(child.pid!) - before).toBeGreaterThan(bytes / 2);
  expect(residentBytesOf(2 ** 22 + 1)).toBe(0);
});
