// Watches files by polling once a second. File system notifications miss files that are replaced through
// symlinks, as mounted secrets are, and do not work at all on some file systems.
//
// A change is reported only after two polls in a row agree. This avoids loading a half-written file, or a
// certificate whose key comes a moment later. If the callback cannot read the files, it is called again at
// the next poll.

import { type Stats, statSync } from "node:fs";
import { stat } from "node:fs/promises";
import { unlessMissing } from "../../io/os/system-files.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";

/** Poll interval. A change is reported after one to two intervals. */
export const POLL_INTERVAL_MS = 1_000;

/** Polls a set of files, and calls back when they have changed and are stable. */
export class FileWatch {
  readonly #files: readonly string[];
  readonly #onChange: () => boolean;
  readonly #intervalMs: number;
  #timer: NodeJS.Timeout | undefined;
  #reported: string;
  #seen: string | undefined;

  /**
   * Records the files' current state. Read the files after this call, so that no change is missed.
   *
   * @param onChange Called after each change, once {@link FileWatch.start} has run. Returns whether the files
   * could be read.
   */
  constructor(files: readonly string[], onChange: () => boolean, intervalMs = POLL_INTERVAL_MS) {
    this.#files = files;
    this.#onChange = onChange;
    this.#intervalMs = intervalMs;
    this.#reported = files.map(describeNow).join(", ");
  }

  /** Starts polling. Does not keep the process alive. */
  start(): void {
    if (this.#files.length > 0) void this.#poll();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#seen = STOPPED;
  }

  async #poll(): Promise<void> {
    const now = await describeFiles(this.#files);
    if (this.#seen === STOPPED) return;
    if (now !== this.#reported && now === this.#seen && this.#onChange()) this.#reported = now;
    if (this.#seen === STOPPED) return;
    this.#seen = now;
    this.#timer = setTimeout(() => void this.#poll(), this.#intervalMs).unref();
  }
}

const STOPPED = "stopped";

/** A signature of the files' metadata, which changes when any of the files changes. */
async function describeFiles(files: readonly string[]): Promise<string> {
  const parts = files.map((file) => stat(file).then(describe, () => NO_FILE));
  return (await Promise.all(parts)).join(", ");
}

function describeNow(file: string): string {
  return unlessMissing(() => describe(statSync(file))) ?? NO_FILE;
}

const NO_FILE = "none";

function describe({ ino, size, mtimeMs, ctimeMs }: Stats): string {
  return `${ino} ${size} ${mtimeMs} ${ctimeMs}`;
}
