// What a node loads from its data folder after a crash: the snapshot, less what its journals name.

import {
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import fs from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { PREPARED_UNTIL } from "../../../src/core/store/entry.ts";
import { DataFolder } from "../../../src/disk/data-folder.ts";
import { Journal } from "../../../src/disk/journal.ts";
import { isSameBoot } from "../../../src/disk/system-boot.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { resolveNodeOptions } from "../../../src/server/options.ts";
import { RestoredStore } from "../../../src/server/restored-store.ts";
import { Snapshots } from "../../../src/server/snapshots.ts";
import { IS_QUICK_TIER } from "../../support/budget.ts";
import { entry, fill, HEAD, newFolder, newStore, WALL_MS, write } from "../disk/fixture.ts";

const hashes = await loadHashes();
const FIXTURES = join(import.meta.dirname, "../../support/fixtures");
const LINEAGE = { clusterId: HEAD.genesisId, members: HEAD.members };
const KEYS = ["kept", "set", "deleted", "evicted", "prefix:1", "cleared", "moved"];

/** Opens the folder as a starting node does. */
async function open(data: string, { isStarted = true, inheritedMs = 0 } = {}) {
  const options = resolveNodeOptions({ data, name: HEAD.node, memory: "4mb" }, () => "");
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const setup = { options, hashes, logger, credentials: { secrets: [], tls: undefined } };
  const restored = new RestoredStore(setup);
  if (inheritedMs > 0) await restored.reuse(setup, { head: { ...HEAD, wallMs: inheritedMs }, stop: "clean" });
  const snapshots = await Snapshots.open(data, restored, setup as Parameters<typeof Snapshots.open>[2]);
  const clock = { aheadMs: 0 };
  const wallMs = () => Date.now() + clock.aheadMs;
  if (isStarted) snapshots.start({ lineage: LINEAGE, wallMs, isServing: () => false });
  // Without a lineage, the node ends with no last snapshot and no record of its stop.
  const crash = () => snapshots.finish(undefined);
  onTestFinished(async () => void (await crash()));
  const { store, warm } = restored;
  const live = () => KEYS.filter((key) => store.get(slotOfKey(key), key, WALL_MS) !== undefined);
  const set = (key: string, version: number, fields = {}) => {
    fill(store, [entry(key, version, fields)]);
    snapshots.flushJournal();
  };
  return { snapshots, store, warm, clock, crash, live, set };
}

/** A running node whose snapshot has all of {@link KEYS}. */
async function running(occasion: "periodic" | "operator" = "periodic") {
  const data = join(await newFolder(), "data");
  const node = await open(data);
  for (const key of KEYS) node.set(key, 10);
  if (occasion === "periodic") beforeSnapshot(() => {});
  await node.snapshots.write();
  if (occasion === "periodic") node.clock.aheadMs = 300_000;
  return { data, ...node };
}

/** Makes the next snapshot a periodic one, and calls `change` once its journal has begun. */
function beforeSnapshot(change: () => void): void {
  const spy = vi.spyOn(Journal.prototype, "begin").mockImplementationOnce(async function (
    this: Journal,
    stamp,
  ) {
    spy.mockRestore();
    await this.begin(stamp);
    change();
  });
}

function changeAllButOne({ store, set }: Awaited<ReturnType<typeof open>>): void {
  store.applyPurge(
    { slot: slotOfKey("evicted"), hash: store.hashOf("evicted"), version: 10, origin: 7 },
    true,
  );
  store.invalidate({ tags: [], prefixes: [["prefix:", 15]], taggedVersion: 0 });
  store.clear(slotOfKey("cleared"), 15);
  store.drop(slotOfKey("moved"));
  set("deleted", 20, { value: undefined });
  set("set", 20);
}

/** Sets one key again and again, from the version `from` on. No snapshot can make progress meanwhile. */
function overwrite(node: Pick<Awaited<ReturnType<typeof open>>, "set">, { from = 0, megabytes = 0 }): void {
  for (let count = 0; count < 10 * megabytes; count++)
    node.set("set", from + count, { value: new Uint8Array(100_000) });
}

function filesOf(data: string, kind: string): string[] {
  return readdirSync(data)
    .filter((name) => name.startsWith(kind))
    .sort()
    .map((name) => join(data, name));
}

function editLast(data: string, kind: string, edit: (bytes: Buffer) => Buffer): void {
  const file = filesOf(data, kind).at(-1)!;
  writeFileSync(file, edit(readFileSync(file)));
}

/** Makes the replacements in `node:fs/promises` reach its importers, until the test ends. */
function applyFsSpies(): void {
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
}

function rebootMachine(): void {
  const { readFile } = fs;
  vi.spyOn(fs, "readFile").mockImplementation(async (file, options) =>
    String(file).endsWith("boot_id") ? "another boot" : readFile(file, options),
  );
  applyFsSpies();
}

test.each(["periodic", "operator"] as const)(
  "open does not trust a crashed node's %s snapshot after a reboot",
  async (occasion) => {
    const node = await running(occasion);
    await node.crash();

    rebootMachine();

    expect((await open(node.data)).warm.stop).toBe("outlived");
  },
);

test("open trusts a backup, and the snapshot of a clean stop, after a reboot", {
  skip: IS_QUICK_TIER,
}, async () => {
  const node = await running("operator");
  cpSync(node.data, `${node.data}.copy`, { recursive: true });
  await node.snapshots.finish(LINEAGE, "clean");

  rebootMachine();

  const [original, copy] = [await open(node.data), await open(`${node.data}.copy`)];
  expect([original.warm.stop, copy.warm.stop]).toEqual(["clean", undefined]);
  expect([original.live(), copy.live()]).toEqual([KEYS, KEYS]);
});

test("isSameBoot compares the times of boots where the system has no boot ID", () => {
  expect([1_000_900, 1_060_000, "an ID"].map((boot) => isSameBoot(1_000_000, boot))).toEqual([
    true,
    false,
    false,
  ]);
});

test("a snapshot follows a journal that a full disk has stopped, and is repeated once the disk has room", {
  skip: IS_QUICK_TIER,
}, async () => {
  const node = await running();
  const disk = { bavail: 0, bsize: 4_096 };
  const full = Object.assign(new Error("full"), { code: "ENOSPC" });
  const statfs = vi.spyOn(fs, "statfs").mockResolvedValue(disk as never);
  applyFsSpies();
  const add = vi.spyOn(DataFolder.prototype, "add").mockRejectedValue(full);
  vi.spyOn(Journal.prototype, "flush").mockImplementationOnce(function (this: Journal) {
    this.giveUp(full);
  });

  node.set("set", 20);
  await expect.poll(() => statfs.mock.calls.length, { timeout: 20_000 }).toBeGreaterThan(3);
  expect(node.snapshots.status).toMatchObject({ writtenTotal: 1, failuresTotal: 1 });
  add.mockRestore();
  disk.bavail = 1_000;

  await expect
    .poll(() => node.snapshots.status, { timeout: 20_000 })
    .toEqual({ writtenTotal: 2, failuresTotal: 1 });
});

test("a snapshot during which another program fills the disk is repeated once the room is back", {
  skip: IS_QUICK_TIER,
}, async () => {
  const node = await running();
  const disk = { bavail: 1_000, bsize: 4_096 };
  vi.spyOn(fs, "statfs").mockResolvedValue(disk as never);
  applyFsSpies();
  vi.spyOn(DataFolder.prototype, "add").mockImplementationOnce(() => {
    disk.bavail = 0;
    return Promise.reject(Object.assign(new Error("full"), { code: "ENOSPC" }));
  });

  await expect(node.snapshots.write()).rejects.toMatchObject({ code: "ERR_INVALID_OPTION" });
  disk.bavail = 1_000;

  await expect
    .poll(() => node.snapshots.status, { timeout: 20_000 })
    .toEqual({ writtenTotal: 2, failuresTotal: 1 });
});

test("open loads only the unchanged entries after a crash, and again after a second one", async () => {
  const node = await running();
  changeAllButOne(node);
  await node.crash();

  const second = await open(node.data);
  expect(second.live()).toEqual(["kept"]);
  await second.crash();

  expect((await open(node.data)).live()).toEqual(["kept"]);
});

test("open applies the journal of format 1", async () => {
  const data = await newFolder();
  cpSync(join(FIXTURES, "journal-1"), data, { recursive: true });

  const { live, warm } = await open(data);

  expect(live()).toEqual(["kept"]);
  expect(warm.stop).toBeUndefined();
  expect(warm.crash?.tombstones.head(slotOfKey("set"), "set")).toMatchObject({ version: 20, origin: 6 });
});

test("open removes a write intent after a crash, because its transaction may have committed", async () => {
  const node = await running();
  node.set("set", 20, { expiresAt: PREPARED_UNTIL });
  await node.snapshots.write();
  await node.crash();

  expect((await open(node.data)).live()).not.toContain("set");
});

test("open keeps an entry that changed while the snapshot was being written, if that has the change", async () => {
  const node = await running();
  beforeSnapshot(() => node.set("set", 20));
  await node.snapshots.write();
  await node.crash();

  expect((await open(node.data)).live()).toEqual(KEYS);
});

test.each([
  { tail: "is cut short", edit: (bytes: Buffer) => bytes.subarray(0, -5) },
  {
    tail: "ends in zeros",
    edit: (bytes: Buffer) => Buffer.concat([bytes.subarray(0, -12), Buffer.alloc(5000)]),
  },
  { tail: "is all zeros", edit: (bytes: Buffer) => bytes.fill(0, bytes.length - 40) },
])("open applies the earlier changes when the journal's last frame $tail", async ({ edit }) => {
  const node = await running();
  changeAllButOne(node);
  node.set("kept", 30);
  await node.crash();
  editLast(node.data, "journal", edit);

  const { live, warm } = await open(node.data);

  expect([live(), warm.stop]).toEqual([["kept"], undefined]);
});

test.each([
  {
    damage: "is damaged before its end",
    edit: (bytes: Buffer) => bytes.fill(9, bytes.length - 50, bytes.length - 48),
  },
  { damage: "was given up", edit: () => Buffer.alloc(0) },
])("open does not trust a snapshot whose journal $damage", async ({ edit }) => {
  const node = await running();
  changeAllButOne(node);
  node.set("kept", 30);
  await node.crash();
  editLast(node.data, "journal", edit);

  expect((await open(node.data)).warm.stop).toBe("outlived");
});

test("open refuses a journal of a newer format", async () => {
  const node = await running();
  await node.crash();
  editLast(node.data, "journal", (bytes) => bytes.fill(2, 12, 13));

  await expect(open(node.data)).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    details: { reason: "format" },
  });
});

