// A local cluster whose state cannot be written because the disk is full.
// @module-tag linux

import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ClusterRecord } from "../../../src/local/cluster-record.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { NodeControl } from "../../../src/local/node-control.ts";
import { SYSTEM_PROCESSES } from "../../../src/local/process-table.ts";
import { StateDirectory } from "../../../src/local/state-directory.ts";

function setUp() {
  const root = mkdtempSync(join(tmpdir(), "ringhold-test-"));
  const children: ChildProcess[] = [];
  onTestFinished(() => {
    for (const child of children) child.kill();
    rmSync(root, { recursive: true });
  });
  const entry = { name: "node-1", port: 0, command: join(root, "idle.js") };
  writeFileSync(entry.command, "setTimeout(() => {}, 30_000)");
  const directory = new StateDirectory(root);
  directory.write({ format: 1, id: "a", basePort: 0, nodeArguments: [], nodes: [entry] });
  const add = (child: ChildProcess) => {
    children.push(child);
    return SYSTEM_PROCESSES.add(child);
  };
  const control = new NodeControl(new ClusterRecord(directory, "a", { ...SYSTEM_PROCESSES, add }));
  const fillDisk = (): void => symlinkSync("/dev/full", join(root, `cluster.json.${process.pid}.tmp`));
  return { root, children, fillDisk, start: () => control.start(entry) };
}

test("NodeControl.start names ENOSPC and leaves no process or file when the disk is full", async () => {
  const { root, children, fillDisk, start } = setUp();
  fillDisk();

  expect(start).toThrow("(ENOSPC): free some space");

  expect(await once(children[0]!, "exit")).toEqual([null, "SIGKILL"]);
  expect(readdirSync(root).sort()).toEqual(["cluster.json", "idle.js", "logs"]);
});

test("LocalCluster.restart rejects and leaves the node running when the disk is full", async () => {
  const { root, children, fillDisk, start } = setUp();
  start();
  fillDisk();
  const cluster = LocalCluster.open(root);

  await expect(cluster.restart("node-1")).rejects.toThrow("ENOSPC");

  expect(cluster.nodes()).toMatchObject([{ state: "running", pid: children[0]!.pid }]);
});
