// Detects entries that hold the state of a distributed lock. Exports and imports skip them: the holder renews
// its lock only in the old cluster, so a copy would block the lock in the new cluster.

import { isLockState } from "../../client/locks/lock-state.ts";
import type { LineEntry } from "./jsonl-format.ts";

/**
 * Returns whether the entry holds the state of a lock or a leader election. The value is checked too, because
 * a key prefix may precede `lock:`, and applications may store their own values under such keys.
 */
export function isLockEntry({ key, value }: LineEntry): boolean {
  return key.includes("lock:") && isLockState(value);
}
