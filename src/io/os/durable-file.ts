// Makes written files durable. Node.js' permission model can forbid fsync, so under it a file is opened for
// synchronous writes, which need none.

import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";

const { O_WRONLY, O_CREAT, O_EXCL, O_TRUNC, O_DSYNC = 0 } = constants;

/** Opens a file for writing. What was written is on the disk when the handle's `sync` resolves. */
export async function openDurable(path: string, flags: "w" | "wx", mode?: number): Promise<FileHandle> {
  if (process.permission === undefined) return open(path, flags, mode);
  const handle = await open(path, O_WRONLY | O_CREAT | O_DSYNC | (flags === "wx" ? O_EXCL : O_TRUNC), mode);
  return Object.assign(handle, { sync: async () => {}, datasync: async () => {} });
}
