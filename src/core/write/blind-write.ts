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
  // If this node has already stored the operation, this first attempt is a duplicate message.
  if (attempt > 1 || context.replica.knows(opClient, opSeq)) return false;
  if (needsCurrent(change) || !isInformed(context, write)) return false;
  write.apply(decide(change, undefined, now.wallMs), UNREAD, now);
  return true;
}

/**
 * Whether this node can choose a version for the write without reading first. An in-sync replica can: it
 * holds the acknowledged writes, or learns of them when its version is rejected. A replica that is still
 * copying the slot cannot, because it and another such replica might both accept a version that is too old.
 */
function isInformed({ slots }: TaskContext, { request, plan }: QuorumWrite): boolean {
  return request.write === "async" || slots.isInSync(plan.slot);
}
