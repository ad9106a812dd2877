// Key scans and counts over whole slots, which one replica answers from its own copy.

import type { Slot } from "../../base/ids.ts";
import type { ScanReply } from "../messages/replies.ts";
import type { CountRequest, ScanRequest } from "../messages/requests.ts";
import { isExpired, isRecordKey } from "../store/entry.ts";
import type { Store } from "../store/store.ts";

/** Bytes of keys in one answer to a scan. */
const SCAN_BYTES_MAX = 256 * 1024;
/**
 * Entries examined for one scan reply, not counting the first slot: about 5 ms. The client resumes from the
 * returned cursor.
 */
const SCAN_HEADS_MAX = 20_000;

/**
 * The keys of the slots asked for, in their order, up to the request's limit. `undefined` when this node may
 * not answer for the first.
 *
 * @param mayAnswer Whether this node's copy of the slot is good enough.
 */
export function scanSlots(
  request: ScanRequest,
  { store, wallMs }: { readonly store: Store; readonly wallMs: number },
  mayAnswer: (slot: Slot) => boolean,
): Omit<ScanReply, "kind" | "id"> | undefined {
  const keys: string[] = [];
  let bytes = 0;
  let slotsDone = 0;
  let after = "";
  let heads = 0;
  for (const [index, slot] of request.slots.entries()) {
    if (!mayAnswer(slot) || heads >= SCAN_HEADS_MAX) break;
    const cursor = index === 0 ? request.after : "";
    const found: string[] = [];
    for (const head of store.heads(slot)) {
      heads++;
      const isLiveNow = head.size !== undefined && !isExpired(head, wallMs) && !isRecordKey(head.key);
      if (isLiveNow && head.key > cursor && head.key.startsWith(request.prefix)) found.push(head.key);
    }
    found.sort();
    let taken = 0;
    while (taken < found.length && keys.length < request.limit && bytes < SCAN_BYTES_MAX) {
      bytes += found[taken]!.length;
      keys.push(found[taken++]!);
    }
    if (taken < found.length) {
      // The limit may have been reached before this slot: then nothing of it has been taken.
      after = taken === 0 ? cursor : keys.at(-1)!;
      break;
    }
    slotsDone++;
  }
  if (slotsDone === 0 && after === "" && request.slots.length > 0) return undefined;
  return { keys, slotsDone, after };
}

/** Counts the local live entries of the slots, whether or not this node is in sync for them. */
export function countSlots({ slots }: CountRequest, store: Store): number {
  return slots.reduce((count, slot) => count + store.count(slot), 0);
}
