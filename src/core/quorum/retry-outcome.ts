// Whether an operation is done, as the replicas of its key tell it that were asked for a promise. These are
// the cases, with N replicas and W a majority:
// 1. The newest version came of the operation: it is done once a majority holds it.
// 2. W replicas know it by one version, of this ring or of the one before: it is done, and was overwritten.
// 3. N - W + 1 replicas do not know it, and would: it was never done, and cannot be any more. A replica that
//    has been refilling since before the operation began is one of them, because it was in no majority.
// 4. It depends on nothing, and so does the newest version, which took effect after its call began. Whether
//    or not it was done, it may count as done just before that one ({@link isReplaced}).
// 5. Anything else cannot be told. All replicas are asked; where that does not help, the caller hears
//    "maybe".

import type { MemberId } from "../../base/ids.ts";
import { majorityOf, sourcesNeeded } from "../cluster/cluster-view.ts";
import type { DecidedOperation, RepeatedOperation } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import { rememberedOfAny } from "../replica/acceptor.ts";
import { isSameVersion } from "../store/entry.ts";
import type { Answer, ReadRoundResult } from "./read-round.ts";

/**
 * What replicas remember of an operation when it is done, to answer its repeats with; `undefined` when it is
 * not done, and cannot be any more.
 */
export type RetryOutcome = readonly number[] | undefined | "cannotTell";

type ReadRoundSuccess = Extract<ReadRoundResult, { status: "ok" }>;

export interface RetryContext {
  /** Those that made the newest version. */
  readonly operations: readonly DecidedOperation[];
  readonly replicas: number;
  /** The replicas under the ring before. */
  readonly previousList: readonly MemberId[];
  /** The operation began after the present ring had settled. */
  readonly isOfThisRing: boolean;
}

/** @param index Of the operation among those that were asked about */
export function retryOutcomeOf(
  asked: RepeatedOperation,
  index: number,
  result: ReadRoundSuccess,
  { operations, replicas, previousList, isOfThisRing }: RetryContext,
): RetryOutcome {
  const { answers, newest, formers } = index === 0 ? result : aboutOther(result, index - 1);
  const isAsked = (each: { readonly opClient: number; readonly opSeq: number } | undefined) =>
    each?.opClient === asked.opClient && each.opSeq === asked.opSeq;
  const isKnowing = ({ reply }: Answer) => reply.known !== undefined || isAsked(reply.entry);
  const remembered = rememberedIn([...answers, ...formers].filter(isKnowing), isAsked);
  const inNewest = operations.find(isAsked);
  if (isAsked(newest) || inNewest !== undefined) return [inNewest?.number ?? 0, ...remembered];
  const vouching = answers.filter(({ reply }) => reply.counts);
  const isDoneBy = (majority: number, among: readonly Answer[]) => {
    const versions = among.filter(isKnowing).map(({ reply }) => versionOf(reply, isAsked));
    return versions.some((version) => versions.filter((other) => other === version).length >= majority);
  };
  const before = [...vouching, ...formers].filter(
    ({ member, reply }) => reply.counts && previousList.includes(member),
  );
  const isDoneBefore = formers.length > 0 && isDoneBy(majorityOf(previousList.length), before);
  if (isDoneBefore || isDoneBy(majorityOf(replicas), vouching)) return remembered;
  if (remembered.length === 0 && vouching.length >= sourcesNeeded(replicas)) return undefined;
  const unknowing = vouching.filter((answer) => !isKnowing(answer) && !answer.reply.isNewcomer).length;
  const refilling = answers.filter(
    ({ member, reply }) =>
      !reply.counts && reply.isNewcomer && (isOfThisRing || previousList.includes(member)),
  ).length;
  return unknowing + refilling >= sourcesNeeded(replicas) ? undefined : "cannotTell";
}

/**
 * Case 4, of the first operation that was asked about. After its call began, two replicas that count lacked
 * the newest version: one that stored the operation, and the node that gave it its version. With up to four
 * copies no majority had the newest then.
 *
 * Another attempt may hear from other replicas that the operation was never done, and write it. So it is done
 * only once a majority has stored the newest version again, together with its name.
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
 * The answers as they are about one of the further operations. Where there are newcomers to the slot, nobody
 * was asked who held it before: for that an operation has to be asked about alone.
 */
function aboutOther(result: ReadRoundSuccess, index: number): ReadRoundSuccess {
  const answers = result.answers.map(({ member, reply }) => {
    if (reply.kind !== "promised") return { member, reply };
    const { version, number } = reply.others[index] ?? { version: 0, number: 0 };
    const counts = reply.counts && !reply.isNewcomer && reply.others.length > 0;
    const known = version > 0 ? { version, outcome: number } : undefined;
    return { member, reply: { ...reply, counts, isNewcomer: reply.isNewcomer && !reply.counts, known } };
  });
  return { ...result, answers, formers: [] };
}

/** The version under which the replica knows the operation. */
function versionOf(
  { entry, known }: Answer["reply"],
  isAsked: (entry: Entry | undefined) => boolean,
): number {
  return entry !== undefined && isAsked(entry) ? entry.version : (known?.version ?? 0);
}

/**
 * What the operation is remembered by, under its newest version: an earlier try may have left another number
 * somewhere.
 */
function rememberedIn(
  answers: readonly Answer[],
  isAsked: (entry: Entry | undefined) => boolean,
): readonly number[] {
  const remembered = answers.map(({ reply: { entry, known } }) =>
    entry !== undefined && isAsked(entry)
      ? { version: entry.version, number: rememberedOfAny(entry) || Number(known?.outcome ?? 0) }
      : { version: known?.version ?? 0, number: Number(known?.outcome ?? 0) },
  );
  const newest = Math.max(...remembered.map(({ version }) => version));
  return remembered.filter(({ version }) => version === newest).map(({ number }) => number);
}
