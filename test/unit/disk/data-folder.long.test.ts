// Tests the snapshot folder: which files it keeps, what it rejects, and that it never overwrites a file.

import { chmod, open, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { DataFolder, folderError } from "../../../src/disk/data-folder.ts";
import { writeSnapshot } from "../../../src/disk/snapshot-writer.ts";
import { readStopRecord, writeStopRecord } from "../../../src/disk/stop-record.ts";
import { entry, fill, HEAD, newFolder, newStore, WALL_MS } from "./fixture.ts";

const OWNER = { node: "node-1", cluster: "ringhold" };

/** Adds a snapshot with `count` entries. */
function add(folder: DataFolder, count: number, cluster = "ringhold"): Promise<string> {
  const store = newStore();
  fill(
    store,
    Array.from({ length: count }, (_, index) => entry(`key ${index}`, 1)),
  );
  return folder.add(WALL_MS, async (handle) => {
    await writeSnapshot(handle, { store, head: { ...HEAD, cluster } }, { shouldThrottle: () => false });
  });
}

const snapshotsIn = async (path: string) =>
  (await readdir(path)).filter((name) => name.endsWith(".ringhold"));

test("the last two snapshots are kept, and the newest is read", async () => {
  const path = join(await newFolder(), "not/there/yet");
  const folder = await DataFolder.open(path, OWNER);
  await writeFile(join(path, "notes.txt"), "mine");
  for (const count of [1, 2, 3]) await add(folder, count);

  const reader = await folder.newest(OWNER, () => {});

  expect(reader?.entryCount).toBe(3);
  expect(await snapshotsIn(path)).toHaveLength(2);
  expect(await readFile(join(path, "notes.txt"), "utf8")).toBe("mine");
  await reader?.close();
  await folder.close();
  expect(await readdir(path)).toHaveLength(3);
});

test("DataFolder.add succeeds when the permission model forbids fsync", async () => {
  const folder = await DataFolder.open(await newFolder(), OWNER);
  const handle = await open(import.meta.filename);
  await handle.close();
  for (const name of ["sync", "datasync"])
    vi.spyOn(Object.getPrototypeOf(handle), name).mockRejectedValue({ code: "ERR_ACCESS_DENIED" });
  onTestFinished(() => {
    vi.restoreAllMocks();
    Reflect.deleteProperty(process, "permission");
  });
  await expect(add(folder, 1)).rejects.toMatchObject({ code: "ERR_ACCESS_DENIED" });
  Object.assign(process, { permission: { has: () => true } });

  await add(folder, 1);
  await writeStopRecord(folder.path, "clean");

  expect(await readStopRecord(folder.path)).toBe("clean");
  await folder.close();
});

test("a damaged snapshot is passed over for the one before it, and named", async () => {
  const path = await newFolder();
  const folder = await DataFolder.open(path, OWNER);
  await add(folder, 1);
  const file = await add(folder, 2);
  await writeFile(file, (await readFile(file)).subarray(0, -1));
  const damaged: string[] = [];

  const reader = await folder.newest(OWNER, (...words) => damaged.push(words.join(" ")));

  expect(reader?.entryCount).toBe(1);
  expect(damaged).toEqual([`${file} is truncated`]);
  await reader?.close();
  await folder.close();
});

test("a snapshot whose invalidations are damaged is passed over as well", async () => {
  const folder = await DataFolder.open(await newFolder(), OWNER);
  await add(folder, 1);
  const store = newStore();
  store.invalidate({ tags: [], prefixes: [["damage here", 20]], taggedVersion: 0 });
  const file = await folder.add(WALL_MS, async (handle) => {
    await writeSnapshot(handle, { store, head: HEAD }, { shouldThrottle: () => false });
  });
  const bytes = await readFile(file);
  await writeFile(file, bytes.fill("x", bytes.indexOf("damage here"), bytes.indexOf("damage here") + 1));

  const reader = await folder.newest(OWNER, () => {});

  expect(reader?.entryCount).toBe(1);
  await reader?.close();
  await folder.close();
});

test("when writing fails the old snapshots stay, and nothing else", async () => {
  const path = await newFolder();
  const folder = await DataFolder.open(path, OWNER);
  await add(folder, 1);
  const before = await readdir(path);

  const failing = folder.add(WALL_MS, async (handle) => {
    await handle.write("half of it");
    throw Object.assign(new Error("no space"), { code: "ENOSPC" });
  });

  await expect(failing).rejects.toThrow("no space");
  expect(await readdir(path)).toEqual(before);
  await folder.close();
});

test("a folder has one owner at a time", async () => {
  const path = await newFolder();
  const folder = await DataFolder.open(path, OWNER);

  await expect(DataFolder.open(path, { ...OWNER, node: "node-2" })).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    message: expect.stringContaining(`in use by node node-1 (process ${process.pid})`) as string,
    details: { option: "data", reason: "taken" },
  });

  await folder.close();
  await (await DataFolder.open(path, OWNER)).close();
});

