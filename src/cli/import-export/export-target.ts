// The destination of an export: stdout, a pipe or device, or a new file. A file is written under a temporary
// name and published atomically, so the final name never holds a partial export.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, linkSync, lstatSync, rmSync, statSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { dirname, join } from "node:path";
import { openDurable } from "../../io/os/durable-file.ts";
import { renameFile } from "../../local/rename-file.ts";
import { UsageError } from "../errors.ts";
import { withCleanUp } from "../process/signals.ts";

/** Resolves when the destination has accepted the text. Calls must not overlap. */
export type Write = (text: string) => Promise<void>;

/**
 * Calls `produce` with a writer for the file, or for stdout if `file` is `-`. After a failure or a signal, no
 * partial file remains.
 *
 * @throws {UsageError} if the file exists or cannot be written
 */
export async function writeExport(file: string, produce: (write: Write) => Promise<void>): Promise<void> {
  if (file === "-") return produce(writeStdout);
  const onError = (error: unknown): never => {
    throw unwritable(file, error);
  };
  const writeTo = async (handle: FileHandle, isOnDisk: boolean): Promise<void> => {
    try {
      await produce((text) => handle.writeFile(text).catch(onError));
      if (isOnDisk) await handle.sync().catch(onError);
    } finally {
      await handle.close().catch(onError);
    }
  };
  if (isStream(file)) return writeTo(await open(file, "a").catch(onError), false);
  const part = join(dirname(file), `.ringhold-export-${randomBytes(6).toString("hex")}.part`);
  const removePart = (): void => rmSync(part, { force: true });
  await withCleanUp(async () => {
    await writeTo(await openDurable(part, "wx", 0o600).catch(onError), true);
    publish(part, file);
  }, removePart);
  removePart();
}

async function writeStdout(text: string): Promise<void> {
  if (!process.stdout.write(text)) await once(process.stdout, "drain");
}

/** Returns whether the path is a pipe or a device. @throws {UsageError} if any other file exists there */
function isStream(file: string): boolean {
  try {
    if (lstatSync(file, { throwIfNoEntry: false }) === undefined) return false;
    const found = statSync(file, { throwIfNoEntry: false });
    if (found?.isFIFO() || found?.isCharacterDevice()) return true;
  } catch (error) {
    throw unwritable(file, error);
  }
  throw unwritable(file, { code: "EEXIST" });
}

/**
 * Gives the finished file its final name. It tries a hard link first, because that cannot overwrite an
 * existing file. If linking fails and the name is free, it renames the file.
 */
function publish(part: string, file: string): void {
  try {
    linkSync(part, file);
  } catch {
    if (existsSync(file)) throw unwritable(file, { code: "EEXIST" });
    try {
      renameFile({ source: part, target: file });
    } catch (error) {
      throw unwritable(file, error);
    }
  }
}

function unwritable(file: string, error: unknown): UsageError {
  const { code } = error as NodeJS.ErrnoException;
  const why = code === "EEXIST" ? "already exists: choose another file name" : `cannot be written (${code})`;
  return new UsageError(`${file} ${why}`);
}
