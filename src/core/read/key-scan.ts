// Key scans over whole hash slots, which one replica answers from its own copy. A scan covers only one of the
// Redis numbered databases. The scan's key prefix determines which (`base/redis-key-encoding.ts`).

import type { Slot } from "../../base/ids.ts";
import { databaseOf } from "../../base/redis-key-encoding.ts";
import type { ScanReply } from "../messages/replies.ts";
import type { ScanRequest } from "../messages/requests.ts";
import { isExpired, isRecordKey } from "../store/entry.ts";
import type { Store } from "../store/store.ts";

/** Maximum bytes of keys in one scan reply. */
const SCAN_BYTES_MAX = 256 * 1024;
/**
 * The most entries that one scan reply examines (about 5 ms of work), though it always finishes one slot. The
 * client continues from the returned cursor.
 */
export const SCAN_HEADS_MAX = 20_000;

/**
 * Lists the keys of the requested hash slots, in slot order, up to the request's limit. `mayAnswer` says
 * whether this node's copy of a slot is up to date. Returns `undefined` if the first slot's copy is not.
 */
export function scanSlots(
  request: Pick<ScanRequest, "slots" | "after" | "prefix" | "limit">,
  { store, wallMs }: { readonly store: Store; readonly wallMs: number },
  mayAnswer: (slot: Slot) => boolean,
): Omit<ScanReply, "kind" | "id"> | undefined {
  const keys: string[] = [];
  let bytes = 0;
  let slotsDone = 0;
  let after = "";
  let heads = 0;
  const database = databaseOf(request.prefix);
  const isWanted = (key: string): boolean => key.startsWith(request.prefix) && databaseOf(key) === database;
  while (slotsDone < request.slots.length) {
    const slot = request.slots[slotsDone]!;
    if (!mayAnswer(slot) || heads >= SCAN_HEADS_MAX) break;
    if (store.countIn(database, slot) === 0) {
      slotsDone++;
      continue;
    }
    const cursor = slotsDone === 0 ? request.after : "";
    const found: string[] = [];
    for (const head of store.heads(slot)) {
      heads++;
      const isLiveNow = head.size !== undefined && !isExpired(head, wallMs) && !isRecordKey(head.key);
      if (isLiveNow && head.key > cursor && isWanted(head.key)) found.push(head.key);
    }
    found.sort();
    let taken = 0;
    while (taken < found.length && keys.length < request.limit && bytes < SCAN_BYTES_MAX) {
      bytes += found[taken]!.length;
      keys.push(found[taken++]!);
    }
    if (taken < found.length) {
      // If the limit was reached before this slot's first key, the cursor stays where it was.
      after = taken === 0 ? cursor : keys.at(-1)!;
      break;
    }
    slotsDone++;
  }
  if (slotsDone === 0 && after === "" && request.slots.length > 0) return undefined;
  return { keys, slotsDone, after };
}
