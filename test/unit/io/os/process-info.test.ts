// The macOS and Windows ways to identify a process, with the operating system injected.

import { expect, onTestFinished, test, vi } from "vitest";
import { stateFrom } from "../../../../src/io/os/os-process.ts";
import { processReader, THIS_SYSTEM } from "../../../../src/io/os/process-info.ts";

function windows() {
  const machine = { nowMs: 0, isAlive: true, startTime: "100" };
  const run = vi.fn(() => machine.startTime);
  const { read } = processReader({
    platform: "win32",
    run,
    runAsync: async () => run(),
    exists: () => machine.isAlive,
    nowMs: () => machine.nowMs,
  });
  return { machine, run, read };
}

test("processReader on macOS gives the same start time in every time zone", { tags: "posix" }, ({ skip }) => {
  if (THIS_SYSTEM.run({ program: "ps", args: ["-p", `${process.pid}`] }) === "") skip("ps is not installed");
  onTestFinished(() => void vi.unstubAllEnvs());
  const { read } = processReader({ ...THIS_SYSTEM, platform: "darwin" });

  const [east, west] = ["JST-9", "PST8"].map((zone) => {
    vi.stubEnv("TZ", zone);
    return read(process.pid);
  });

  expect(east).toEqual({ state: "running", startTime: expect.stringMatching(/\d:\d\d/) });
  expect(west).toEqual(east);
});

test("processReader on Windows starts PowerShell once for a process that is polled", () => {
  const { machine, run, read } = windows();

  for (; machine.nowMs < 60_000; machine.nowMs += 500)
    expect(read(7)).toEqual({ state: "running", startTime: "100" });

  expect(run).toHaveBeenCalledOnce();
});

test("processReader on Windows notices a reused PID after an exit, and after a break in polling", () => {
  const { machine, read } = windows();
  read(7);

  machine.isAlive = false;
  expect(read(7)).toBeUndefined();
  Object.assign(machine, { isAlive: true, startTime: "200" });
  expect(read(7)?.startTime).toBe("200");
  Object.assign(machine, { nowMs: 60_000, startTime: "300" });
  expect(read(7)?.startTime).toBe("300");
});

test("processReader on Windows tells a running process from a missing one when PowerShell fails", () => {
  const { read } = processReader({ ...THIS_SYSTEM, platform: "win32", run: () => "" });

  expect([read(process.pid), read(2 ** 22 + 1)]).toEqual([{ state: "running", startTime: "" }, undefined]);
});

test("readAsync on macOS agrees with read, and lets the event loop run", {
  tags: ["posix", "ps"],
}, async () => {
  const { read, readAsync } = processReader({ ...THIS_SYSTEM, platform: "darwin" });
  const onTurn = vi.fn();
  setImmediate(onTurn);

  const found = [await readAsync(process.pid), await readAsync(2 ** 22 + 1)];

  expect(onTurn).toHaveBeenCalled();
  expect(found).toEqual([{ state: "running", startTime: read(process.pid)!.startTime }, undefined]);
});

test.each(["win32", "darwin"] as const)(
  "stateFrom on %s reports a live process as running when the lookup fails",
  (platform) => {
    const { read } = processReader({ ...THIS_SYSTEM, platform, run: () => "" });

    expect(stateFrom({ pid: process.pid, startTime: "100" }, read(process.pid))).toBe("running");
  },
);

test("processReader on Windows repeats a failed lookup while the process is polled", () => {
  const { machine, run, read } = windows();
  run.mockReturnValueOnce("");

  for (; machine.nowMs < 60_000; machine.nowMs += 500) read(7);

  expect(read(7)?.startTime).toBe("100");
  expect(run).toHaveBeenCalledTimes(2);
});
