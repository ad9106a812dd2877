// Retry deduplication: decides from the promise replies whether a retried operation was already applied. The
// cases, with N replicas and a majority of W:
// 1. The operation produced the newest version: it is applied once a majority holds that version.
// 2. W replicas of the current or the previous ring recorded the operation with the same version: it was
//    applied and then overwritten.
// 3. For each version of the operation, N - W + 1 replicas can rule out that they stored it: the operation
//    was never applied, and no longer can be. A replica that has been copying the slot since before the
//    operation began counts among them, because it was in no majority.
// 4. The operation and the newest version are both unconditional writes, and the newest took effect after the
//    call began. The operation can be linearized just before the newest write, applied or not
//    ({@link isReplaced}).
// 5. Otherwise the outcome is unknown. All replicas are asked; if that does not help, the caller gets
//    "maybe".
//
// Cases 2 and 3 are decided from the replicas' histories (`outcome-from-histories.ts`). Where some are
// missing, the last version that each replica recorded may still be enough.

import type { MemberId } from "../../base/ids.ts";
import { majorityOf, sourcesNeeded } from "../cluster/cluster-view.ts";
import type { DecidedOperation, RepeatedOperation } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import { rememberedOfAny } from "../replica/compute-write-effect.ts";
import { isSameVersion, isWrittenBy } from "../store/entry.ts";
import { type KeyReplicas, outcomeFromHistories, type RetryOutcome } from "./outcome-from-histories.ts";
import type { Answer, ReadRoundSuccess } from "./read-round.ts";
import type { WriteBacks } from "./write-backs.ts";

/** Whether the retried write is known to have taken effect. */
export function wasApplied(outcome: RetryOutcome): boolean {
  return outcome !== undefined && outcome !== "cannotTell";
}

export type OperationId = Pick<Entry, "opClient" | "opSeq">;

export interface RetryContext extends KeyReplicas {
  /** The client writes that make up the key's newest version, if that version is a batch of writes. */
  readonly operations: readonly DecidedOperation[];
  /** The other replicas, current and previous, that may have sent this node data since the write began. */
  readonly senders: readonly MemberId[];
  /** Whether the write began after the last ring change finished, so only current replicas can hold it. */
  readonly isOfThisRing: boolean;
  readonly writeBacks?: WriteBacks | undefined;
}

/** Decides whether a retried write was already applied. `index` is its position in the batch of retries. */
export function retryOutcomeOf(
  asked: RepeatedOperation,
  index: number,
  result: ReadRoundSuccess,
  context: RetryContext,
): RetryOutcome {
  const { operations, replicas, previousList, senders, isOfThisRing, writeBacks } = context;
  const { answers, newest, formers } = index === 0 ? result : aboutOther(result, index - 1);
  const remembered = recordedResults([...answers, ...formers], asked);
  const inNewest = operations.find((each) => isWrittenBy(each, asked));
  if (isWrittenBy(newest, asked) || inNewest !== undefined) return [inNewest?.number ?? 0, ...remembered];
  const refilling = answers.filter(
    ({ member, reply }) =>
      !reply.isInSync && reply.isNewcomer && (isOfThisRing || previousList.includes(member)),
  ).length;
  const outcome = outcomeFromHistories(index, result, context, refilling);
  if (outcome !== "cannotTell") return outcome;

  const inSync = answers.filter(({ reply }) => reply.isInSync);
  // A new replica's record may be of a proposal that it copied and replaced before it was in sync.
  const established = inSync.filter(({ reply }) => !reply.isNewcomer);
  const before = [...inSync, ...formers].filter(
    ({ member, reply }) => reply.isInSync && previousList.includes(member),
  );
  // Only the copy on a former replica proves that a version dates from the previous ring.
  const isDoneBefore = mostWithOneVersion(before, asked, formers) >= majorityOf(previousList.length);
  if (isDoneBefore || mostWithOneVersion(established, asked) >= majorityOf(replicas)) return remembered;
  // A replica that gained the slot in a ring change keeps no record of the writes that it copied. It may have
  // copied this write from a previous replica that did not answer, and a later write may have built on it.
  // That is ruled out if this node is the new replica, and all its senders have answered and kept records.
  const hasRecords = (sender: MemberId): boolean =>
    before.some(({ member, reply }) => member === sender && !reply.isNewcomer);
  const mayBeCopied =
    before.length < previousList.length &&
    !senders.every(hasRecords) &&
    !isUnchangedSinceMove(newest, formers, writeBacks);
  if (remembered.length === 0 && !mayBeCopied && inSync.length >= sourcesNeeded(replicas)) return undefined;

  const denials = established.filter((answer) => !knowsOperation(answer, asked)).length;
  return denials + refilling >= sourcesNeeded(replicas) ? undefined : "cannotTell";
}

