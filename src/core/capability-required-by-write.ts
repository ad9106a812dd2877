// Maps a write to the capability that the receiving node needs, whether a client or a peer sends the write.

import { COLLECTIONS, PATCHES, PURGES, TRANSACTIONS, TURNS } from "./capabilities.ts";
import { isExtendedCollection } from "./collections/collection-format.ts";
import { isPinning } from "./eviction/pinned-write-size.ts";
import { type Change, type CollectionEdit, isTaggedIncrement, VALUE_FORMAT } from "./messages/values.ts";

const FIRST_EDITS: readonly CollectionEdit["operation"][] = [
  "put",
  "remove",
  "increment",
  "incrementInteger",
];

/** The capability that a node needs to accept this write, if any. Callers may require further ones. */
export function capabilityOfChange(change: Change): string | undefined {
  if (needsPatches(change)) return PATCHES;
  if (change.type === "edit" || change.type === "reserve") return COLLECTIONS;
  if (isPinning(change) || isTaggedIncrement(change)) return PURGES;
  if (change.type === "commit") return TRANSACTIONS;
  return change.type === "set" && change.wantsVersion ? TURNS : undefined;
}

/** Whether the write is an edit, or stores a collection, that release 0.3.0 does not know. */
export function needsPatches(change: Change): boolean {
  if (change.type === "set" || change.type === "put") return isExtendedCollection(change);
  if (change.type === "commit") return change.items.some(isExtendedCollection);
  if (change.type !== "edit") return false;
  const members = { format: VALUE_FORMAT.msgpack, value: change.members };
  return !FIRST_EDITS.includes(change.operation) || isExtendedCollection(members);
}
