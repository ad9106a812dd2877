// Computes how many bytes a list of calls adds to the entries of `quota/`, by a trial on the local
// copy. The sum of its calls' bounds would refuse a thousand increments of one field, which add nothing.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { headerOf } from "../collections/collection-format.ts";
import type { WriteRequest } from "../messages/requests.ts";
import { type CallList, type Content, hasChange } from "../messages/values.ts";
import { isPinning, RECORD_BYTES } from "../quota/pinned-write-size.ts";
import { changeBytes } from "../replica/compute-write-effect.ts";
import { isPinned, metadataBytesOf } from "../shared/entry-metadata.ts";
import { isPrepared } from "../store/entry.ts";
import type { Store } from "../store/store.ts";
import { HEAD } from "../store/value-head.ts";
import { readPrepared } from "../store/write-intents.ts";
import { applyBatch } from "../write/apply-write-batch.ts";
import type { DecisionInputs } from "../write/working-entry.ts";

/** 0 or less if the list leaves an entry that may be evicted, or that has not grown. */
export function listGrowth(
  request: WriteRequest & { readonly change: CallList },
  store: Store,
  inputs: Pick<DecisionInputs, "wallMs" | "limits">,
): number {
  const { key, change } = request;
  const slot = slotOfKey(key);
  const isVolatile = store.eviction === "volatile";
  const head = store.peek(slot, key, HEAD);
  const isLocked = head !== undefined && isPrepared(head);
  const wasPinned = head !== undefined && isPinned(isLocked ? readPrepared(head.value!).before : head);
  if (!isVolatile && !wasPinned && !hasChange(change, isPinning)) return 0;
  // What the list will find depends on a transaction.
  if (isLocked) return RECORD_BYTES + key.length + changeBytes(change);
  const stored = store.openCollection(slot, key);
  const held = stored === undefined ? store.peek(slot, key) : head;
  const calls = change.calls.flatMap((call) => (call.change ? { ...call, read: undefined } : []));
  const trial = { ...inputs, stored, alwaysWritesTombstone: false, isInvalidated: () => false };
  const { content } = applyBatch([{ ...request, change: { ...change, calls } }], held, trial);
  const chargeOf = (entry: Content | undefined): number => {
    if (entry?.value === undefined || !(isPinned(entry) || (isVolatile && entry.expiresAt === 0))) return 0;
    // The value may be only the outline of a collection.
    const header = headerOf(entry);
    const size = header === undefined ? entry.value.length : metadataBytesOf(entry) + header.byteLength;
    return RECORD_BYTES + key.length + size;
  };
  return content === undefined ? 0 : chargeOf(content) - chargeOf(held);
}
