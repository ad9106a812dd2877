// Computes how many bytes an edit adds to a pinned (never evicted) collection, for `pinned-quota.ts`.

import type { CollectionEdit, Entry } from "../messages/values.ts";
import { isPinned } from "../shared/entry-metadata.ts";
import { isPrepared } from "../store/entry.ts";
import { readPrepared } from "../store/write-intents.ts";
import { isPinning } from "./pinned-write-size.ts";

/** Overhead allowed per edit: the store's record header, padding, and the result of an increment. */
const OVERHEAD_BYTES = 128;

/**
 * An upper bound on the pinned bytes that the edit adds; 0 if it removes items from the collection.
 *
 * @param peek Returns this node's current entry for the key, with at least its metadata.
 */
export function pinnedEditGrowth(key: string, edit: CollectionEdit, peek: () => Entry | undefined): number {
  const bytes = editGrowth(key, edit);
  if (bytes === 0) return 0;
  const held = peek();
  const wasPinned = held !== undefined && isPinned(isPrepared(held) ? readPrepared(held.value).before : held);
  return wasPinned || isPinning(edit) ? bytes : 0;
}

/** An upper bound on the bytes that the edit adds to its entry. */
export function editGrowth(key: string, { operation, members, metadata }: CollectionEdit): number {
  if (operation === "remove" || operation === "removeRange" || operation === "keepRange") return 0;
  return OVERHEAD_BYTES + key.length + members.length + (metadata?.length ?? 0);
}
