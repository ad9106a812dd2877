// Decides a retried write from the replicas' write histories. Each proposal and each write-back gives a write
// another version. The write took effect if a majority of one ring held one of these versions while in sync.
// One replica can vouch for that, if it has accepted a proposal on top of the version (`isDecided`).
//
// A write that began before a ring change may have taken effect under either ring. Example: the replicas were
// A B C and are now A B D, and only A stored the write. It took effect if D copied it from A, and not
// otherwise. So the outcome is known whenever the replicas of both rings report their histories. If A has
// died, B and C can still rule out the first ring, and B and D the second, unless A sent D a copy meanwhile.

import type { MemberId, RingId } from "../../base/ids.ts";
import { majorityOf, sourcesNeeded } from "../cluster/cluster-view.ts";
import type { RememberedOperation, WriteHistory } from "../messages/replicas.ts";
import type { Answer, ReadRoundSuccess } from "./read-round.ts";

/**
 * What became of a retried write: the results that replicas recorded if it was applied, "cannotTell" if that
 * is unknown, or `undefined` if it was not applied and its earlier attempts can no longer succeed.
 */
export type RetryOutcome = readonly number[] | undefined | "cannotTell";

export interface KeyReplicas {
  readonly replicas: number;
  /** The key's preference list under the previous ring. */
  readonly previousList: readonly MemberId[];
  readonly previousRingId?: RingId | undefined;
}

/** A replica's history of one write. */
interface Witness extends Omit<WriteHistory, "writes"> {
  readonly member: MemberId;
  readonly records: readonly RememberedOperation[];
}

/**
 * @param index The write's position in the batch of retries.
 * @param refilling How many replicas have been in no majority since the write began.
 */
export function outcomeFromHistories(
  index: number,
  result: ReadRoundSuccess,
  { replicas, previousList, previousRingId }: KeyReplicas,
  refilling: number,
): RetryOutcome {
  const current = witnessesOf(result.answers, index);
  const formers = witnessesOf(result.formers, index);
  const previous = [...current, ...formers].filter(
    (each) => isEstablished(each) && previousList.includes(each.member),
  );
  const records = [...current, ...formers].flatMap((each) => each.records);
  const isOnPreviousMajority = ({ version }: RememberedOperation): boolean =>
    holderCount(previous, version) >= majorityOf(previousList.length);
  // Only the copy on a former replica proves that a version dates from the previous ring.
  const chosen = records.filter(
    (record) =>
      record.isDecided === true ||
      holderCount(current, record.version) >= majorityOf(replicas) ||
      (holderCount(formers, record.version) > 0 && isOnPreviousMajority(record)),
  );
  if (chosen.length > 0) return chosen.sort((a, b) => b.version - a.version).map(({ number }) => number);

  const established = current.filter(isEstablished);
  const holdersMax = Math.max(0, ...records.map(({ version }) => holderCount(established, version)));
  if (established.length - holdersMax + refilling >= sourcesNeeded(replicas)) return undefined;

  // This node may have missed a ring between the two, whose replicas it has not asked.
  const isOneChange =
    previous.filter((each) => each.previousRingId === previousRingId).length >=
    majorityOf(previousList.length);
  const hasRecords = (id: MemberId): boolean =>
    [...established, ...previous].some(({ member }) => member === id);
  const denying = current.filter((each) => isEstablished(each) || each.senders?.every(hasRecords) === true);
  const isDenied = records.length === 0 && denying.length + refilling >= sourcesNeeded(replicas);
  const isComplete =
    current.length === replicas &&
    previous.length === previousList.length &&
    current.every(({ sinceVersion }) => records.every(({ version }) => version > sinceVersion));
  const isRuledOut = isDenied || (isComplete && !records.some(isOnPreviousMajority));
  return isOneChange && isRuledOut ? undefined : "cannotTell";
}

function witnessesOf(answers: readonly Answer[], index: number): readonly Witness[] {
  return answers.flatMap(({ member, reply }) => {
    const history = reply.kind === "promised" && reply.isInSync ? reply.history : undefined;
    const records = history?.writes[index];
    return history && records ? [{ ...history, member, records }] : [];
  });
}

/** Whether the replica has been in sync since the write began. */
function isEstablished({ sinceVersion }: Witness): boolean {
  return sinceVersion === 0;
}

/** How many of the replicas held the version while in sync, and not only while they copied the slot. */
function holderCount(witnesses: readonly Witness[], version: number): number {
  return witnesses.filter(
    ({ records, copiedVersion, sinceVersion }) =>
      version === copiedVersion ||
      (version > Math.max(copiedVersion, sinceVersion) && records.some((each) => each.version === version)),
  ).length;
}
