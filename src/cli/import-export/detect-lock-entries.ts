// Detects entries that hold the state of a distributed lock. Exports and imports skip them: the holder renews
// its lock only in the old cluster, so a copy would block the lock in the new cluster.

import { isLockState } from "../../client/features/locks/lock-state.ts";
import type { LineEntry } from "./jsonl-format.ts";

/**
 * Returns whether the entry holds the state of a lock or a leader election. A lock's key contains `lock:`,
 * possibly after a namespace prefix. An application's own keys can contain `lock:` too, so the value must
 * also look like a lock's state.
 */
export function isLockEntry({ key, value }: LineEntry): boolean {
  return key.includes("lock:") && isLockState(value);
}