test("open applies both journals when it falls back to the previous snapshot", async () => {
  const node = await running();
  changeAllButOne(node);
  beforeSnapshot(() => {});
  await node.snapshots.write();
  node.set("kept", 30);
  await node.crash();
  truncateSync(filesOf(node.data, "snapshot").at(-1)!, 100);

  expect((await open(node.data)).live()).toEqual([]);
});

test("open loads the latest values from a copy of an operator's snapshot, and again after a crash", async () => {
  const node = await running("operator");
  changeAllButOne(node);
  await node.crash();
  cpSync(node.data, `${node.data}.backup`, { recursive: true });
  rmSync(node.data, { recursive: true });
  cpSync(`${node.data}.backup`, node.data, { recursive: true });

  for (const isBackup of [true, false]) {
    const { live, store, warm, crash } = await open(node.data);

    expect([live(), warm.crash?.isBackup]).toEqual([["kept", "set"], isBackup]);
    expect(Buffer.from(store.peek(slotOfKey("set"), "set")!.value!).toString()).toBe("set@20");
    await crash();
  }
});

test("open loads the latest values from a backup when more was written before the copy than a journal holds", {
  skip: IS_QUICK_TIER,
}, async () => {
  const node = await running("operator");
  for (const snapshots of [2, 3]) {
    overwrite(node, { from: 1_000 * snapshots, megabytes: 18 });
    await expect.poll(() => node.snapshots.status.writtenTotal, { timeout: 20_000 }).toBe(snapshots);
  }
  node.set("set", 9_000);
  cpSync(node.data, `${node.data}.backup`, { recursive: true });
  await node.crash();

  const { live, store } = await open(`${node.data}.backup`);

  expect(live()).toEqual(KEYS);
  expect(store.head(slotOfKey("set"), "set")?.version).toBe(9_000);
});

