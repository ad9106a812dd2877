// A proposal that is invalidated before a majority has it normally counts as not applied, because the
// invalidation removes the value that it built on too. That is not so if the proposal added the tag. Its
// tombstone then replaces a valid value, so its writes must count as applied, just before the invalidation.

import { DECIDED_OPERATIONS_MAX } from "../messages/limits.ts";
import type { DecidedOperation } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import { rememberedOfAny } from "../replica/paxos-acceptor.ts";
import { invalidatedEntryOf, isSameVersion } from "../store/entry.ts";
import type { Store } from "../store/store.ts";

export interface TagAddingProposal {
  readonly entry: Entry;
  readonly base: Entry;
  /** The writes of a batch. */
  readonly operations: readonly DecidedOperation[];
}

/** The proposal's writes, if `newest` is its tombstone from an invalidation that spares its base. */
export function invalidatedWritesOf(
  { entry, base, operations }: TagAddingProposal,
  newest: Entry,
  store: Store,
): readonly DecidedOperation[] | undefined {
  const isBaseSpared = store.cutoffOf(entry, 0) > 0 && store.cutoffOf(base, 0) === 0;
  if (!isBaseSpared || !isSameVersion(invalidatedEntryOf(entry), newest)) return undefined;
  const { opClient, opSeq, opAttempt: attempt } = entry;
  const own = { opClient, opSeq, attempt, number: rememberedOfAny(entry) };
  return [own, ...operations].slice(0, DECIDED_OPERATIONS_MAX);
}