/** Takes over the folder's lock file, as a node in another container does when the owner is paused. */
async function takeOver(path: string): Promise<void> {
  const owner = { node: "node-2", machine: "other pid:[1]", pid: 1, startTime: "1" };
  await writeFile(join(path, "ringhold.lock"), JSON.stringify(owner));
}

const LOST = { code: "ERR_INVALID_OPTION", details: { option: "data", reason: "lost" } };

test("an owner that has lost the folder notices, and changes nothing in it", async () => {
  const path = await newFolder();
  const folder = await DataFolder.open(path, OWNER);
  await add(folder, 1);
  await takeOver(path);
  const state = async () => [await readdir(path), (await stat(join(path, "ringhold.lock"))).mtimeMs];
  const before = await state();

  await vi.waitFor(() => expect(folder.takeoverError?.message).toContain("node node-2 (process 1 on other)"));
  await expect(add(folder, 2)).rejects.toMatchObject(LOST);
  await folder.close();

  expect(await state()).toEqual(before);
});

test("a snapshot is dropped when the folder is lost while it is written", async () => {
  const path = await newFolder();
  const folder = await DataFolder.open(path, OWNER);

  await expect(folder.add(WALL_MS, () => takeOver(path))).rejects.toMatchObject(LOST);

  expect(await readdir(path)).toEqual(["ringhold.lock"]);
  await folder.close();
});

test("a missing lock is taken again, unless another node has used the folder meanwhile", async () => {
  const path = await newFolder();
  const folder = await DataFolder.open(path, OWNER);
  await rm(join(path, "ringhold.lock"));
  await add(folder, 1);
  await expect(DataFolder.open(path, OWNER)).rejects.toThrow("is in use");

  await rm(join(path, "ringhold.lock"));
  const other = await DataFolder.open(path, { ...OWNER, node: "node-2" });
  await add(other, 2);
  await other.close();

  await expect(add(folder, 3)).rejects.toMatchObject(LOST);
  await folder.close();
});

test("DataFolder.open takes over a stale lock", async () => {
  const path = await newFolder();
  await writeFile(join(path, "ringhold.lock"), "not even JSON");

  await (await DataFolder.open(path, OWNER)).close();

  expect(await readdir(path)).toEqual([]);
});

test("snapshots of another cluster, or of a newer release, are refused and stay", async () => {
  const path = await newFolder();
  const folder = await DataFolder.open(path, OWNER);
  const file = await add(folder, 1, "staging");

  await expect(folder.newest(OWNER, () => {})).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    message: expect.stringContaining("holds snapshots of the cluster staging") as string,
  });

  const bytes = await readFile(file);
  bytes.writeUInt32LE(2, 12);
  await writeFile(file, bytes);
  await expect(folder.newest(OWNER, () => {})).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    message: expect.stringContaining("was written by a newer release (format 2, here 1)") as string,
  });
  expect(await readFile(file)).toEqual(bytes);
  await folder.close();
});

test("DataFolder.open rejects a path that is a file or lies below one", async () => {
  const file = join(await newFolder(), "file");
  await writeFile(file, "");

  await expect(DataFolder.open(file, OWNER)).rejects.toMatchObject({ details: { option: "data" } });
  await expect(DataFolder.open(join(file, "below"), OWNER)).rejects.toThrow("is not a folder");
});

test.runIf(process.getuid?.() !== 0)(
  "a folder that cannot be written is refused",
  { tags: "posix" },
  async () => {
    const path = await newFolder();
    await chmod(path, 0o500);

    await expect(DataFolder.open(path, OWNER)).rejects.toThrow("grant this user write permission");
  },
);

test.each([
  ["EROFS", "is on a read-only disk"],
  ["ENOSPC", "is on a full disk"],
  ["EACCES", "cannot be written"],
  ["EIO", "cannot be used (EIO)"],
])("%s on the data folder gives ERR_INVALID_OPTION with advice", (code, words) => {
  const error = folderError("/data", Object.assign(new Error(), { code })) as Error;

  expect(error).toMatchObject({ code: "ERR_INVALID_OPTION", details: { option: "data", reason: code } });
  expect(error.message).toContain(`/data ${words}`);
});
