// What the replicas of a key know of a write that was tried before, and how its present attempt goes on: a
// pure decision.
//
// The answers of a gathering that asked about the operation are looked at in this order:
// 1. The newest version anywhere is this write's: it is completed under that version. Unless others hold a
//    write that it was decided without: that one may be acknowledged, and completing this one would undo it.
//    Then it is decided anew, on the newest of the others.
// 2. A majority knows the write: it is done, and has been overwritten since.
// 3. Fewer know it, but more than can have missed what was acknowledged before it, and something newer has
//    replaced it there: it is done as well (`wasReplaced`).
// 4. Nobody who could know it does, or a majority of those who would know it if it had taken effect does not:
//    it is written as if for the first time. What is left of it on the others is dead then.
// 5. Anything in between cannot be told apart. Everybody is asked; when that does not help, the write ends as
//    "maybe".

import { majorityOf } from "../cluster/cluster-view.ts";
import type { MemberSet } from "../cluster/member-set.ts";
import type { Now } from "../machine.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { Entry, Outcome } from "../messages/values.ts";
import { type Answer, newestOf, type ReadRoundResult } from "../quorum/read-round.ts";
import { currentFor, decide, needsCurrent, outcomeOf, rememberedOf } from "../replica/decide.ts";
import { compareVersions, isOf } from "../store/entry.ts";

/** How the attempt goes on. */
export type Verdict =
  /** The write is stored under `entry`, which some replicas lack. */
  | { readonly type: "complete"; readonly entry: Entry; readonly outcome: Outcome }
  | { readonly type: "done"; readonly outcome: Outcome }
  /** Done as well, as soon as the entry that replaced it is on a majority. */
  | { readonly type: "replaced"; readonly by: Entry; readonly outcome: Outcome }
  /** Some replica has stored the write: those that did not answer are to be asked as well. */
  | { readonly type: "askAll" }
  | { readonly type: "cannotTell"; readonly message: string }
  /** Some replica has stored the write; it is decided again, on what the others hold. */
  | { readonly type: "decideAnew"; readonly held: Entry | undefined }
  /** Nobody knows the write. `newest` is what they hold. */
  | { readonly type: "unknown"; readonly newest: Entry | undefined };

/** What the present attempt has done so far, and where. */
export interface AttemptFacts {
  readonly request: WriteRequest;
  /** Replicas of the key. */
  readonly replicas: number;
  /** Whether the ring is the one that the attempt began under. */
  readonly isSameRing: boolean;
  /** Whether everybody was asked already, and given time. */
  readonly askedAll: boolean;
  /**
   * The version this attempt gave last, be it a completion of an earlier one; and who may hold any that it
   * gave.
   */
  readonly issued: Entry | undefined;
  readonly isCompletion: boolean;
  readonly holders: MemberSet;
  /** What its last decision was built on, and whether some replica held something newer than that. */
  readonly base: Entry | undefined;
  readonly wasOvertaken: boolean;
}

type ReadRoundSuccess = Extract<ReadRoundResult, { status: "ok" }>;

export function judgeEarlierAttempts(result: ReadRoundSuccess, facts: AttemptFacts, now: Now): Verdict {
  const { request, askedAll } = facts;
  const { newest, answers, isComplete } = result;
  const isKnowing = ({ reply }: Answer) => reply.known !== undefined || isOf(reply.entry, request);
  const knownBy = [...answers, ...result.formers].filter(isKnowing);
  if (newest !== undefined && isOf(newest, request)) {
    if (mustDecideAnew(result, newest, facts, now)) return decideAnew(result, facts, now);
    if (leftNewerBehind(newest, facts)) return cannotTell("Another attempt of this write was first");
    return { type: "complete", entry: newest, outcome: outcomeKnownBy(knownBy, request) };
  }
  const countedBy = answers.filter((answer) => isVouching(answer) && isKnowing(answer));
  const enough = request.write === "async" ? 1 : majorityOf(facts.replicas);
  if (countedBy.length >= enough) return { type: "done", outcome: outcomeKnownBy(knownBy, request) };
  if (newest !== undefined && wasReplaced(countedBy, newest, facts))
    return { type: "replaced", by: newest, outcome: outcomeKnownBy(knownBy, request) };
  const deniedBy = answers.filter((answer) => isVouching(answer) && !isKnowing(answer));
  if (!dependsOnValue(request) && deniedBy.length >= enough) return { type: "unknown", newest };
  if (knownBy.length > 0 && !isComplete && !askedAll) return { type: "askAll" };
  if (knownBy.length > 0 && !isCertain(result, facts)) {
    return cannotTell("Some replicas know an earlier attempt of this write and the others cannot be asked");
  }
  return { type: "unknown", newest };
}

/**
 * Somebody may hold a version of this very attempt above the one that the write is stored under, by an
 * earlier attempt or issue. Only a later attempt can complete that one and leave the other dead; completed by
 * this one, both would live, and the newer would undo what came between.
 */
export function leftNewerBehind(
  stored: Entry,
  { issued, isCompletion, holders }: Pick<AttemptFacts, "issued" | "isCompletion" | "holders">,
): boolean {
  return issued !== undefined && !isCompletion && holders.size > 0 && issued.version > stored.version;
}

