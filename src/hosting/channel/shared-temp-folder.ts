// Rendezvous folders: temp folders in which the processes of one user on one machine find each other. They
// are all inside the temp folder `ringhold-<uid>`, whose mode 700 is their only access control. On Windows
// the temp folder itself belongs to one user.

import { createHash } from "node:crypto";
import { lstatSync, mkdirSync, readlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { unlessMissing } from "../../io/os/system-files.ts";
import { absolutePath } from "./canonical-path.ts";

/** The longest usable temp folder path. Unix socket paths inside it must fit macOS's limit of 103 bytes. */
const TEMP_PATH_BYTES_MAX = 50;

/** The facts about the system that tests replace. */
export type Platform = Pick<NodeJS.Process, "platform" | "versions" | "getuid">;

/**
 * Returns the path of a rendezvous folder, and creates the folder if it is missing. Processes that pass the
 * same `topic`, which can be any text, get the same folder.
 *
 * @throws {Error} when the folder cannot be created, or another user could open it
 */
export function rendezvousFolder(topic: string, system: Platform = process, base = tmpdir()): string {
  const uid = system.getuid?.();
  const given = absolutePath(base);
  const temp =
    system.platform === "win32" || Buffer.byteLength(given) <= TEMP_PATH_BYTES_MAX ? given : "/tmp";
  const own = join(temp, `ringhold-${uid ?? "user"}`);
  mkdirSync(own, { recursive: true, mode: 0o700 });
  const stats = lstatSync(own);
  if (!stats.isDirectory() || (uid !== undefined && (stats.uid !== uid || (stats.mode & 0o077) !== 0)))
    throw new Error(`${own} must be a folder of this user with mode 700`);
  // Containers may share a temp folder but not the loopback interface.
  const digest = createHash("sha256")
    .update(`${namespaceOf("net")} ${topic}`)
    .digest("base64url");
  const folder = join(own, digest.slice(0, 12));
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  return folder;
}

/** Identifies one of this process's Linux namespaces; "" if that is not possible. */
export function namespaceOf(kind: "net" | "mnt" | "pid"): string {
  return unlessMissing(() => readlinkSync(`/proc/self/ns/${kind}`)) ?? "";
}
