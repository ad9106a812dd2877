// Keeps a data folder usable for its owner after root has run a node in it, as a job under `sudo` does.

import { readFileSync } from "node:fs";
import { lchown, stat } from "node:fs/promises";
import { dirname } from "node:path";

/** If this process is root, gives what it has just created to the owner of the folder that contains it. */
export async function giveToFolderOwner(path: string): Promise<void> {
  if (process.getuid?.() !== 0) return;
  try {
    const { uid, gid } = await stat(dirname(path));
    // In a container without the right to read others' files, root would lock itself out.
    if (uid !== 0 && mayReadAllFiles()) await lchown(path, uid, gid);
  } catch {
    // Network file systems and containers can forbid it. The file then stays root's.
  }
}

/** Whether Linux grants this process CAP_DAC_OVERRIDE and CAP_FOWNER. Elsewhere root always may. */
function mayReadAllFiles(): boolean {
  if (process.platform !== "linux") return true;
  const lowest = /^CapEff:\s+\w+(\w)$/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1] ?? "0";
  return (Number.parseInt(lowest, 16) & 0b1010) === 0b1010;
}