/**
 * Whether what is written, or whether anything is, depends on what is there. A delete removes whatever there
 * is.
 */
function dependsOnValue({ change }: WriteRequest): boolean {
  return needsCurrent(change) && change.type !== "delete";
}

function isVouching({ reply }: Answer): boolean {
  return reply.counts && !reply.isNewcomer;
}

/**
 * Whether the write took effect before `newest` did, which replaced it, and after everything that was
 * acknowledged before its call began.
 *
 * Of what was acknowledged at most N - W counted replicas lack something, and each refuses a version that is
 * older than what it has. So if anything newer had been acknowledged before the call, those who stored this
 * write would all be among the few that lack it. The coordinator that gave the version would be, too: it
 * gives none below what it has, and stores its own copy after another counted replica has. That makes two at
 * least; more than N - W with up to four copies. Whoever decides on what is there would have to know what it
 * was: for such writes a majority has to tell.
 */
function wasReplaced(
  countedBy: readonly Answer[],
  newest: Entry,
  { request, replicas }: AttemptFacts,
): boolean {
  if (countedBy.length === 0 || dependsOnValue(request)) return false;
  if (countedBy.some(({ reply }) => (reply.known?.version ?? 0) >= newest.version)) return false;
  return Math.max(2, countedBy.length) > replicas - majorityOf(replicas);
}

function cannotTell(message: string): Verdict {
  return { type: "cannotTell", message };
}

/**
 * Whether all who might have stored this write have said so. Not for a repeat: a replica that has started
 * since the first attempt cannot tell, even when it counts again, because what it copied are entries and not
 * what they replaced. And not after a change of the ring: what they know may be a later attempt's, which
 * would have shut out this one under the same ring.
 */
function isCertain({ isComplete }: ReadRoundSuccess, { request, isSameRing }: AttemptFacts): boolean {
  return isComplete && request.attempt === 1 && isSameRing;
}

/** What the write answered, as those say who know it. */
function outcomeKnownBy(answers: readonly Answer[], request: WriteRequest): Outcome {
  const remembered = answers.map(({ reply }) => {
    const own = reply.entry !== undefined && isOf(reply.entry, request) ? rememberedOf(reply.entry) : 0;
    return own !== 0 ? own : Number(reply.known?.outcome ?? 0);
  });
  return outcomeOf(request.change, remembered);
}

/**
 * The newest version is this write's, and others hold a write that it was decided without: that one may be
 * acknowledged, and to complete this one would undo it. The present attempt knows that replicas refused it
 * for that; of what an earlier one was decided on, it knows what would have come out of what the others hold.
 */
function mustDecideAnew(
  { answers }: ReadRoundSuccess,
  newest: Entry,
  facts: AttemptFacts,
  now: Now,
): boolean {
  const { request, replicas, isCompletion, wasOvertaken } = facts;
  const { attempt, change, write } = request;
  const holders = answers.filter(({ reply }) => reply.counts && isOf(reply.entry, request)).length;
  if (!needsCurrent(change) || holders >= majorityOf(replicas)) return false;
  if (!isCompletion && newest.opAttempt === attempt) return wasOvertaken;
  if (change.type === "delete" || write === "async") return false;
  const other = newestOf(ofOthers(answers, request));
  if (other === undefined) return false;
  const decision = decide(change, currentFor(change, other, now.wallMs), now.wallMs);
  return decision.type !== "write" || !isSameValue(decision.value, newest.value);
}

/** On the newest version but its own. */
function decideAnew({ answers, isComplete }: ReadRoundSuccess, facts: AttemptFacts, now: Now): Verdict {
  const { request, base, askedAll, replicas } = facts;
  const other = newestOf(ofOthers(answers, request));
  const isBaseNewest = base !== undefined && (other === undefined || compareVersions(base, other) > 0);
  const held = isBaseNewest ? base : other;
  if (!isBaseNewest && other !== undefined && holdersOf(other, answers) < majorityOf(replicas)) {
    // Left on one replica by a write that is repeated where nobody knows it, it would count twice if it were
    // built upon.
    if (!isComplete && !askedAll) return { type: "askAll" };
    return cannotTell("The write is stored on some replicas, and others hold what may not last");
  }
  if (decide(request.change, currentFor(request.change, held, now.wallMs), now.wallMs).type === "write")
    return { type: "decideAnew", held };
  return cannotTell("The write is stored on some replicas, and others hold what forbids it");
}

/** The answers without what the write left. */
function ofOthers(answers: readonly Answer[], request: WriteRequest): readonly Answer[] {
  return answers.map((answer) =>
    isOf(answer.reply.entry, request) ? { ...answer, reply: { ...answer.reply, entry: undefined } } : answer,
  );
}

/** How many counted replicas hold just this version. */
function holdersOf(entry: Entry, answers: readonly Answer[]): number {
  return answers.filter(
    ({ reply }) => reply.counts && reply.entry !== undefined && compareVersions(reply.entry, entry) === 0,
  ).length;
}

export function isSameValue(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}
