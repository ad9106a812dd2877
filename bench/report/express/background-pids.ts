// Finds the background processes of `createCache` by their title. Needs Linux.

import { readdirSync } from "node:fs";
import { readSystemFile } from "../../../src/io/os/system-files.ts";

/** Returns the processes that run a node of the cache with this RINGHOLD_CLUSTER. */
export function backgroundPids(cluster: string): number[] {
  // The title of a cluster member goes on with " at ADDRESS".
  const isOwn = (pid: string): boolean =>
    readSystemFile(`/proc/${pid}/cmdline`)
      .split(/\0| at /)[0]
      ?.trim() === `ringhold cache of ${cluster}`;
  return readdirSync("/proc").filter(isOwn).map(Number);
}
