// What a node's Redis server learns about the stored entry behind a read, even a tombstone. With it,
// a read of several keys can tell whether it overlapped a commit (`redis/atomic/snapshot-read.ts`). A stamp
// never leaves the node.

import type { GetReply } from "../messages/replies.ts";
import { NO_CLIENT } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";
import { FOUND_NOTHING, isBatched } from "../store/entry.ts";

/** A node names its own operations by its origin plus 1. Clients draw from a range 65,536 times as large. */
const NODE_CLIENT_MAX = 2 ** 32;

export interface ReadStamp {
  /** The version of the key's last write, which may be a delete; 0 if none is remembered. */
  readonly heldVersion: number;
  /**
   * What made that write. `transaction` may also be an aborted one, or seldom another write of a node itself.
   * `undecided`: a transaction has prepared the key since. `emptyDelete`: a delete that found no value.
   */
  readonly heldBy: "write" | "emptyDelete" | "transaction" | "undecided";
  /** With `emptyDelete`: the version of the last change before it, if a replica has reported it. */
  readonly changedVersion?: number | undefined;
}

/** Returns the reply with the stamp of `held`, the entry that it was made from. */
export function withStamp(
  reply: GetReply,
  held: Entry | undefined,
  isUndecided = false,
): GetReply & ReadStamp {
  const { id, found, format, value, version, expiresAt } = reply;
  const heldVersion = held?.version ?? 0;
  const heldBy = isUndecided ? "undecided" : writerOf(held);
  return { kind: "got", id, found, format, value, version, expiresAt, heldVersion, heldBy };
}

function writerOf(held: Entry | undefined): ReadStamp["heldBy"] {
  if (held === undefined) return "write";
  if (held.value === undefined && held.format === FOUND_NOTHING) return "emptyDelete";
  const isByNode = held.opClient !== NO_CLIENT && held.opClient <= NODE_CLIENT_MAX;
  return isByNode && !isBatched(held) ? "transaction" : "write";
}
