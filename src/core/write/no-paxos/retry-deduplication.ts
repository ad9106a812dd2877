// Retry deduplication without Paxos: a pure function decides how an attempt continues, given what the
// replicas know of the write's earlier attempts.
//
// The replies of a quorum read that asked about the operation are tested in this order:
// 1. The newest version belongs to this write: complete it under that version. Exception: other replicas hold
//    a write that this one did not see. That write may be acknowledged, and completion would undo it, so this
//    one is decided again on the newest of the other entries.
// 2. A majority knows the write: it is done, and has been overwritten since.
// 3. A minority stored it, and a newer version has replaced it there. It is also done if it cannot be older
//    than a write acknowledged before its call (`wasReplaced`).
// 4. No replica knows the write, or a majority can rule out that it took effect: it is written as a first
//    attempt. Any version of it left on other replicas is ignored from then on.
// 5. Anything else is ambiguous. The coordinator asks all replicas; if that does not help, the write fails
//    with `applied: "maybe"`.

import { majorityOf } from "../../cluster/cluster-view.ts";
import type { MemberSet } from "../../cluster/member-set.ts";
import type { WriteRequest } from "../../messages/requests.ts";
import type { Entry, Outcome } from "../../messages/values.ts";
import { type Answer, holdersOf, newestOf, type ReadRoundSuccess } from "../../quorum/read-round.ts";
import { knowsOperation, recordedResults } from "../../quorum/retry-outcome.ts";
import { currentFor, decide, needsCurrent, outcomeOf } from "../../replica/write-rules.ts";
import type { Now } from "../../state-machine.ts";
import { compareVersions, isWrittenBy } from "../../store/entry.ts";

/** What the coordinator does next with a retried write. */
export type Verdict =
  /** The write is stored under `entry`, which some replicas lack. */
  | { readonly type: "complete"; readonly entry: Entry; readonly outcome: Outcome }
  | { readonly type: "done"; readonly outcome: Outcome }
  /** The write was applied and then overwritten. It succeeds once a majority holds the entry `by`. */
  | { readonly type: "replaced"; readonly by: Entry; readonly outcome: Outcome }
  /** Some replica has stored the write: the coordinator must also hear the replicas that have not replied. */
  | { readonly type: "askAll" }
  | { readonly type: "cannotTell"; readonly message: string }
  /** Some replica stored the write but missed another one. Evaluate the write again, against `held`. */
  | { readonly type: "decideAnew"; readonly held: Entry | undefined }
  /** The write has not taken effect. `newest` is the newest entry among the replies. */
  | { readonly type: "unknown"; readonly newest: Entry | undefined };

export interface AttemptFacts {
  readonly request: WriteRequest;

  readonly replicas: number;
  /** Whether the ring is the one that the attempt began under. */
  readonly isSameRing: boolean;
  /** Whether the coordinator has already asked all replicas and waited for them. */
  readonly askedAll: boolean;
  /** The entry that this attempt sent to the replicas last. */
  readonly sent: Entry | undefined;
  /** Whether `sent` is an earlier attempt's version, which this attempt is copying to the other replicas. */
  readonly isCompletion: boolean;
  /** The replicas that may hold a version that this attempt sent. */
  readonly holders: MemberSet;
  /** The entry that the last decision was based on, and whether some replica held a newer one. */
  readonly base: Entry | undefined;
  readonly wasOvertaken: boolean;
}

export function judgeEarlierAttempts(result: ReadRoundSuccess, facts: AttemptFacts, now: Now): Verdict {
  const { request, askedAll } = facts;
  const { newest, answers, isComplete } = result;
  const isKnowing = (answer: Answer) => knowsOperation(answer, request);
  const knownBy = [...answers, ...result.formers].filter(isKnowing);
  const outcome = () => outcomeOf(request.change, recordedResults(knownBy, request));
  if (newest !== undefined && isWrittenBy(newest, request)) {
    if (mustDecideAnew(result, newest, facts, now)) return decideAnew(result, facts, now);
    if (leftNewerBehind(newest, facts)) return cannotTell("Another attempt of this write was stored first");
    return { type: "complete", entry: newest, outcome: outcome() };
  }
  const inSyncKnownBy = answers.filter((answer) => isReliableWitness(answer) && isKnowing(answer));
  const enough = request.write === "async" ? 1 : majorityOf(facts.replicas);
  if (inSyncKnownBy.length >= enough) return { type: "done", outcome: outcome() };
  if (newest !== undefined && wasReplaced(inSyncKnownBy, newest, facts))
    return { type: "replaced", by: newest, outcome: outcome() };
  const deniedBy = answers.filter((answer) => isReliableWitness(answer) && !isKnowing(answer));
  if (!dependsOnValue(request) && deniedBy.length >= enough) return { type: "unknown", newest };
  if (knownBy.length > 0 && !isComplete && !askedAll) return { type: "askAll" };
  if (knownBy.length > 0 && !isCertain(result, facts)) {
    return cannotTell("Some replicas know an earlier attempt of this write and the others cannot be asked");
  }
  return { type: "unknown", newest };
}

