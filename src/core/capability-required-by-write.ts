// Maps a write to the capability that the receiving node needs, whether a client or a peer sends the write.

import { COLLECTIONS, PURGES, TRANSACTIONS, TURNS } from "./capabilities.ts";
import { isPinning } from "./eviction/pinned-write-size.ts";
import { type Change, isTaggedIncrement } from "./messages/values.ts";

/** Returns the capability that the write requires, if any. Clients and nodes add checks of their own. */
export function capabilityOfChange(change: Change): string | undefined {
  if (change.type === "edit" || change.type === "reserve") return COLLECTIONS;
  if (isPinning(change) || isTaggedIncrement(change)) return PURGES;
  if (change.type === "commit") return TRANSACTIONS;
  return change.type === "set" && change.wantsVersion ? TURNS : undefined;
}
