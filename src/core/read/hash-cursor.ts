// Cursors of key scans in hash order (`store/slot-walk.ts`). Such a cursor takes the place of the key in the
// field `after`. It looks like the key of a transaction's record, which no scan lists, so the two kinds of
// cursor cannot be confused. Cursors compare as text.

import { RECORD_PREFIX } from "../store/entry.ts";

const PREFIX = `${RECORD_PREFIX}hash:`;

/** The cursor before the keys with this unsigned hash; from 0 to 2^32. */
export function hashCursor(hash: number): string {
  return PREFIX + String(hash).padStart(10, "0");
}

export function isHashCursor(after: string): boolean {
  return after.startsWith(PREFIX);
}

/** The inverse of {@link hashCursor}; 0 for "" or a malformed cursor. */
export function hashOfCursor(after: string): number {
  return Math.max(0, Number.parseInt(after.slice(PREFIX.length), 10) || 0);
}

/** The cursor to use in key order, which skips none of the keys that remain. */
export function inKeyOrder(after: string): string {
  return isHashCursor(after) ? "" : after;
}
