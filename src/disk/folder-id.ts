// Tells a data folder from its copies, which have the same contents.

import { createHash } from "node:crypto";
import { realpath, stat } from "node:fs/promises";
import { hostname } from "node:os";
import { currentBoot } from "./system-boot.ts";

/**
 * Returns a digest of the folder's path, its inode and the running system. On Linux, a reboot changes it too:
 * a clone of the disk or of the machine would otherwise have the same.
 */
export async function folderIdOf(path: string): Promise<string> {
  const boot = await currentBoot();
  const system = typeof boot === "string" ? boot : hostname();
  const { dev, ino } = await stat(path, { bigint: true });
  return createHash("sha256")
    .update(`${system} ${dev} ${ino} ${await realpath(path)}`)
    .digest("hex")
    .slice(0, 16);
}
