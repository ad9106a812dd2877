// Writes secret and users files, which only their owner may read. A file is replaced atomically, so a node
// that reads it sees either the old or the new contents.

import { randomBytes } from "node:crypto";
import { chmodSync, chownSync, existsSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { renameFile } from "../local/rename-file.ts";
import { UsageError } from "./errors.ts";

/**
 * Replaces the file atomically, keeping its mode and owner. A new file is readable by its owner only.
 * @throws {UsageError}
 */
export function replaceFile(file: string, text: string): void {
  const temporary = join(dirname(file), `.ringhold-${randomBytes(6).toString("hex")}`);
  try {
    writeFileSync(temporary, text, { mode: 0o600, flag: "wx" });
    if (existsSync(file)) copyPermissions(file, temporary);
    renameFile({ source: temporary, target: file });
  } catch (error) {
    if (existsSync(temporary)) rmSync(temporary);
    throw new UsageError(
      `${file} cannot be written (${(error as NodeJS.ErrnoException).code ?? "unknown reason"})`,
    );
  }
}

/**
 * Gives the file `other` the owner and mode of `file`, so that a node running as another user can still read
 * it. The mode is set with `chmod`, because the umask would restrict a mode given at creation.
 */
function copyPermissions(file: string, other: string): void {
  const { mode, uid, gid } = statSync(file);
  const own = statSync(other);
  if (own.uid !== uid || own.gid !== gid) chownSync(other, uid, gid);
  chmodSync(other, mode & 0o777);
}
