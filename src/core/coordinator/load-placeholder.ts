// Load placeholders, for stampede protection (`loading/load-leases.ts`). A loaded value is stored by
// compare-and-set, so that it cannot overwrite a write made during the load. A missing key has no version to
// compare, so the node first stores a placeholder under the key.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { majorityOf } from "../cluster/cluster-view.ts";
import type { PlaceholderResult } from "../loading/load-leases.ts";
import { NO_DEADLINE } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";
import type { RequestContext } from "../quorum/request-context.ts";
import { QuorumRead } from "../read/quorum-read.ts";
import { loadPlaceholder, PLACEHOLDER_TTL_MS } from "../shared/entry-metadata.ts";
import type { Now } from "../state-machine.ts";
import { BATCH_SEQ_MIN } from "../store/entry.ts";
import type { CommitParticipantParts, OwnReply } from "../transactions/commit-participant.ts";
import { isSameValue } from "../write/no-paxos/retry-deduplication.ts";
import type { WriteResult } from "../write/write-result.ts";
import type { OwnerHandover } from "./owner-handover.ts";
import type { WriteRunner } from "./write-runner.ts";

export interface PlaceholderParts {
  readonly requestContext: RequestContext;
  readonly writes: WriteRunner;
  readonly handover: OwnerHandover;
  readonly call: CommitParticipantParts["call"];
}

/**
 * Stores a placeholder under a missing key while a client loads its value. Calls `then` with the
 * placeholder's version, or with the reason why there is none.
 */
export function writeLoadPlaceholder(
  { requestContext, writes, handover, call }: PlaceholderParts,
  key: string,
  now: Now,
  then: (result: PlaceholderResult, now: Now) => void,
): void {
  const { store, options, view } = requestContext.context;
  const isPossible = view.ring !== undefined && requestContext.state.writeObstacle(now) === undefined;
  if (!isPossible || requestContext.total >= options.pendingMax) {
    then("refused", now);
    return;
  }
  const slot = slotOfKey(key);
  const { opClient, opSeq } = requestContext.context.nextOperation();
  const value = loadPlaceholder(opSeq);
  const expiresAt = Math.ceil(now.wallMs + PLACEHOLDER_TTL_MS);
  const change = { type: "put", value, format: 0, expiresAt, condition: "absent", ifVersion: 0 } as const;
  const request = {
    kind: "write",
    id: 0,
    key,
    change,
    write: "quorum",
    opClient,
    opSeq: opSeq - BATCH_SEQ_MIN,
    attempt: 1,
    isDecidedHere: true,
    notAfter: NO_DEADLINE,
    begunAt: now.monoMs,
  } as const;
  const deadlineMs = now.monoMs + options.requestMsMax;
  const found = (held: Entry | undefined, at: Now): void =>
    then(held !== undefined && isSameValue(held.value, value) ? held.version : "refused", at);
  const answer = (result: WriteResult, at: Now): void => {
    requestContext.pending--;
    found(result.status === "ok" ? store.peek(slot, key) : undefined, at);
  };
  // After another node has coordinated the write, this one may lack the placeholder.
  const forwarded = (_: OwnReply, at: Now): void =>
    new QuorumRead(requestContext.context, { key, slot, mode: "quorum", deadlineMs }, (read, later) =>
      found(read.status === "ok" ? read.entry : undefined, later),
    ).start(at);
  const list = view.ring.preferenceList(slot);
  const isReplica = list.includes(view.self);
  const reachable = list.filter((member) => member === view.self || view.isUsable(member));
  if (reachable.length < majorityOf(list.length) || !requestContext.state.hasLease(now))
    then("noQuorum", now);
  else if (!isReplica || handover.concerns(request, now))
    call({ kind: "write", key, change, notAfter: NO_DEADLINE, isDecidedHere: isReplica }, forwarded, now);
  else writes.run({ request, slot, deadlineMs, notAfter: NO_DEADLINE, wasSent: false, answer }, now);
}
