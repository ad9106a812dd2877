// The size of a read's reply, before the read starts. A server must reserve room for it then: by the time
// that replies show their size, hundreds of reads may have started (`output-buffer-limit.ts`).

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Store } from "../store/store.ts";

/** Smaller replies need no reservation, because the limits on the number of reads bound them. */
export const RESERVED_REPLY_BYTES_MIN = 16 * 1024;

/**
 * The bytes to reserve for a read, going by this node's copy of the key: 0 for a small reply, and without a
 * copy.
 *
 * @param select The part of a collection that the read asks for.
 */
export function replyBytesOf(store: Store | undefined, key: string, select?: Uint8Array): number {
  if (store === undefined || store.hadLargeValues === false) return 0;
  const slot = slotOfKey(key);
  const size = store.head(slot, key)?.size ?? 0;
  if (size < RESERVED_REPLY_BYTES_MIN) return 0;
  const bytes = select === undefined ? size : (store.peek(slot, key, select)?.value?.length ?? 0);
  return bytes < RESERVED_REPLY_BYTES_MIN ? 0 : bytes;
}
