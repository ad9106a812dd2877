// Recognises the state of a lock among entries. Exports and imports leave it out: its holder renews it in the
// old cluster only, so a copy would block the lock in the new one.

import { isLockState } from "../../client/locks/lock-state.ts";
import type { LineEntry } from "./entry-lines.ts";

/**
 * Whether the entry is the state of a lock or an election. A view's prefix may precede `lock:`, and
 * applications keep values of their own under such keys, so the value decides.
 */
export function isLockEntry({ key, value }: LineEntry): boolean {
  return key.includes("lock:") && isLockState(value);
}
