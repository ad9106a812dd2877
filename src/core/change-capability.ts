// Which capability a node needs to take a write, whether a client sends it or another node forwards it.

import { PURGES, TRANSACTIONS, TURNS } from "./capabilities.ts";
import { isPinning } from "./eviction/pinned-growth.ts";
import { type Change, isTaggedIncrement } from "./messages/values.ts";

/** Returns `undefined` for a change that needs none of these; each sender has further rules of its own. */
export function capabilityOfChange(change: Change): string | undefined {
  if (isPinning(change) || isTaggedIncrement(change)) return PURGES;
  if (change.type === "commit") return TRANSACTIONS;
  return change.type === "set" && change.wantsVersion ? TURNS : undefined;
}
