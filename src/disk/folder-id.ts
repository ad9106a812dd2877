// Tells a data folder from its copies, which have the same contents.

import { createHash } from "node:crypto";
import { readFile, realpath, stat } from "node:fs/promises";
import { hostname } from "node:os";

/**
 * Returns a digest of the folder's path, its inode and the running system. On Linux, a reboot changes it too:
 * a clone of the disk or of the machine would otherwise have the same.
 */
export async function folderIdOf(path: string): Promise<string> {
  const system = await readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(() => hostname());
  const { dev, ino } = await stat(path, { bigint: true });
  return createHash("sha256")
    .update(`${system} ${dev} ${ino} ${await realpath(path)}`)
    .digest("hex")
    .slice(0, 16);
}
