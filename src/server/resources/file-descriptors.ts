// Caps connections by the file descriptor limit. A node without free descriptors can neither dial its peers
// nor read its certificates, so some are reserved.

import { readSystemFile } from "./memory-limits.ts";

/** File descriptors reserved for Node itself (about 20), files, and outgoing links. */
const RESERVED = 48;
const LIMITS_FILE = "/proc/self/limits";

/** Caps `connectionsMax` by the open file limit (Linux only). Tests pass the text of /proc/self/limits. */
export function affordableConnections(connectionsMax: number, limits = readSystemFile(LIMITS_FILE)): number {
  const limit = Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
  return Math.min(connectionsMax, Math.max(1, limit - RESERVED));
}
