// When `next build` rendered its pages. Next.js records that only in the times of files, which a copy
// changes. So the handlers that the build creates write the time into a file of its output.

import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The folders that a standalone output includes whole. An application may have only one of them. */
const FOLDERS = ["app", "pages"];
const FILE = "ringhold-built.txt";
/** Files that each build writes once before it renders, the earliest first. */
const START_FILES = ["../diagnostics/framework.json", "../BUILD_ID"];

/** Records the present time, unless another worker of the build has. */
export function writeBuildTime(serverDistDir: string, nowMs: number): void {
  const startedAt = START_FILES.map((name) => modifiedAt(join(serverDistDir, name))).find(Boolean) ?? 0;
  for (const folder of FOLDERS) {
    const file = join(serverDistDir, folder, FILE);
    // With `cleanDistDir: false`, the previous build's file is still there.
    const isLeftOver = (modifiedAt(file) ?? startedAt) < startedAt;
    try {
      writeFileSync(file, String(nowMs), { flag: isLeftOver ? "w" : "wx" });
    } catch {
      // The file exists, or the folder does not.
    }
  }
}

/** Returns the Unix time in milliseconds, or `undefined` if the build ran without the page handler. */
export function readBuildTime(serverDistDir: string): number | undefined {
  const times = FOLDERS.map((folder) => timeIn(join(serverDistDir, folder, FILE))).filter((time) => time > 0);
  return times.length === 0 ? undefined : Math.min(...times);
}

function modifiedAt(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs;
}

function timeIn(file: string): number {
  try {
    return Number(readFileSync(file, "utf8"));
  } catch {
    return 0;
  }
}
