// A lock file that keeps two processes from writing to one folder. The file names its owner. On the same
// machine, a contender checks directly whether the owner's process is alive. Across machines or containers
// the lock is a lease: the owner touches the file twice a second, and an untouched file is stale.
//
// A paused process does not touch its file either, and can lose the lock while still alive. So before the
// owner touches the file or changes anything in the folder, it checks that the file still names it as owner.

import { randomBytes } from "node:crypto";
import { readlinkSync } from "node:fs";
import { link, readFile, rename, rm, stat, utimes, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { identifyProcessAsync, processStateAsync } from "../io/os/os-process.ts";
import { unlessMissing } from "../io/os/system-files.ts";
import { wallMs } from "../io/time/clock.ts";
import { clearInterval, setInterval, sleep } from "../io/time/real-timers.ts";
import { giveToFolderOwner } from "./file-owner.ts";

const FILE = "ringhold.lock";
const TOUCH_MS = 500;
/** A lock file that has not been touched for this long is stale. */
const STALE_MS = 2_500;

interface Owner {
  readonly node: string;
  readonly machine: string;
  readonly pid: number;
  readonly startTime: string;
  /** The folder's inode, which differs in a copy of the folder. Releases up to 0.8.0 omit it. */
  readonly inode: string | undefined;
}

/** Thrown when another process holds the lock. The message describes that process. */
export class FolderTaken extends Error {
  override readonly name = "FolderTaken";
}

/** The lock that this process holds on a folder. */
export class FolderLock {
  readonly #file: string;
  readonly #text: string;
  readonly #timer: NodeJS.Timeout;
  #rival: string | undefined;

  private constructor(file: string, text: string) {
    this.#file = file;
    this.#text = text;
    // Refresh the lock file's timestamp. Errors, such as a deleted folder, are ignored here: they surface
    // when the next snapshot is written.
    this.#timer = setInterval(() => void this.#touch().catch(() => {}), TOUCH_MS).unref();
  }

  /**
   * Acquires the lock. A lock file from another machine is watched for `STALE_MS` before it is taken over.
   *
   * @throws {FolderTaken} when a live process holds the lock
   */
  static async take(folder: string, node: string): Promise<FolderLock> {
    const file = join(folder, FILE);
    const startTime = (await identifyProcessAsync(process.pid))?.startTime ?? "";
    const owner: Owner = {
      node,
      machine: machine(),
      pid: process.pid,
      startTime,
      inode: await inodeOf(folder),
    };
    const text = JSON.stringify({ ...owner, token: randomBytes(8).toString("hex") });
    while (!(await maybeCreate(file, text))) await removeIfStale(file);
    return new FolderLock(file, text);
  }

  /** A description of the process that has taken this lock from this process; `undefined` if none has. */
  get newOwner(): string | undefined {
    return this.#rival;
  }

  /** Reads the lock file, and reports whether this process still owns the lock. */
  async check(): Promise<"own" | "missing" | "taken"> {
    const text = await readText(this.#file);
    if (text === undefined) return "missing";
    const isOwn = text === this.#text;
    this.#rival = isOwn ? undefined : describe(parseOwner(text));
    return isOwn ? "own" : "taken";
  }

  /** Recreates a missing lock file. Returns false when another process created one first. */
  async restore(): Promise<boolean> {
    await maybeCreate(this.#file, this.#text);
    return (await this.check()) === "own";
  }

  async release(): Promise<void> {
    clearInterval(this.#timer);
    if ((await this.check()) === "own") await rm(this.#file, { force: true });
  }

  async #touch(): Promise<void> {
    if ((await this.check()) !== "own") return;
    const now = wallMs() / 1_000;
    await utimes(this.#file, now, now);
  }
}

async function maybeCreate(file: string, text: string): Promise<boolean> {
  try {
    await writeFile(file, text, { flag: "wx", mode: 0o600 });
    await giveToFolderOwner(file);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}

/** Deletes the lock file if it is stale. @throws {FolderTaken} when its owner is alive */
async function removeIfStale(file: string): Promise<void> {
  const text = await readText(file);
  if (text === undefined) return;
  const owner = parseOwner(text);
  const isCopied = owner?.inode !== undefined && owner.inode !== (await inodeOf(dirname(file)));
  const isAlive =
    owner?.machine === machine() && !isCopied
      ? (await processStateAsync(owner)) !== "gone"
      : await isTouched(file);
  if (isAlive) throw new FolderTaken(describe(owner));
  // Another process may have replaced the stale lock file with its own meanwhile. So move the file aside
  // first, and put it back if it is not the stale one.
  const removed = `${file}.${randomBytes(6).toString("hex")}`;
  await rename(file, removed).catch(ignoreMissing);
  if ((await readText(removed)) !== text) await link(removed, file).catch(() => {});
  await rm(removed, { force: true });
}

async function inodeOf(folder: string): Promise<string> {
  const { dev, ino } = await stat(folder, { bigint: true });
  return `${dev}:${ino}`;
}

async function isTouched(file: string): Promise<boolean> {
  const before = await stat(file).catch(ignoreMissing);
  for (let waitedMs = 0; waitedMs < STALE_MS; waitedMs += TOUCH_MS / 2) {
    await sleep(TOUCH_MS / 2);
    const now = await stat(file).catch(ignoreMissing);
    if (now === undefined) return false;
    if (now.mtimeMs !== before?.mtimeMs) return true;
  }
  return false;
}

function describe(owner: Owner | undefined): string {
  if (owner === undefined) return "another process";
  const where = owner.machine === machine() ? "" : ` on ${owner.machine.split(" ")[0]}`;
  return `node ${owner.node} (process ${owner.pid}${where})`;
}

/** Identifies the machine or container that this process runs in, by host name and PID namespace. */
function machine(): string {
  return `${hostname()} ${unlessMissing(() => readlinkSync("/proc/self/ns/pid")) ?? "-"}`;
}

function parseOwner(text: string): Owner | undefined {
  try {
    const { node, machine: where, pid, startTime, inode } = JSON.parse(text) as Partial<Owner>;
    const isWhole = typeof pid === "number" && typeof startTime === "string" && typeof where === "string";
    return isWhole ? { node: String(node), machine: where, pid, startTime, inode } : undefined;
  } catch {
    return undefined;
  }
}

async function readText(file: string): Promise<string | undefined> {
  return readFile(file, "utf8").catch(ignoreMissing);
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}
