// Before deleting a key that seems to be missing, the coordinator asks all replicas for it. The tombstone may
// be skipped only if none has an entry. A majority is not enough: it may have evicted the key while another
// replica still holds an old value.

import type { Slot } from "../../base/ids.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import { ReadRound, type ReadRoundResult } from "../quorum/read-round.ts";
import { NO_OPERATION } from "../replica/deduplication-table.ts";
import { LAST_REPLICA_WAIT_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";

/** What the replicas hold for a key. `maybeValue`: some replica has a value (even expired) or is silent. */
export type Probed = "nothing" | "tombstones" | "maybeValue";

/** Reads the key from all replicas, and calls `listener` once. */
export function probeBeforeDelete(
  context: TaskContext,
  { key, slot, deadlineMs }: { readonly key: string; readonly slot: Slot; readonly deadlineMs: number },
  listener: (probed: Probed, now: Now) => void,
  now: Now,
): void {
  const request = { key, slot, mode: "quorum", ...NO_OPERATION, deadlineMs, wantsAll: true } as const;
  const heard = (result: ReadRoundResult, at: Now) => listener(probedOf(result), at);
  new ReadRound(context, { othersWaitMs: LAST_REPLICA_WAIT_MS, ...request }, heard).start(now);
}

function probedOf(result: ReadRoundResult): Probed {
  if (result.status !== "ok" || !result.isComplete) return "maybeValue";
  if (result.answers.every(({ reply }) => reply.entry === undefined)) return "nothing";
  return result.answers.every(({ reply }) => reply.entry?.value === undefined) ? "tombstones" : "maybeValue";
}
