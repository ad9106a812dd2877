// `ringhold node` under a real CPU quota. Runs only where this user may create cgroups.
// @module-tag soak

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { afterEach, describe, expect, test } from "vitest";
import { fetchNodeStatus, httpGet } from "../../../src/local/node-http.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { COMMAND } from "../../support/ensure-built.ts";

const IS_VERSION_1 = existsSync("/sys/fs/cgroup/cpu/cpu.cfs_quota_us");
const GROUP = `/sys/fs/cgroup${IS_VERSION_1 ? "/cpu" : ""}/ringhold-test-${process.pid}`;
const QUOTA_FILE = `${GROUP}/${IS_VERSION_1 ? "cpu.cfs_quota_us" : "cpu.max"}`;

function mayLimitCpu(): boolean {
  try {
    mkdirSync(GROUP);
  } catch {
    return false;
  }
  const hasController = existsSync(QUOTA_FILE);
  rmdirSync(GROUP);
  return hasController;
}

describe.runIf(mayLimitCpu())("ringhold node with a quota of 0.4 cores", () => {
  let child: ChildProcess;
  let output = "";

  function start(): void {
    mkdirSync(GROUP);
    writeFileSync(QUOTA_FILE, "40000");
    const command = [process.execPath, COMMAND, "node", "--listen", "127.0.0.1:0"];
    child = spawn("sh", ["-c", 'echo $$ > "$0/cgroup.procs" && exec "$@" 2>&1', GROUP, ...command]);
    output = "";
    child.stdout!.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
  }

  const untilPrinted = (pattern: RegExp) =>
    waitFor(() => pattern.exec(output) ?? undefined, { what: `${pattern}`, explain: () => output });

  afterEach(async () => {
    if (child.kill("SIGKILL")) await once(child, "exit");
    rmdirSync(GROUP);
  });

  test("warms up before it listens, reports its quota, and stops in order", async () => {
    start();

    const [, address = ""] = await untilPrinted(/^ready \S+ ringhold:\/\/(\S+)$/m);

    expect(output).toMatch(/warming up.*(warmed up|did not finish).*"listening"/s);
    expect(output).not.toMatch(/^(?!\{|ready )./m);
    const http = { timeoutMs: 30_000 };
    const { cpu } = await fetchNodeStatus(address, http);
    expect(cpu?.quotaCores).toBe(0.4);
    expect(cpu?.periodsTotal).toBeGreaterThan(0);
    expect((await httpGet(address, "/metrics", http)).body).toMatch(/^ringhold_cpu_quota_cores 0.4$/m);
    child.kill("SIGTERM");
    expect(await once(child, "exit")).toEqual([0, null]);
  });

  test("exits without listening on a signal during the warm-up", async () => {
    start();
    await untilPrinted(/warming up/);

    child.kill("SIGTERM");

    expect(await once(child, "close")).toEqual([0, null]);
    expect(output).not.toMatch(/"listening"/);
  });
});
