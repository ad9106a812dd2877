// Backups of real nodes: taken while another snapshot is being written, and restored under another name.

import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { DataFolder } from "../../../../src/disk/data-folder.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { sendCommand } from "../../../../src/local/admin-command.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { Snapshots } from "../../../../src/server/snapshots.ts";
import { start, stopNodes } from "../../../support/redis-nodes.ts";

const PATIENT = { timeout: 20_000 };
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "ringhold-backups-"));
});

afterEach(async () => {
  vi.restoreAllMocks();
  await stopNodes();
  rmSync(folder, { recursive: true, force: true });
});

const snapshot = (node: EmbeddedNode) =>
  sendCommand(new URL(node.url).host, { command: "snapshot", timeoutMs: PATIENT.timeout });

/** Makes the next snapshot wait for `release`, before or after it has read the store. */
function holdNextSnapshot(when: "before" | "after") {
  const { add } = DataFolder.prototype;
  const hold = { isReached: false, release: () => {} };
  const wait = () => new Promise<void>((release) => void Object.assign(hold, { isReached: true, release }));
  vi.spyOn(DataFolder.prototype, "add").mockImplementationOnce(function (this: DataFolder, wallMs, write) {
    return add.call(this, wallMs, async (...file) => {
      if (when === "before") await wait();
      await write(...file);
      if (when === "after") await wait();
    });
  });
  return hold;
}

/** Sends `count` commands, and releases the held snapshot once the node has them all. */
async function snapshotBeside(node: EmbeddedNode, hold: { release(): void }, count: number) {
  const write = vi.spyOn(Snapshots.prototype, "write");
  const commands = Array.from({ length: count }, () => snapshot(node));
  await waitFor(() => write.mock.calls.length === count, { what: "the commands" });
  hold.release();
  await Promise.all(commands);
}

async function restoreCopy() {
  const filter = (file: string) => !/lock|\.part$/.test(file.slice(folder.length));
  cpSync(join(folder, "live"), join(folder, "copy"), { recursive: true, filter });
  return (await start({ name: "n1", data: join(folder, "copy") })).cache(PATIENT);
}

test.each([
  { other: "a periodic snapshot", snapshotEvery: 1_000 },
  { other: "another command's snapshot", snapshotEvery: 0 },
])("snapshot holds all earlier writes if $other is being written", async ({ snapshotEvery }) => {
  const node = await start({ name: "n1", data: join(folder, "live"), snapshotEvery });
  const cache = node.cache(PATIENT);
  await cache.set("session", "open");
  const hold = holdNextSnapshot("after");
  const earlier = snapshotEvery === 0 ? snapshot(node) : undefined;
  await waitFor(() => hold.isReached, { what: "the other snapshot" });
  await cache.set("order", "paid");
  await cache.delete("session");

  await Promise.all([snapshotBeside(node, hold, 2), earlier]);

  expect(await (await restoreCopy()).getMany(["order", "session"])).toEqual(["paid", undefined]);
});

test("snapshot replaces a periodic snapshot in progress, and counts no failure", async () => {
  const hold = holdNextSnapshot("before");
  const node = await start({ data: join(folder, "live"), snapshotEvery: 1_000 });
  await waitFor(() => hold.isReached, { what: "the periodic snapshot" });
  const { add } = DataFolder.prototype;

  await snapshotBeside(node, hold, 1);

  expect(vi.mocked(add).mock.settledResults.slice(0, 2)).toMatchObject([
    { type: "rejected" },
    { type: "fulfilled" },
  ]);
  expect(node.status().snapshots?.failuresTotal).toBe(0);
  const { writtenTotal } = node.status().snapshots!;
  await waitFor(() => node.status().snapshots!.writtenTotal > writtenTotal, { what: "the next period" });
});

test.each([
  { name: "n2", named: [] },
  { name: "renamed", named: ["n2"] },
])("startNode as $name warns of the names $named, given the snapshot of n2", async ({ name, named }) => {
  const data = join(folder, "live");
  await start({ name: "n2", data, join: new URL((await start()).url).host });
  await stopNodes();
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };

  await start({ name, data, logger, join: new URL((await start()).url).host });

  expect(logger.warn.mock.calls.flatMap(([facts]) => facts.writtenBy ?? [])).toEqual(named);
});