/**
 * Whether this attempt may have left a version on some replica that is newer than `stored`, an earlier
 * version of the same write. If so, only a later attempt may complete `stored`, because only that cancels the
 * newer version. Otherwise the newer version could resurface and undo later writes.
 */
export function leftNewerBehind(
  stored: Entry,
  { sent, isCompletion, holders }: Pick<AttemptFacts, "sent" | "isCompletion" | "holders">,
): boolean {
  return sent !== undefined && !isCompletion && holders.size > 0 && sent.version > stored.version;
}

/** Whether the current value affects what is written, or whether anything is. A delete removes any value. */
function dependsOnValue({ change }: WriteRequest): boolean {
  return needsCurrent(change) && change.type !== "delete";
}

function isReliableWitness({ reply }: Answer): boolean {
  return reply.counts && !reply.isNewcomer;
}

/**
 * Whether a write that only a minority stored can count as applied and then overwritten by `newest`. It can
 * if no newer write was acknowledged before its call began.
 *
 * Suppose one was. Every replica that accepted this write must have lacked that newer one, and so must this
 * write's coordinator: at least two replicas. But with N replicas and a quorum of W, at most N - W lack an
 * acknowledged write, which is one for up to four replicas. A write that depends on the current value always
 * needs a majority.
 */
function wasReplaced(
  inSyncKnownBy: readonly Answer[],
  newest: Entry,
  { request, replicas }: AttemptFacts,
): boolean {
  if (inSyncKnownBy.length === 0 || dependsOnValue(request)) return false;
  if (inSyncKnownBy.some(({ reply }) => (reply.known?.version ?? 0) >= newest.version)) return false;
  return Math.max(2, inSyncKnownBy.length) > replicas - majorityOf(replicas);
}

function cannotTell(message: string): Verdict {
  return { type: "cannotTell", message };
}

/**
 * Whether the replies are conclusive: all replicas answered, this is the first attempt, and the ring is
 * unchanged. For a retry, a replica that restarted since the first attempt may have forgotten it. After a
 * ring change, a later attempt may have run on other replicas.
 */
function isCertain({ isComplete }: ReadRoundSuccess, { request, isSameRing }: AttemptFacts): boolean {
  return isComplete && request.attempt === 1 && isSameRing;
}

/**
 * Whether the write must be evaluated again: it has the newest version, but other replicas hold a write that
 * it did not see, and completing it would undo that one. The current attempt learns this from rejections. For
 * an earlier attempt, the change is applied to the other replicas' entry and the results are compared.
 */
function mustDecideAnew(
  { answers }: ReadRoundSuccess,
  newest: Entry,
  facts: AttemptFacts,
  now: Now,
): boolean {
  const { request, replicas, isCompletion, wasOvertaken } = facts;
  const { attempt, change, write } = request;
  const holders = answers.filter(({ reply }) => reply.counts && isWrittenBy(reply.entry, request)).length;
  if (!needsCurrent(change) || holders >= majorityOf(replicas)) return false;
  if (!isCompletion && newest.opAttempt === attempt) return wasOvertaken;
  if (change.type === "delete" || write === "async") return false;
  const other = newestOf(ofOthers(answers, request));
  if (other === undefined) return false;
  const decision = decide(change, currentFor(change, other, now.wallMs), now.wallMs);
  return decision.type !== "write" || !isSameValue(decision.value, newest.value);
}

/** Decides the write again, on the newest version other than its own. */
function decideAnew({ answers, isComplete }: ReadRoundSuccess, facts: AttemptFacts, now: Now): Verdict {
  const { request, base, askedAll, replicas } = facts;
  const other = newestOf(ofOthers(answers, request));
  const isBaseNewest = base !== undefined && (other === undefined || compareVersions(base, other) > 0);
  const held = isBaseNewest ? base : other;
  if (!isBaseNewest && other !== undefined && holdersOf(other, answers).length < majorityOf(replicas)) {
    // The entry may be the leftover of a write that is being retried on replicas that do not know it.
    // Building on the entry would apply that write twice.
    if (!isComplete && !askedAll) return { type: "askAll" };
    return cannotTell("The write is stored on some replicas, and others hold an unconfirmed version");
  }
  if (decide(request.change, currentFor(request.change, held, now.wallMs), now.wallMs).type === "write")
    return { type: "decideAnew", held };
  return cannotTell("The write is stored on some replicas, and others hold a value that rules it out");
}

/** The replies without this write's own entries. */
function ofOthers(answers: readonly Answer[], request: WriteRequest): readonly Answer[] {
  return answers.map((answer) =>
    isWrittenBy(answer.reply.entry, request)
      ? { ...answer, reply: { ...answer.reply, entry: undefined } }
      : answer,
  );
}

export function isSameValue(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}
