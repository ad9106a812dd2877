// When `next build` rendered its pages. Next.js records that only in the times of files, which a copy
// changes. So the handlers that the build creates write the time into a file of its output.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The folders that a standalone output includes whole. An application may have only one of them. */
const FOLDERS = ["app", "pages"];
const FILE = "ringhold-built.txt";

/** Records the present time, unless another worker of the build has. */
export function writeBuildTime(serverDistDir: string, nowMs: number): void {
  for (const folder of FOLDERS) {
    try {
      writeFileSync(join(serverDistDir, folder, FILE), String(nowMs), { flag: "wx" });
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

function timeIn(file: string): number {
  try {
    return Number(readFileSync(file, "utf8"));
  } catch {
    return 0;
  }
}
