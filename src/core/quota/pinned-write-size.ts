// Computes how many bytes a write adds to a replica's pinned (never evicted) entries, for `pinned-quota.ts`.

import { type Change, type Content, type Entry, VALUE_FORMAT } from "../messages/values.ts";
import { isPinned } from "../shared/entry-metadata.ts";
import { isPrepared } from "../store/entry.ts";
import { readPrepared } from "../store/write-intents.ts";

/** Upper bound on the bytes of a stored record's header and padding. */
export const RECORD_BYTES = 64;
/** Upper bound on the bytes of a counter with its metadata. */
export const COUNTER_BYTES = 64;

/** Whether the write explicitly asks to pin its entry, which protects the entry from eviction. */
export function isPinning(change: Change): boolean {
  if (change.type === "commit") return change.items.some(isPinned);
  if (change.type === "edit") return isPinned({ format: VALUE_FORMAT.msgpack, value: change.metadata });
  if (change.type === "increment") return change.isPinned === true;
  return (change.type === "set" || change.type === "put") && isPinned(contentOf(change));
}

/**
 * The bytes that the write adds to pinned entries. 0 or less if it pins nothing, or replaces a pinned entry
 * that is at least as large: a counter or session can be updated even when the quota is used up.
 *
 * @param peek Returns this node's current entry for the key.
 */
export function pinnedGrowth(key: string, change: Change, peek: () => Entry | undefined): number {
  // A compare-and-set `put` keeps the entry's metadata, so a pinned entry stays pinned.
  const isEdit = change.type === "put" && change.condition === "version" && !isPrepared(change);
  if (change.type === "commit" || !(isEdit || isPinning(change))) return 0;
  const held = peek();
  const before = held && (isPrepared(held) ? readPrepared(held.value).before : held);
  const bytes =
    change.type === "set" || change.type === "put" ? (contentOf(change).value?.length ?? 0) : COUNTER_BYTES;
  if (before?.value !== undefined && isPinned(before))
    return change.type === "increment" ? 0 : bytes - before.value.length;
  return isPinning(change) ? RECORD_BYTES + key.length + bytes : 0;
}

/** The value that the write stores. For a transaction's write intent, the value after the commit. */
function contentOf(change: Extract<Change, { type: "set" | "put" }>): Pick<Content, "format" | "value"> {
  return change.type === "put" && isPrepared(change) ? readPrepared(change.value).after : change;
}
