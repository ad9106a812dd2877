// Admission of transactions and new locks to the budget of `store/unevictable-budget.ts`. A coordinator
// judges by its own store. It checks a whole commit before the first key is prepared, and each key's
// coordinator checks that key again: it may have less room, or other commits may have taken the room since.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { formatBytes } from "../../base/text/units.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import { PROTOCOL_3 } from "../messages/protocol.ts";
import type { WriteRequest } from "../messages/requests.ts";
import { isLock } from "../shared/entry-metadata.ts";
import { isPrepared } from "../store/entry.ts";
import type { Store } from "../store/store.ts";
import { admittedRoom, INDEX_BYTES, memoryNeeded } from "../store/unevictable-budget.ts";
import { HEAD } from "../store/value-head.ts";
import { INTENT_HEADER_BYTES } from "../store/write-intents.ts";
import { RECORD_BYTES } from "./pinned-write-size.ts";

/** The most that a record's header and padding grow when its entry becomes a write intent. */
const HEADER_GROWTH_BYTES = 24;

/** Values that one commit leaves in place need no room, up to this share of the memory. */
const IN_PLACE_SHARE_MAX = 0.8;

type Write = Pick<WriteRequest, "key" | "change" | "attempt">;

interface AdmissionParts {
  readonly store: Store;
  readonly view: ClusterView;
}

/** Says why this node has no room for the write; `undefined` if it has, or the write needs none. */
export function budgetRefusal(request: Write, parts: AdmissionParts): string | undefined {
  const growth = growthOf(request, parts);
  if (growth === 0) return undefined;
  const kind = request.change.type === "set" ? "lock" : "transaction";
  const usage = parts.store.unevictableUsage();
  const room = admittedRoom(kind, usage);
  if (growth <= room) return undefined;
  const node = `node ${parts.view.self}`;
  const held = `${formatBytes(usage.bytes)} of pinned entries, locks and recent transactions`;
  if (request.change.type !== "commit")
    return `The ${kind} has no room on ${node}, beside ${held}: delete some, or give the nodes more memory`;
  const neededMiB = Math.ceil(memoryNeeded(kind, growth, usage) / 2 ** 20);
  return `The transaction needs ${formatBytes(growth)} on ${node}, which has room for ${formatBytes(room)} beside ${held}: use fewer keys, or set memory to at least ${neededMiB}mb`;
}

function growthOf({ key, change, attempt }: Write, parts: AdmissionParts): number {
  const { store, view } = parts;
  if (change.type === "put") {
    if (!isPrepared(change)) return 0;
    return (change.value?.length ?? 0) + (staysInPlace(key, parts) ? 0 : heldGrowth(store, key));
  }
  // A retried commit writes no keys, and an earlier attempt may have taken the lock.
  if (attempt > 1) return 0;
  if (change.type === "set") {
    const isNewLock = isLock(change) && store.head(slotOfKey(key), key)?.size === undefined;
    return isNewLock ? newRecordBytes(key) + change.value.length : 0;
  }
  if (change.type !== "commit") return 0;
  let growth = newRecordBytes(key);
  let inPlaceBytes = 0;
  for (const item of change.items) {
    if (view.ring?.isReplica(slotOfKey(item.key), view.self) !== true) continue;
    growth += INTENT_HEADER_BYTES + key.length + (item.value?.length ?? 0);
    if (staysInPlace(item.key, parts)) inPlaceBytes += heldGrowth(store, item.key);
    else growth += heldGrowth(store, item.key);
  }
  // Those values cannot be evicted either, and the store must still find room for other writes.
  return growth + (inPlaceBytes > IN_PLACE_SHARE_MAX * store.unevictableUsage().bytesMax ? inPlaceBytes : 0);
}

/** Whether a write intent would leave the key's old value in place (`store/write-intents.ts`). */
function staysInPlace(key: string, { store, view }: AdmissionParts): boolean {
  return store.isChunked(slotOfKey(key), key) && view.allSpeak(PROTOCOL_3);
}

/** What a write intent adds for the key and its old value, which count already if they are unevictable. */
function heldGrowth(store: Store, key: string): number {
  const slot = slotOfKey(key);
  const held = store.peek(slot, key, HEAD);
  if (held !== undefined && store.isUnevictable(held)) return HEADER_GROWTH_BYTES;
  return newRecordBytes(key) + (store.head(slot, key)?.size ?? 0);
}

function newRecordBytes(key: string): number {
  return RECORD_BYTES + INDEX_BYTES + key.length;
}