/** The most of these replicas that last stored the operation under one version, which a witness also has. */
function mostWithOneVersion(answers: readonly Answer[], operation: OperationId, witnesses = answers): number {
  const versionsOf = (some: readonly Answer[]): readonly number[] =>
    some
      .filter((answer) => knowsOperation(answer, operation))
      .map(({ reply }) => versionOf(reply, operation));
  const versions = versionsOf(answers);
  return Math.max(0, ...versionsOf(witnesses).map((one) => versions.filter((other) => other === one).length));
}

/**
 * Whether a replica has stored one of the writes, other than as part of the proposer's own batch. The
 * prepare request must have listed exactly these writes in `others`.
 */
export function isAnyStoredElsewhere(writes: readonly OperationId[], answers: readonly Answer[]): boolean {
  if (writes.length === 0) return false;
  return answers.some(({ reply }) => {
    const own = reply.known?.version;
    const isRecorded =
      reply.kind === "promised" && reply.others.some(({ version }) => version > 0 && version !== own);
    return isRecorded || writes.some((write) => isWrittenBy(reply.entry, write));
  });
}

/** Whether a node that lost the slot in the last ring change still has the key's newest entry. */
function isUnchangedSinceMove(
  newest: Entry | undefined,
  formers: readonly Answer[],
  writeBacks?: WriteBacks,
): boolean {
  return formers.some(
    ({ reply: { isInSync, entry } }) =>
      isInSync &&
      (entry === undefined || newest === undefined
        ? entry === newest
        : (writeBacks?.isSameEntry(entry, newest) ?? isSameVersion(entry, newest))),
  );
}

/**
 * Whether a retried unconditional write may be reported as applied and then overwritten by `newest`, another
 * unconditional write. That is correct if `newest` took effect after the retried call began.
 *
 * The proof: two in-sync replicas, the retried write's coordinator and a replica that stored that write,
 * still lacked `newest` after the call began. With up to four replicas, the rest are no majority. So `newest`
 * had not been acknowledged when the call began.
 *
 * The caller must then store `newest` on a majority again, with the retried write's ID. Otherwise another
 * attempt could hear from other replicas that the write was never applied, and apply it.
 */
export function isReplaced(newest: Entry, answers: readonly Answer[], replicas: number): boolean {
  const replies = answers.flatMap(({ reply }) => (reply.kind === "promised" ? [reply] : []));
  return (
    sourcesNeeded(replicas) <= 2 &&
    replies.some(({ isPlain, entry }) => isPlain && entry !== undefined && isSameVersion(entry, newest)) &&
    replies.some(({ wasAboveHeld, known }) => wasAboveHeld && (known?.version ?? 0) <= newest.version)
  );
}

/**
 * Extracts the replicas' answers about one write of a retried batch. `index` 0 is the batch's second write.
 * Replicas of the previous ring are left out, because only their histories cover that write.
 */
function aboutOther(result: ReadRoundSuccess, index: number): ReadRoundSuccess {
  const answers = result.answers.map(({ member, reply }) => {
    if (reply.kind !== "promised") return { member, reply };
    const { version, number } = reply.others[index] ?? { version: 0, number: 0 };
    const isInSync = reply.isInSync && !reply.isNewcomer && reply.others.length > 0;
    const known = version > 0 ? { version, outcome: number } : undefined;
    const isNewcomer = reply.isNewcomer && !reply.isInSync;
    return { member, reply: { ...reply, isInSync, isNewcomer, known } };
  });
  return { ...result, answers, formers: [] };
}

/** Whether the replica has stored the operation, even if it was overwritten since. */
export function knowsOperation({ reply }: Answer, operation: OperationId): boolean {
  return reply.known !== undefined || isWrittenBy(reply.entry, operation);
}

/**
 * The results that the replicas recorded for a retried write. Only those of the write's newest version are
 * returned, because an earlier attempt may have left a different result on some replica.
 */
export function recordedResults(answers: readonly Answer[], operation: OperationId): readonly number[] {
  const replies = answers.filter((answer) => knowsOperation(answer, operation)).map(({ reply }) => reply);
  const newest = Math.max(...replies.map((reply) => versionOf(reply, operation)));
  return replies
    .filter((reply) => versionOf(reply, operation) === newest)
    .map(({ entry, known }) => {
      const inEntry = entry !== undefined && isWrittenBy(entry, operation) ? rememberedOfAny(entry) : 0;
      return inEntry || Number(known?.outcome ?? 0);
    });
}

/** The version under which the replica stored the operation. */
function versionOf({ entry, known }: Answer["reply"], operation: OperationId): number {
  return entry !== undefined && isWrittenBy(entry, operation) ? entry.version : (known?.version ?? 0);
}
