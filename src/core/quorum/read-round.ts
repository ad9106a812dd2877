// Collects what the replicas of one key hold. Reads, conditional writes and repeated writes all begin with
// it.
//
// All of the key's replicas that can be reached are asked at once. A replica that is warming answers what it
// has, and its answer does not count. It is asked again until the deadline, as is a replica that uses another
// ring: both states pass.
//
// How long to wait:
// - `quorum`: for a majority of answers that count. With `wantsAll`, for the other replicas as well, up to
//   the replica timeout.
// - `degraded`, for reads of mode `one` with replicas missing: the same, but one answer that counts will do
//   once the replica timeout has passed or nobody is left to wait for, a replica that uses another ring
//   included.
//
// Nobody writes back after a `degraded` read. So where one of a majority holds something and another holds
// nothing, the last replicas get a moment longer: the one that holds nothing may have evicted a newer
// version.
//
// With `promise` all are asked to promise a version, too (`write/proposer.ts`). The first that has
// promised or holds something newer ends it.
//
// Newcomers to a slot cannot know a write that was stored before the ring changed. So the replicas of the
// ring before are asked as well, those that lost the slot included. Once a majority of them has answered, the
// answers of newcomers count towards the majority of the present ring. Then no majority of either ring can
// have stored the write without one of the answers saying so.

import type { MemberId, RingId, Slot } from "../../base/ids.ts";
import { majorityOf, toPeerBegunAt } from "../cluster/cluster-view.ts";
import type { Now } from "../machine.ts";
import type { PromiseReply, PromiseRequest, ReadReplicaReply } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import { compareVersions, type EntryVersion, isTombstone } from "../store/entry.ts";
import type { Registration, Task, TaskContext } from "./tasks.ts";

/**
 * The pause before a replica that could not answer properly is asked again. It doubles each time: waiting
 * must not become load.
 */
export const ASK_AGAIN_MS = 25;
const ASK_AGAIN_DOUBLINGS_MAX = 3;

/**
 * Longest wait for the last replica when a majority is not enough. Well within the time that a caller gives
 * one attempt.
 */
export const EVERYBODY_MS = 20;

/** The pause before the next round of asking, after so many rounds. */
export function askAgainMs(rounds: number): number {
  return ASK_AGAIN_MS * 2 ** Math.min(rounds, ASK_AGAIN_DOUBLINGS_MAX);
}

export interface ReadRoundRequest {
  readonly key: string;
  readonly slot: Slot;
  readonly mode: "quorum" | "degraded";
  /** 0: do not ask about an operation. */
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  /** When the operation began, in this node's monotonic clock; 0 without one. */
  readonly begunAt: number;
  readonly deadlineMs: number;
  /** Members whose answers are used but do not count, besides those that say so themselves. */
  readonly except?: ReadonlySet<MemberId>;
  /** Whether to wait for the other replicas too, within the replica timeout, once a majority has answered. */
  readonly wantsAll?: boolean;
  /** Milliseconds for which the other replicas are waited for. @default the replica timeout */
  readonly patienceMs?: number;
  /** The version that they are to promise. @default none */
  readonly promise?: EntryVersion & Pick<PromiseRequest, "others">;
}

/** One replica's answer. */
export interface Answer {
  readonly member: MemberId;
  readonly reply: ReadReplicaReply | PromiseReply;
}

export type ReadRoundResult =
  | {
      readonly status: "ok";
      readonly answers: readonly Answer[];
      /** The newest version anybody holds, be it a tombstone or expired; `undefined` when there is none. */
      readonly newest: Entry | undefined;
      /**
       * What the replicas that lost the slot with the present ring know of the operation. Only asked when
       * there are newcomers.
       */
      readonly formers: readonly Answer[];
      /** Whether every replica of the key answered, also those that do not count. */
      readonly isComplete: boolean;
    }
  /** Not promised: `version` is held, or promised to somebody else. */
  | { readonly status: "outbid"; readonly version: number }
  | { readonly status: "noQuorum" };

/** Runs until `done` is called, exactly once. */
export class ReadRound implements Task {
  registration: Registration | undefined;
  readonly #context: TaskContext;
  readonly #request: ReadRoundRequest;
  readonly #done: (result: ReadRoundResult, now: Now) => void;
  readonly #answers = new Map<MemberId, Answer["reply"]>();
  readonly #formerAnswers = new Map<MemberId, Answer["reply"]>();
  /** Members that were asked and have not answered. */
  readonly #waiting = new Set<MemberId>();
  #list: readonly MemberId[] = [];
  /** The slot's replicas under the ring before. */
  #previousList: readonly MemberId[] = [];
  #id = 0;
  #settleMs = 0;
  #everybodyMs = 0;
  #askedMs = Number.NEGATIVE_INFINITY;
  /** Rounds of asking after the first. */
  #rounds = 0;
  /**
   * This node answered itself while it may have missed writes. That answer is not enough alone, and is asked
   * for again.
   */
  #isOwnOutdated = false;
  #isOver = false;

