// Real nodes with data folders, which are all killed right after an acknowledgement.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect, startNode } from "../../../../src/index.ts";
import { sendCommand } from "../../../../src/local/admin-command.ts";
import { startCluster } from "../../../../src/testing/index.ts";
import { COMMAND } from "../../../support/ensure-built.ts";

const PATIENT = { timeout: 20_000 };

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-crash-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

function snapshot(address: string): Promise<unknown> {
  return sendCommand(address, { command: "snapshot", timeoutMs: PATIENT.timeout });
}

test.each([
  { nodes: 1, after: "a restart", changed: undefined },
  { nodes: 3, after: "ringhold snapshot", changed: "new" },
])(
  "get returns no old value when $nodes nodes were killed after $after, and their folders were copied",
  async ({ nodes, after, changed }) => {
    const data = newFolder();
    const cluster = await startCluster({ nodes, node: { memory: "16mb", data } });
    onTestFinished(() => cluster.stop());
    const cache = await cluster.connect(PATIENT);
    const keys = ["kept", "deleted", "tagged", "overwritten"];
    const [first, ...others] = cluster.names;
    for (const key of keys) await cache.set(key, "old", { tags: [key], write: "all" });
    // Replicas get an edit of so large a hash as a patch.
    await cache.hash("hash").set({ edited: "old", large: "x".repeat(20_000) });
    if (after === "a restart") await cluster.restart(first!);
    else for (const { address } of cache.topology().members) await snapshot(address);
    // This node's journal knows nothing of the changes.
    if (nodes > 1) await cluster.kill(first!);
    await cache.lock("job", { lease: "5m" });
    await cache.delete("deleted");
    await cache.invalidateTags(["tagged"]);
    await cache.set("overwritten", "new");
    await cache.hash("hash").set("edited", "new");

    await Promise.all((nodes > 1 ? others : cluster.names).map((name) => cluster.kill(name)));
    const moved = join(newFolder(), "moved");
    renameSync(data, moved);
    cpSync(moved, data, { recursive: true });
    await Promise.all(cluster.names.map((name) => cluster.restart(name)));

    const restarted = await cluster.connect(PATIENT);
    expect(await restarted.getMany(keys)).toEqual(["old", undefined, undefined, changed]);
    expect(await restarted.hash("hash").get("edited")).toBe(changed);
    await expect(restarted.lock("job", { lease: "5m", wait: 0 })).rejects.toMatchObject({
      code: expect.stringMatching(/^ERR_(NO_QUORUM|LOCKED)$/),
    });
  },
);

test("get returns no old value after a crash if the disk had refused the journal", {
  tags: "posix",
}, async () => {
  const data = newFolder();
  const command = [
    process.execPath,
    COMMAND,
    "node",
    "--listen",
    "127.0.0.1:0",
    "--name",
    "n",
    "--data",
    data,
  ];
  const node = spawn("sh", ["-c", 'ulimit -f 64; exec "$@"', "sh", ...command]);
  onTestFinished(() => void node.kill("SIGKILL"));
  const url = /ringhold:\/\/\S+/.exec(String(await once(node.stdout, "data")))![0];
  await using cache = await connect(url, PATIENT);
  await cache.set("session", "open");
  await snapshot(new URL(url).host);
  await cache.setMany(Array.from({ length: 5_000 }, (_, index) => [`key:${index}`, index] as const));
  await cache.delete("session");

  node.kill("SIGKILL");
  await once(node, "exit");
  await using restarted = await startNode({ listen: "127.0.0.1:0", name: "n", data });

  expect(await restarted.cache(PATIENT).get("session")).toBeUndefined();
});
