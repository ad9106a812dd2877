// Caps connections by the file descriptor limit. A node without free descriptors can neither dial its peers
// nor read its certificates, so some are reserved.

import { readSystemFile } from "../../io/os/system-files.ts";

/** File descriptors reserved for Node itself (about 20), files, and outgoing links. */
const RESERVED = 48;
const LIMITS_FILE = "/proc/self/limits";
/** Connections beyond `connectionsMax` for peers, probes and operators; at most a quarter of a low limit. */
const RESERVED_CONNECTIONS_MAX = 128;

export interface ConnectionBudget {
  /** The `connectionsMax` option, capped by the file descriptor limit. */
  readonly connectionsMax: number;
  readonly reservedMax: number;
}

/** Caps `connectionsMax` by the open file limit (Linux only). Tests pass the text of /proc/self/limits. */
export function affordableConnections(
  connectionsMax: number,
  limits = readSystemFile(LIMITS_FILE),
): ConnectionBudget {
  const limit = Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
  const free = Math.max(1, limit - RESERVED);
  const reservedMax = Math.min(RESERVED_CONNECTIONS_MAX, Math.floor(free / 4));
  return { connectionsMax: Math.min(connectionsMax, free - reservedMax), reservedMax };
}
