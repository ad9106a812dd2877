// Rendezvous folders: temp folders in which the processes of one user on one machine find each other. They
// are all inside the temp folder `ringhold-<uid>`, whose mode 700 is their only access control.

import { createHash } from "node:crypto";
import { lstatSync, mkdirSync, readlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The longest usable temp folder path. Unix socket paths inside it must fit macOS's limit of 103 bytes. */
const TEMP_PATH_BYTES_MAX = 50;

/**
 * Returns the path of a rendezvous folder, and creates the folder if it is missing. Processes that pass the
 * same `topic`, which can be any text, get the same folder.
 *
 * @throws {Error} when the folder cannot be created, or another user could open it
 */
export function rendezvousFolder(topic: string): string {
  const uid = process.getuid?.();
  if (uid === undefined) throw new Error("this system has no Unix sockets");
  const temp = Buffer.byteLength(tmpdir()) <= TEMP_PATH_BYTES_MAX ? tmpdir() : "/tmp";
  const own = join(temp, `ringhold-${uid}`);
  mkdirSync(own, { recursive: true, mode: 0o700 });
  const stats = lstatSync(own);
  if (!stats.isDirectory() || stats.uid !== uid || (stats.mode & 0o077) !== 0)
    throw new Error(`${own} must be a folder of this user with mode 700`);
  const digest = createHash("sha256").update(`${networkNamespace()} ${topic}`).digest("base64url");
  const folder = join(own, digest.slice(0, 12));
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  return folder;
}

/** Identifies the network namespace: containers may share a temp folder but not the loopback interface. */
function networkNamespace(): string {
  try {
    return readlinkSync("/proc/self/ns/net");
  } catch {
    return "";
  }
}