  constructor(
    context: TaskContext,
    request: ReadRoundRequest,
    done: (result: ReadRoundResult, now: Now) => void,
  ) {
    this.#context = context;
    this.#request = request;
    this.#done = done;
  }

  start(now: Now): void {
    this.#everybodyMs = now.monoMs + EVERYBODY_MS;
    this.#settleMs = now.monoMs + (this.#request.patienceMs ?? this.#context.options.replicaTimeoutMs);
    this.ringChanged(now);
  }

  /** Answers given under another ring do not count, so everybody is asked anew. */
  ringChanged(now: Now): void {
    const { ring, previousRing } = this.#context.view;
    this.#answers.clear();
    this.#formerAnswers.clear();
    this.#waiting.clear();
    this.#list = ring?.preferenceList(this.#request.slot) ?? [];
    this.#previousList = previousRing?.preferenceList(this.#request.slot) ?? [];
    this.#id = this.#context.register(this);
    this.#askedMs = now.monoMs;
    this.#ask(now);
  }

  readReplied(from: MemberId, reply: Answer["reply"], now: Now): void {
    if (!this.#waiting.delete(from)) return;
    if (this.#list.includes(from)) this.#answers.set(from, reply);
    else this.#formerAnswers.set(from, reply);
    this.#askFormers(now);
    this.#maybeFinish(now);
  }

  memberLost(member: MemberId, now: Now): void {
    if (this.#waiting.delete(member)) this.#maybeFinish(now);
  }

  /** Its promise went with its memory. */
  memberRestarted(member: MemberId, now: Now): void {
    if (this.#request.promise !== undefined && this.#answers.delete(member)) this.#ask(now);
  }

  timer(now: Now): void {
    if (now.monoMs >= this.#request.deadlineMs) {
      this.#finish({ status: "noQuorum" }, now);
      return;
    }
    if (now.monoMs >= this.#silentAtMs()) {
      // After such a silence the question may have been lost.
      this.#waiting.clear();
      this.#askedMs = now.monoMs;
    }
    this.#rounds++;
    for (const [member, reply] of this.#formerAnswers) if (!reply.counts) this.#formerAnswers.delete(member);
    this.#ask(now);
  }

  /** Asks every usable replica that has given no answer that counts, unless one is on its way. */
  #ask(now: Now): void {
    const { view, isBehind } = this.#context;
    const ring = view.ring;
    if (ring !== undefined) {
      for (const member of this.#list) {
        const answer = this.#answers.get(member);
        const isAnswered = answer?.counts === true && !(member === view.self && this.#isOwnOutdated);
        if (this.#waiting.has(member) || isAnswered || !view.isUsable(member)) continue;
        if (member === view.self) this.#isOwnOutdated = isBehind();
        this.#askMember(member, ring.id, now);
      }
      this.#askFormers(now);
    }
    this.#maybeFinish(now);
  }

  /** Where there are newcomers: asks every replica that lost the slot with the present ring, once a round. */
  #askFormers(now: Now): void {
    const { view } = this.#context;
    if (this.#request.opClient === 0 || view.previousRing === undefined) return;
    if (![...this.#answers.values()].some(({ isNewcomer, counts }) => isNewcomer && counts)) return;
    for (const member of this.#previousList) {
      const isAsked = this.#waiting.has(member) || this.#formerAnswers.has(member);
      if (isAsked || this.#list.includes(member) || !view.isUsable(member)) continue;
      this.#askMember(member, view.previousRing.id, now);
    }
  }

  /** This node's own answer comes at once. */
  #askMember(member: MemberId, ringId: RingId, now: Now): void {
    const { view, outbox, replica, acceptor } = this.#context;
    const { key, opClient, opSeq, attempt, promise } = this.#request;
    const isOwn = member === view.self;
    const isFormer = !this.#list.includes(member);
    const begunAt = isOwn ? this.#request.begunAt : toPeerBegunAt(view, member, this.#request.begunAt);
    const id = this.#id;
    const message = { kind: "read", id, ringId, key, opClient, opSeq, attempt, begunAt } as const;
    // Who lost the slot stores nothing in it any more.
    const promising =
      promise === undefined || isFormer
        ? undefined
        : ({ kind: "promise", id, ringId, key, opClient, opSeq, attempt, begunAt, ...promise } as const);
    if (isOwn) {
      const reply = promising === undefined ? replica.read(message) : acceptor.promise(promising, now);
      (isFormer ? this.#formerAnswers : this.#answers).set(member, reply);
    } else {
      this.#waiting.add(member);
      outbox.peer(member, promising ?? message);
    }
  }

  /** How many of the answers count towards a majority. The top of the file has the rule for newcomers. */
  #countOf(counting: readonly Answer[]): number {
    const vouching = counting.filter(({ reply }) => !reply.isNewcomer);
    if (vouching.length === counting.length) return counting.length;
    const stayed = vouching.filter(({ member }) => this.#previousList.includes(member)).length;
    const formers = this.#formers().filter(({ reply }) => reply.counts && !reply.isNewcomer).length;
    const isClosed = stayed + formers >= majorityOf(this.#previousList.length);
    return isClosed ? counting.length : vouching.length;
  }

  #formers(): readonly Answer[] {
    return [...this.#formerAnswers].map(([member, reply]) => ({ member, reply }));
  }

  #maybeFinish(now: Now): void {
    if (this.#isOver) return;
    const refusedBy = this.#refusedBy();
    if (refusedBy > 0) {
      this.#finish({ status: "outbid", version: refusedBy }, now);
      return;
    }
    const answers = this.#usefulAnswers();
    const counting = answers.filter(
      ({ member, reply }) => reply.counts && !this.#request.except?.has(member),
    );
    const counted = this.#countOf(counting);
    const untilMs = this.#patientUntilMs(answers);
    if (this.#list.length > 0 && this.#isEnough(counted, counting.length, untilMs, now)) {
      this.#finish(
        {
          status: "ok",
          answers,
          newest: newestOf(answers),
          formers: this.#formers(),
          isComplete: answers.length === this.#list.length,
        },
        now,
      );
      return;
    }
    const mayStillDo = counted + this.#waiting.size >= majorityOf(this.#list.length);
    const isSettling = now.monoMs < untilMs && counted >= majorityOf(this.#list.length);
    const silentMs = isSettling ? Math.min(untilMs, this.#silentAtMs()) : this.#silentAtMs();
    const nextMs = mayStillDo ? silentMs : now.monoMs + askAgainMs(this.#rounds);
    this.#context.wake(this, Math.min(Math.max(nextMs, now.monoMs + 1), this.#request.deadlineMs));
  }

  /** The newest version for which somebody has refused a promise; 0 for none. */
  #refusedBy(): number {
    if (this.#request.promise === undefined) return 0;
    let newest = 0;
    for (const reply of this.#answers.values())
      if (reply.kind === "promised") newest = Math.max(newest, reply.refusedBy);
    return newest;
  }

  /** The moment from which on replicas that have not answered count as silent. */
  #silentAtMs(): number {
    return (
      this.#askedMs +
      this.#context.options.replicaTimeoutMs * 2 ** Math.min(this.#rounds, ASK_AGAIN_DOUBLINGS_MAX)
    );
  }

  /** The moment until which the last replicas are waited for although a majority has answered. */
  #patientUntilMs(answers: readonly Answer[]): number {
    if (this.#request.wantsAll === true) return this.#settleMs;
    const isAnyWithout = answers.some(({ reply }) => reply.entry === undefined);
    const isDivided = this.#request.mode === "degraded" && isAnyWithout && newestOf(answers) !== undefined;
    return isDivided ? this.#everybodyMs : Number.NEGATIVE_INFINITY;
  }

  #isEnough(counted: number, answered: number, untilMs: number, now: Now): boolean {
    const isHeard = this.#waiting.size === 0;
    if (counted >= majorityOf(this.#list.length)) return isHeard || now.monoMs >= untilMs;
    const isSettled = (isHeard && !this.#isChangingRing()) || now.monoMs >= this.#settleMs;
    return this.#request.mode === "degraded" && isSettled && answered > 0 && !this.#isOnlyOwnAndOutdated();
  }

  /**
   * Whether a replica has not taken in the present ring yet, or is further. It will answer in a moment, and
   * may be the one that has what the others lack.
   */
  #isChangingRing(): boolean {
    for (const { status } of this.#answers.values()) if (status === "ring") return true;
    return false;
  }

  /**
   * A copy that may have missed writes is not enough alone. The others come back, or are given up, within
   * seconds. Where only the slot is in doubt, nobody is waited for but who can be reached: the others may be
   * gone for long.
   */
  #isOnlyOwnAndOutdated(): boolean {
    const { view, slots } = this.#context;
    const isInDoubt = slots.needsRepair(this.#request.slot) && this.#waiting.size > 0;
    if (!this.#isOwnOutdated && !isInDoubt) return false;
    for (const [member, reply] of this.#answers) if (reply.counts && member !== view.self) return false;
    return true;
  }

  #usefulAnswers(): readonly Answer[] {
    const answers: Answer[] = [];
    for (const [member, reply] of this.#answers) if (reply.status === "ok") answers.push({ member, reply });
    return answers;
  }

  #finish(result: ReadRoundResult, now: Now): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#context.forget(this);
    this.#done(result, now);
  }
}

/**
 * The newest entry among the answers, unless one of them knows of a later clear. Of one version a tombstone
 * wins: who has one knows that the value has expired or was invalidated.
 */
export function newestOf(answers: readonly Answer[]): Entry | undefined {
  let newest: Entry | undefined;
  let cleared = 0;
  for (const { reply } of answers) {
    cleared = Math.max(cleared, reply.clearedVersion);
    const { entry } = reply;
    if (entry === undefined) continue;
    const order = newest === undefined ? 1 : compareVersions(entry, newest);
    if (order > 0 || (order === 0 && isTombstone(entry))) newest = entry;
  }
  return newest !== undefined && newest.version > cleared ? newest : undefined;
}
