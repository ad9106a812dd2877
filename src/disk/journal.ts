// The journal: which keys have changed since a snapshot began, so that no old value returns after a crash
// (`journal-replay.ts`). Changes reach the operating system before any message that follows from them, and
// the disk within a second.
//
// A backup is a copy of the folder after an operator's snapshot, and nothing tells it from the copy of a
// folder whose node has crashed. The one must lose no entry, and the other must return no old value. So for
// some minutes the journals also have the new values, and both load as they were when they were copied.
//
// Invariants:
// 1. A snapshot's journals are the files whose stamp is at least its own. A new file begins with each
//    snapshot and each start, so nothing is ever appended behind a torn frame.
// 2. A journal that cannot take a change is *given up*: it is cut to no bytes, which needs no free space. Its
//    snapshots then count as out of date, until one is written with a new journal.
// 3. A file has at most `bytesMax` bytes, and so have a snapshot's earlier files together.

import { ftruncateSync, writeSync } from "node:fs";
import { type FileHandle, open, rename, rm, stat, truncate } from "node:fs/promises";
import { dirname } from "node:path";
import type { Store } from "../core/store/store.ts";
import { type DataFolder, syncFolder } from "./data-folder.ts";
import { giveToFolderOwner } from "./file-owner.ts";
import { JournalEncoder, journalStart } from "./journal-format.ts";
import { fileIdentityOf } from "./journal-reader.ts";
import { currentBoot } from "./system-boot.ts";

/** The most files that starts and failed snapshots may add to one snapshot. Beyond it, they are given up. */
const FILES_MAX = 256;
/** The share of a file that values may take. The next snapshot begins earlier, unless one is in progress. */
const VALUE_SHARE_MAX = 0.8;

export interface JournalSetup {
  readonly folder: DataFolder;
  readonly store: Store;
  readonly bytesMax: number;
  /** Called when the journal is given up. `isRecorded` is false if the disk has refused even that. */
  onGivenUp(cause: unknown, isRecorded: boolean): void;
}

export class Journal {
  readonly #setup: JournalSetup;
  readonly #encoder = new JournalEncoder();
  /** `undefined` before the first file, and after closing. */
  #file: FileHandle | undefined;
  #isRecording = false;
  #bytes = 0;
  #syncedBytes = 0;
  #syncing: Promise<void> | undefined;
  /** The value of `#bytes` at {@link mark}, unless the file has been replaced or given up since. */
  #markedBytes: number | undefined;

  constructor(setup: JournalSetup) {
    this.#setup = setup;
  }

  /** How full the current file is. Above 1 if it was given up at its limit. */
  get share(): number {
    return this.#bytes / this.#setup.bytesMax;
  }

  get isGivenUp(): boolean {
    return this.#file !== undefined && !this.#isRecording;
  }

  /**
   * Continues in a new file. If that cannot be created, rejects and continues in the old one.
   *
   * @param isBackup Whether an operator may copy the folder while this file is the last.
   */
  async begin(stamp: number, { isBackup = false } = {}): Promise<void> {
    await this.#limitEarlierFiles();
    const next = await createJournal(this.#setup.folder.journalFile(stamp), isBackup);
    this.flush();
    const previous = this.#file;
    this.#file = next;
    [this.#bytes, this.#syncedBytes] = [0, 0];
    this.#encoder.valueBytesLeft = isBackup ? VALUE_SHARE_MAX * this.#setup.bytesMax : 0;
    this.#markedBytes = undefined;
    this.#setRecording(true);
    await this.#closeFile(previous);
  }

  /** Hands the recorded changes to the operating system. Never throws. */
  flush(): void {
    if (this.#encoder.isEmpty) return;
    const bytes = this.#encoder.take();
    if (this.#file === undefined || !this.#isRecording) return;
    this.#bytes += bytes.length;
    try {
      if (this.share > 1) throw new Error(`The journal has reached ${this.#setup.bytesMax} bytes`);
      for (let at = 0; at < bytes.length; ) at += writeSync(this.#file.fd, bytes, at);
    } catch (error) {
      this.giveUp(error);
    }
  }

  /** Starts to write the flushed changes to the disk, unless that is in progress. */
  sync(): void {
    const file = this.#file;
    if (file === undefined || this.#syncing !== undefined || this.#syncedBytes === this.#bytes) return;
    this.#syncedBytes = this.#bytes;
    this.#syncing = syncFile(file)
      .catch((error) => (file === this.#file ? this.giveUp(error) : undefined))
      .finally(() => {
        this.#syncing = undefined;
      });
  }

  /** See invariant 2. */
  giveUp(cause: unknown): void {
    if (this.#file === undefined || !this.#isRecording) return;
    this.#setRecording(false);
    this.#syncedBytes = -1;
    this.#markedBytes = undefined;
    let isRecorded = true;
    try {
      ftruncateSync(this.#file.fd);
    } catch {
      isRecorded = false;
    }
    this.#setup.onGivenUp(cause, isRecorded);
  }

  async close(): Promise<void> {
    this.flush();
    const file = this.#file;
    this.#file = undefined;
    this.#setRecording(false);
    await this.#closeFile(file);
  }

  /** Sets the point to which {@link rewind} returns. */
  mark(): void {
    this.flush();
    if (this.#isRecording) this.#markedBytes = this.#bytes;
  }

  /** Cuts the closed journal back to its mark, if any. Its snapshot must be on record as outlived. */
  async rewind(): Promise<void> {
    const { folder } = this.#setup;
    const file = (await folder.journalsOf(folder.latest)).at(-1);
    if (file === undefined || this.#markedBytes === undefined) return;
    await truncate(file, (await stat(file)).size - (this.#bytes - this.#markedBytes));
  }

  #setRecording(isRecording: boolean): void {
    this.#isRecording = isRecording;
    this.#setup.store.setJournal(isRecording ? this.#encoder : undefined);
  }

  async #closeFile(file: FileHandle | undefined): Promise<void> {
    if (file === undefined) return;
    // A failure matters only at a loss of power, and the next write to this disk reports it.
    await syncFile(file).catch(() => {});
    await file.close().catch(() => {});
  }

  async #limitEarlierFiles(): Promise<void> {
    const { folder, bytesMax, onGivenUp } = this.#setup;
    const [first, ...rest] = (await folder.journalsOf(folder.latest)).slice(0, -1);
    if (first === undefined) return;
    const sizes = await Promise.all([first, ...rest].map(async (file) => (await stat(file)).size));
    if (sizes.length < FILES_MAX && sizes.reduce((sum, size) => sum + size) <= bytesMax) return;
    await truncate(first);
    for (const file of rest) await rm(file);
    onGivenUp(new Error("Too much has changed without a new snapshot"), true);
  }
}

/** The file gets its name only with its head, because an empty journal has a meaning. */
async function createJournal(file: string, isBackup: boolean): Promise<FileHandle> {
  const part = `${file}.part`;
  const handle = await open(part, "w", 0o600);
  try {
    await giveToFolderOwner(part);
    const backup = isBackup ? { backupOf: await fileIdentityOf(handle) } : {};
    await handle.writeFile(journalStart({ boot: await currentBoot(), ...backup }));
    await syncFile(handle);
    await rename(part, file);
  } catch (error) {
    await handle.close();
    await rm(part, { force: true });
    throw error;
  }
  await syncFolder(dirname(file));
  return handle;
}

/** Node.js' permission model can forbid a sync. The system then writes the file in its own time. */
async function syncFile(file: FileHandle): Promise<void> {
  if (process.permission === undefined) await file.datasync();
}
