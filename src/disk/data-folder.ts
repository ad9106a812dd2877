// The data folder, where a node keeps its snapshots. Each snapshot is written to a temporary file, synced and
// atomically renamed, so a file with the final name is complete. The last two are kept, with their journals
// (`journal.ts`). Other files in the folder are left alone.

import { constants } from "node:fs";
import { access, type FileHandle, mkdir, open, readdir, rename, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import { CacheError } from "../base/errors.ts";
import { openDurable } from "../io/os/durable-file.ts";
import { giveToFolderOwner } from "./file-owner.ts";
import { folderIdOf } from "./folder-id.ts";
import { FolderLock, FolderTaken } from "./folder-lock.ts";
import { DamagedSnapshot, NewerFormat } from "./snapshot-format.ts";
import { SnapshotReader } from "./snapshot-reader.ts";

const SNAPSHOTS_KEPT = 2;
const NAME = /^snapshot-(\d{16})\.ringhold$/;
const JOURNAL_NAME = /^journal-\d{16}\.changes$/;
const PART_FILE_NAME = /^(snapshot-\d{16}\.ringhold|journal-\d{16}\.changes)\.part$/;

export interface FolderOwner {
  readonly node: string;
  readonly cluster: string;
}

/** A locked data folder: finds the newest snapshot, adds new ones and deletes old ones. */
export class DataFolder {
  readonly path: string;
  /** See {@link folderIdOf}. */
  readonly id: string;
  readonly #lock: FolderLock;
  /** The newest snapshot that this process found or wrote. Any newer file must come from another node. */
  #latest: string | undefined;

  private constructor({ path, id }: Pick<DataFolder, "path" | "id">, lock: FolderLock) {
    this.id = id;
    this.path = path;
    this.#lock = lock;
  }

  /**
   * Locks the folder, creating it if it is missing.
   *
   * @throws {CacheError} ERR_INVALID_OPTION when the folder is not writable or another process has locked it
   */
  static async open(folder: string, { node }: FolderOwner): Promise<DataFolder> {
    const path = resolve(folder);
    await prepareFolder(path);
    try {
      const own = new DataFolder({ path, id: await folderIdOf(path) }, await FolderLock.take(path, node));
      for (const name of await readdir(path)) if (PART_FILE_NAME.test(name)) await rm(join(path, name));
      own.#latest = (await own.#files()).at(-1);
      return own;
    } catch (error) {
      throw folderError(path, error);
    }
  }

  /**
   * Opens the newest complete snapshot; `undefined` when there is none.
   *
   * @param onDamaged Called for each damaged file that is skipped.
   * @throws {CacheError} ERR_INVALID_OPTION when the snapshot is from another cluster or a newer release
   */
  async newest(
    { cluster }: FolderOwner,
    onDamaged: (file: string, reason: string) => void,
  ): Promise<SnapshotReader | undefined> {
    for (const file of (await this.#files()).reverse()) {
      const reader = await openIfComplete(file, onDamaged);
      if (reader === undefined) continue;
      if (reader.head.cluster === cluster) return reader;
      await reader.close();
      const whose = `holds snapshots of the cluster ${reader.head.cluster}, but this node belongs to ${cluster}`;
      throw unusableFolder(this.path, `${whose}: give the node a folder of its own`, "cluster");
    }
    return undefined;
  }

  /**
   * Adds a snapshot and removes the oldest ones. If `write` or the disk fails, the folder is left unchanged.
   *
   * @param wallMs The snapshot's time, used in the file name. It is raised if needed, so that the new file
   * sorts last. `write` receives the result.
   * @throws {CacheError} ERR_INVALID_OPTION when another node has taken the folder
   */
  async add(wallMs: number, write: (handle: FileHandle, stamp: number) => Promise<void>): Promise<string> {
    await this.#confirmOwnership();
    const earlier = await this.#files();
    const stamp = Math.max(Math.floor(wallMs), await this.nextStamp());
    const file = join(this.path, `snapshot-${padded(stamp)}.ringhold`);
    const part = `${file}.part`;
    try {
      const handle = await openDurable(part, "wx", 0o600);
      try {
        await giveToFolderOwner(part);
        await write(handle, stamp);
        await handle.sync();
      } finally {
        await handle.close();
      }
      // Check that this node still holds the folder's lock. If another node takes the lock after this check,
      // that node deletes the .part file, so the rename fails safely.
      await this.#confirmOwnership();
      await rename(part, file);
      this.#latest = file;
    } catch (error) {
      await rm(part, { force: true }).catch(() => {});
      throw error;
    }
    await syncFolder(this.path);
    for (const old of [...earlier, file].slice(0, -SNAPSHOTS_KEPT)) await rm(old, { force: true });
    const kept = await this.journalsOf(earlier.at(1 - SNAPSHOTS_KEPT) ?? file);
    for (const old of await this.#journals()) if (!kept.includes(old)) await rm(old, { force: true });
    return file;
  }

  /** The path of the newest snapshot that this process found or wrote. */
  get latest(): string | undefined {
    return this.#latest;
  }

  /** The paths of the journals with the changes since the snapshot began, oldest first. */
  async journalsOf(snapshot: string | undefined): Promise<string[]> {
    return (await this.#journals()).filter((file) => stampOf(file) >= stampOf(snapshot ?? ""));
  }

  journalFile(stamp: number): string {
    return join(this.path, `journal-${padded(stamp)}.changes`);
  }

  /** The lowest stamp that sorts after all snapshots and journals. */
  async nextStamp(): Promise<number> {
    return 1 + Math.max(-1, ...[...(await this.#files()), ...(await this.#journals())].map(stampOf));
  }

  /** The error to report while another node holds the folder's lock; otherwise `undefined`. */
  get takeoverError(): CacheError | undefined {
    const { newOwner: rival } = this.#lock;
    return rival === undefined ? undefined : takenOverError(this.path, rival);
  }

  /** Releases the folder's lock. */
  close(): Promise<void> {
    return this.#lock.release();
  }

  /**
   * Throws if another node has taken the folder. Recreates a deleted lock file, unless another node has
   * written a snapshot since.
   */
  async #confirmOwnership(): Promise<void> {
    const state = await this.#lock.check();
    if (state === "own") return;
    const isUnused = state === "missing" && ((await this.#files()).at(-1) ?? "") <= (this.#latest ?? "");
    if (!isUnused || !(await this.#lock.restore()))
      throw this.takeoverError ?? takenOverError(this.path, "another node");
  }

  /** The paths of the complete snapshots, oldest first. */
  async #files(): Promise<string[]> {
    return (await snapshotNames(this.path)).map((name) => join(this.path, name));
  }

  async #journals(): Promise<string[]> {
    const names = (await readdir(this.path)).filter((name) => JOURNAL_NAME.test(name));
    return names.sort().map((name) => join(this.path, name));
  }
}

/** Creates the folder if it is missing. @throws {CacheError} ERR_INVALID_OPTION when it is not writable */
export async function prepareFolder(path: string): Promise<void> {
  try {
    if ((await mkdir(path, { recursive: true })) !== undefined) await giveToFolderOwner(path);
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    throw folderError(path, error);
  }
}

/** The file names of the complete snapshots in the folder, oldest first. */
export async function snapshotNames(path: string): Promise<string[]> {
  return (await readdir(path)).filter((name) => NAME.test(name)).sort();
}

function takenOverError(path: string, rival: string): CacheError {
  const advice = "restart this node with a folder of its own";
  return unusableFolder(
    path,
    `was taken over by ${rival}, so this node writes no snapshots: ${advice}`,
    "lost",
  );
}

/** For a copy whose journal lacks values: a backup needs the snapshot's, and a crashed node must not. */
export function ambiguousCopyError(path: string): CacheError {
  const what = "was copied after ringhold snapshot, and its journal lacks the values of some changed keys";
  const backup = "To restore the backup, delete the journal-* files of every node";
  const crashed = "If the node had crashed before the copy, use the original folder or an empty one";
  return unusableFolder(path, `${what}. ${backup}. ${crashed}`, "copy");
}

function padded(stamp: number): string {
  return String(stamp).padStart(16, "0");
}

function stampOf(file: string): number {
  return Number(/(\d{16})\.\w+$/.exec(file)?.[1] ?? 0);
}

async function openIfComplete(
  file: string,
  onDamaged: (file: string, reason: string) => void,
): Promise<SnapshotReader | undefined> {
  try {
    return await SnapshotReader.open(file);
  } catch (error) {
    if (!(error instanceof DamagedSnapshot)) throw folderError(file, error);
    onDamaged(file, error.message);
    return undefined;
  }
}

/** Syncs the directory to make the rename durable. Some systems cannot sync a directory. */
export async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, "r").catch(() => undefined);
  await folder?.sync().catch(() => {});
  await folder?.close();
}

const REASONS: Readonly<Record<string, string>> = {
  EACCES: "cannot be written: grant this user write permission, or choose another folder",
  EPERM: "cannot be written: grant this user write permission, or choose another folder",
  EROFS: "is on a read-only disk: choose another folder",
  ENOSPC: "is on a full disk: free some space, or choose another folder",
  EDQUOT: "is on a disk where this user is over quota: free some space, or choose another folder",
  ENOTDIR: "is not a folder: choose another path",
  EEXIST: "is not a folder: choose another path",
};

/** Converts a system error into one that says what is wrong with the folder and what to do. */
export function folderError(path: string, error: unknown): unknown {
  if (error instanceof CacheError) return error;
  if (error instanceof NewerFormat)
    return unusableFolder(
      path,
      `${error.message}: run that release, or give this node another folder`,
      "format",
    );
  if (error instanceof FolderTaken)
    return unusableFolder(
      path,
      `is in use by ${error.message}: every node needs a folder of its own`,
      "taken",
    );
  const { code } = error as NodeJS.ErrnoException;
  if (code === undefined) return error;
  return unusableFolder(path, REASONS[code] ?? `cannot be used (${code})`, code, error);
}

function unusableFolder(path: string, why: string, reason: string, cause?: unknown): CacheError {
  return new CacheError("ERR_INVALID_OPTION", `Option data: ${path} ${why}`, {
    details: { option: "data", reason },
    cause,
  });
}
