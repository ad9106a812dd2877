// Blind write: the first attempt of an unconditional write gets a version and is replicated without a read.
// `quorum-write.ts` replicates it and handles rejections.

import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import { decide, needsCurrent } from "../replica/compute-write-effect.ts";
import type { Now } from "../state-machine.ts";
import type { QuorumWrite, Replaced } from "./quorum-write.ts";

const UNREAD: Replaced = Object.freeze({ heldVersion: undefined, isBlind: true });

/** Starts the write if it needs no read, and returns whether it did. */
export function maybeWriteBlind(context: TaskContext, write: QuorumWrite, now: Now): boolean {
  const { change, attempt, opClient, opSeq } = write.request;
  // A write that this node has already stored is handled as a retry, even if it is marked as attempt 1.
  if (attempt > 1 || context.replica.knows(opClient, opSeq)) return false;
  if (needsCurrent(change) || !isInformed(context, write)) return false;
  write.apply(decide(change, undefined, now.wallMs), UNREAD, now);
  return true;
}

/**
 * Whether this node can choose the write's version without first reading from other replicas. An in-sync
 * replica can: it has the latest version, or learns of it from a rejection. A replica that is still copying
 * the hash slot may lack the latest version and choose a lower one. A second such replica would not reject
 * that version, so this node must read first.
 */
function isInformed({ slots }: TaskContext, { request, plan }: QuorumWrite): boolean {
  return request.write === "async" || slots.isInSync(plan.slot);
}
