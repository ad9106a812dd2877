// Maps a write to the capability that the receiving node needs, whether a client or a peer sends the write.

import { needsPatches } from "../collections/needs-patches.ts";
import { isPinning } from "../eviction/pinned-write-size.ts";
import { COLLECTIONS, HEADS, PATCHES, PURGES, TRANSACTIONS, TURNS } from "../messages/capabilities.ts";
import { type Change, isRevision, isTaggedIncrement } from "../messages/values.ts";

/** The capability that a node needs to accept this write, if any. Callers may require further ones. */
export function capabilityOfChange(change: Change): string | undefined {
  if (isRevision(change)) return HEADS;
  if (needsPatches(change)) return PATCHES;
  if (change.type === "edit" || change.type === "reserve") return COLLECTIONS;
  if (isPinning(change) || isTaggedIncrement(change)) return PURGES;
  if (change.type === "commit") return TRANSACTIONS;
  return change.type === "set" && change.wantsVersion ? TURNS : undefined;
}
