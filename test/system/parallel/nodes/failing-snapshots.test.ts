// A node whose snapshots fail must report that in every place that operators check.
// @module-tag posix

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { COMMAND } from "../../../support/ensure-built.ts";
import { ringhold } from "../../../support/run-command.ts";

test("a failing snapshot shows in the metrics, in doctor and in the exit code", async () => {
  const data = mkdtempSync(join(tmpdir(), "ringhold-failing-"));
  const node = spawn(process.execPath, [COMMAND, "node", "--listen", "127.0.0.1:0", "--data", data]);
  onTestFinished(() => {
    node.kill("SIGKILL");
    rmSync(data, { recursive: true, force: true });
  });
  const log = text(node.stderr);
  const address = /ringhold:\/\/(\S+)/.exec(String(await once(node.stdout, "data")))![1]!;
  const command = (...args: string[]) => ringhold([...args, "--server", address]);
  const figures = async () =>
    (await (await fetch(`http://${address}/metrics`)).text()).match(/^\w+_snapshot.*/gm);
  const doctor = async () => (await command("doctor", "--for", "1ms")).stdout;

  rmSync(data, { recursive: true });
  await command("snapshot");

  expect(await figures()).toEqual([
    "ringhold_snapshots_written_total 0",
    "ringhold_snapshot_failures_total 1",
    "ringhold_snapshot_failing 1",
  ]);
  expect(await doctor()).toMatch(/WRONG.*cannot write snapshots.*ENOENT/);

  mkdirSync(data);
  await command("snapshot");

  expect(await figures()).toEqual([
    "ringhold_snapshots_written_total 1",
    "ringhold_snapshot_failures_total 1",
    "ringhold_snapshot_failing 0",
  ]);
  expect(await doctor()).not.toContain("snapshots");

  rmSync(data, { recursive: true });
  node.kill("SIGTERM");

  expect(await once(node, "exit")).toEqual([1, null]);
  expect(await log).toMatch(/^error: .*stopped without its last snapshot/m);
});