test("a journal keeps no values when it begins five minutes after an operator's snapshot", async () => {
  const node = await running("operator");
  node.clock.aheadMs = 300_000;
  overwrite(node, { from: 20, megabytes: 18 });
  await expect.poll(() => node.snapshots.status.writtenTotal, { timeout: 20_000 }).toBe(2);

  overwrite(node, { from: 1_000, megabytes: 1 });

  expect(statSync(filesOf(node.data, "journal").at(-1)!).size).toBeLessThan(1_000);
});

test("open refuses a backup whose journal lacks values, and loads it whole without the journal", {
  skip: IS_QUICK_TIER,
}, async () => {
  const node = await running("operator");
  const backup = `${node.data}.backup`;
  overwrite(node, { from: 20, megabytes: 30 });
  cpSync(node.data, backup, { recursive: true });
  await node.crash();

  await expect(open(backup)).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    details: { reason: "copy" },
    message: expect.stringContaining("delete the journal-* files"),
  });
  for (const file of filesOf(backup, "journal")) rmSync(file);

  expect((await open(backup)).live()).toEqual(KEYS);
});

test("open loads only the unchanged entries from the original folder when its journal lacks values", async () => {
  const node = await running("operator");
  overwrite(node, { from: 20, megabytes: 30 });
  await node.crash();

  expect((await open(node.data)).live()).toEqual(KEYS.filter((key) => key !== "set"));
});

