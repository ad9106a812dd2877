// Tests what a user does about a silent host, with a process that stands in for it.
// @module-tag linux

import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished, test } from "vitest";
import { HostWatchdog } from "../../../src/hosting/user/host-watchdog.ts";

test.each([
  ["kills a background host", true, "SIGKILL"],
  ["spares an application's process", false, "SIGTERM"],
])(
  "HostWatchdog.tick names the process, and after 30 silent ticks %s",
  async (_title, isBackground, signal) => {
    const host = spawn("sleep", ["600"]);
    onTestFinished(() => void host.kill());
    const watchdog = new HostWatchdog(() => ({ pid: host.pid!, isBackground }));
    const warningsOf = (length: number): string => Array.from({ length }, () => watchdog.tick()).join("");

    expect(warningsOf(29)).toContain(`(process ${host.pid}) does not answer`);
    watchdog.heard();
    expect(warningsOf(29)).not.toContain("was killed");
    watchdog.tick();

    host.kill();
    expect((await once(host, "exit"))[1]).toBe(signal);
  },
);