test("open takes a folder that was renamed for no backup", async () => {
  const node = await running("operator");
  await node.crash();
  renameSync(node.data, `${node.data}.moved`);

  expect((await open(`${node.data}.moved`)).warm.crash?.isBackup).toBe(false);
});

test("open loads whole a snapshot that 0.10.0 has added after a rollback, whatever the old journals say", async () => {
  const node = await running();
  changeAllButOne(node);
  await node.crash();
  const store = newStore();
  fill(
    store,
    KEYS.map((key) => entry(key, 30)),
  );
  await write(join(node.data, `snapshot-${String(Date.now() + 1).padStart(16, "0")}.ringhold`), store);

  const { live, warm } = await open(node.data);

  expect([live(), warm.crash]).toEqual([KEYS, undefined]);
});

test("finish leaves no further journal when the node never ran", async () => {
  const node = await running();
  await node.crash();
  const before = filesOf(node.data, "journal");

  await (await open(node.data, { isStarted: false })).crash();

  expect(filesOf(node.data, "journal")).toEqual(before);
});

test("open does not trust a snapshot that is older than the entries that the last node inherited", async () => {
  const node = await running();
  await node.crash();

  await (await open(node.data, { isStarted: false, inheritedMs: Date.now() + 1 })).crash();

  expect((await open(node.data)).warm.stop).toBe("outlived");
});

test("write keeps only the journals of the last two snapshots", async () => {
  const node = await running();

  for (let count = 0; count < 3; count++) await node.snapshots.write();

  expect(filesOf(node.data, "journal")).toHaveLength(2);
});

test("write begins the only snapshot when the journal fills up just after the call", async () => {
  const node = await running("operator");
  const add = vi.spyOn(DataFolder.prototype, "add");
  onTestFinished(() => add.mockRestore());

  const written = node.snapshots.write();
  overwrite(node, { from: 20, megabytes: 18 });
  const addedEarly = add.mock.calls.length;
  await written;

  expect(addedEarly).toBe(0);
});

test("a journal that passes its limit is given up, until a snapshot that begins early has a new one", {
  skip: IS_QUICK_TIER,
}, async () => {
  const node = await running();
  const key = "k".repeat(1_000);

  for (let version = 20; version < 34_000; version++)
    fill(node.store, [entry(key, version, { value: undefined })]);
  node.snapshots.flushJournal();

  expect(statSync(filesOf(node.data, "journal")[0]!).size).toBe(0);
  expect(node.snapshots.status.problem).toContain("journal");
  await expect
    .poll(() => node.snapshots.status, { timeout: 20_000 })
    .toEqual({ writtenTotal: 2, failuresTotal: 0 });
  node.set("set", 20);
  await node.crash();
  cpSync(node.data, `${node.data}.copy`, { recursive: true });
  const { live, warm } = await open(`${node.data}.copy`);
  expect([live(), warm.stop]).toEqual([KEYS.filter((each) => each !== "set"), undefined]);
});

test("Journal.begin gives up a snapshot's earlier files once they pass the limit together", async () => {
  const [path, store, onGivenUp] = [await newFolder(), newStore(), vi.fn()];
  const folder = await DataFolder.open(path, HEAD);
  const journal = new Journal({ folder, store, bytesMax: 1_000, onGivenUp });

  for (let stamp = 1; stamp <= 4; stamp++) {
    await journal.begin(stamp);
    fill(store, [entry("k".repeat(600), stamp)]);
  }
  await journal.close();
  await folder.close();

  expect(statSync(folder.journalFile(1)).size).toBe(0);
  expect(existsSync(folder.journalFile(2))).toBe(false);
  expect(onGivenUp).toHaveBeenCalledOnce();
});
