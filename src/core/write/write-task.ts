// One write, from request to answer and on until every natural replica has it or a hint.
//
//   ask ------> decide ------> issue ------> answered (acknowledged by enough counted replicas) ------> over
//
// - ask: only when the outcome depends on what is there and this node cannot tell alone, or when the write is
//   a repeated attempt, or has waited while the ring changed. A repeat first asks a majority whether they
//   know the operation, which also shuts out its earlier attempts; `earlier-attempts.ts` says what follows
//   from their answers. A value that an outcome depends on is one that a majority holds: nothing is built on
//   a version that might be lost.
// - decide: `decide.ts`.
// - issue: `write-round.ts` brings the version to all natural replicas. A replica that holds something newer
//   refuses: the same write goes out again with a higher version (a write whose outcome depends on the value
//   is decided anew).
//
// What is promised: an acknowledgement means that the mode's number of counted natural replicas stored it,
// under one ring. "no" means that no replica can have stored it; everything else that fails is "maybe".

import type { ErrorCode } from "../../base/errors.ts";
import type { RingId, Slot } from "../../base/ids.ts";
import { wallMsOf } from "../cluster/hybrid-clock.ts";
import type { Now } from "../machine.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { Entry, Outcome } from "../messages/values.ts";
import { isTooLate, knownBegunAt } from "../quorum/deadlines.ts";
import { type Answer, EVERYBODY_MS, ReadRound, type ReadRoundResult } from "../quorum/read-round.ts";
import type { TaskContext } from "../quorum/tasks.ts";
import { WriteRound, type WriteRoundOwner } from "../quorum/write-round.ts";
import { isNothing, type ReadResult, ReadTask } from "../read/read-task.ts";
import {
  currentFor,
  type Decision,
  decide,
  FOUND_NOTHING,
  needsCurrent,
  outcomeOf,
  rememberedOf,
} from "../replica/decide.ts";
import { NO_OPERATION } from "../replica/operations.ts";
import { compareVersions, isLive, isOf, isPrepared } from "../store/entry.ts";
import { judgeEarlierAttempts, leftNewerBehind } from "./earlier-attempts.ts";

/** A write is re-issued at most this often; each time it lost to a concurrent write of the same key. */
const ROUNDS_MAX = 16;

export type WriteResult =
  | { readonly status: "ok"; readonly outcome: Outcome }
  | {
      readonly status: "failed";
      readonly code: ErrorCode;
      readonly message: string;
      readonly applied: "no" | "maybe";
      readonly elsewhere: boolean;
    };

export interface WritePlan {
  readonly slot: Slot;
  readonly deadlineMs: number;
  /** Whether this node's own copy is known to be current. */
  readonly canDecideAlone: boolean;
  /**
   * Called instead of the listener when something newer has come between: whoever decided that may not have
   * known of this write. From then on it is somebody else's.
   *
   * @default it goes on by itself
   */
  readonly contested?: () => void;
}

/** Called exactly once; the task may go on for a while to see to the remaining replicas. */
export type WriteListener = (result: WriteResult, now: Now) => void;

/** See the top of the file. */
export class WriteTask implements WriteRoundOwner {
  readonly #context: TaskContext;
  readonly #request: WriteRequest;
  readonly #slot: Slot;
  readonly #deadlineMs: number;
  readonly #listener: WriteListener;
  readonly #canDecideAlone: boolean;
  readonly #contested: (() => void) | undefined;
  readonly #issue: WriteRound;
  /** The ring when it began, and when its replicas were last asked who knows this write. */
  #startRingId: RingId | undefined;
  #askedRingId: RingId | undefined;
  #outcome: Outcome = true;
  /** Some replica is known to have stored this write, by an earlier attempt. */
  #isStoredSomewhere = false;
  /** A replica that may hold this write, from this attempt or an earlier one, has not answered. */
  #mayBeLeft = false;
  /** What was issued last completes an earlier attempt's version. */
  #isCompletion = false;
  /** What the last decision was built on; and whether any replica held something newer than that. */
  #base: Entry | undefined;
  #wasOvertaken = false;
  /** The newest version that any replica was found to hold: what is issued goes above it. */
  #newestHeld = 0;
  /** Of a delete: all replicas have said that they hold no value, be it one that has expired. */
  #isNoValueHeld = false;
  #isAnswered = false;

  constructor(context: TaskContext, request: WriteRequest, plan: WritePlan, listener: WriteListener) {
    const { slot, deadlineMs, canDecideAlone, contested } = plan;
    this.#context = context;
    this.#request = request;
    this.#slot = slot;
    this.#deadlineMs = deadlineMs;
    this.#canDecideAlone = canDecideAlone;
    this.#contested = contested;
    this.#listener = listener;
    this.#issue = new WriteRound(context, { slot, deadlineMs, write: request.write }, this);
  }

  start(now: Now): void {
    const { change, attempt, opClient, opSeq } = this.#request;
    this.#startRingId = this.#context.view.ring?.id;
    this.#askedRingId = this.#startRingId;
    // A first attempt that is known already is a message that arrived twice.
    if (attempt > 1 || this.#context.replica.knows(opClient, opSeq)) this.#ask(now);
    else if (!needsCurrent(change) && this.#isInformed()) this.#decide(undefined, now);
    else if (this.#canDecideAlone) this.#decideAlone(now);
    else this.#readCurrent(now);
  }

  /**
   * Whether the versions that this node gives are above all that was acknowledged before. So they are where
   * its copy counts: it holds that, or hears of it from the replicas that refuse. One that is being filled
   * has to ask, for another that is may not refuse.
   */
  #isInformed(): boolean {
    return this.#request.write === "async" || this.#context.slots.counts(this.#slot);
  }

  // ---- ask

  /**
   * On this node's own copy, when it gave the version itself and the decision is to write: then it goes to a
   * majority. What another node gave may be here only, and shut out elsewhere by a repeat, which would then
   * be applied on top of what is built on it. A reason not to write may be such a version, too: others have
   * to share it.
   */
  #decideAlone(now: Now): void {
    const held = this.#context.store.peek(this.#slot, this.#request.key);
    const isOwn = held === undefined || held.origin === this.#context.origin;
    const isWrite =
      decide(this.#request.change, currentFor(this.#request.change, held, now.wallMs), now.wallMs).type ===
      "write";
    if ((isOwn && isWrite) || this.#request.write === "async") this.#decide(held, now);
    else this.#readCurrent(now);
  }

  /** What is there, held by a majority: a write is never built on a version that might still be lost. */
  #readCurrent(now: Now): void {
    const { change, write } = this.#request;
    if (change.type === "delete" && write !== "async") this.#lookForAny(now);
    else this.#readNewest(now);
  }

  /**
   * A delete of nothing needs no tombstone only when nobody holds anything: the majority may have evicted the
   * newest value, and another replica may have missed it and hold the one before, which would be all that is
   * left. And a delete of what has expired needs none only when nobody holds the value any more: by another
   * node's clock it may have a moment to live.
   */
  #lookForAny(now: Now): void {
    const { key } = this.#request;
    const request = {
      key,
      slot: this.#slot,
      mode: "quorum",
      ...NO_OPERATION,
      deadlineMs: this.#deadlineMs,
      wantsAll: true,
      patienceMs: EVERYBODY_MS,
    } as const;
    const heard = (result: ReadRoundResult, at: Now) => {
      const isTold = result.status === "ok" && result.isComplete;
      const entries = isTold ? result.answers.map(({ reply }) => reply.entry) : [];
      this.#isNoValueHeld = isTold && entries.every((entry) => entry?.value === undefined);
      if (isTold && entries.every((entry) => entry === undefined)) this.#succeed(false, at);
      else this.#readNewest(at);
    };
    new ReadRound(this.#context, request, heard).start(now);
  }

  #readNewest(now: Now): void {
    const mode = this.#request.write === "async" ? "degraded" : "quorum";
    const request = { key: this.#request.key, slot: this.#slot, mode, deadlineMs: this.#deadlineMs } as const;
    new ReadTask(this.#context, request, (result, at) => this.#haveRead(result, at)).start(now);
  }

  #haveRead(result: ReadResult, now: Now): void {
    if (result.status === "noQuorum") {
      this.#fail("ERR_NO_QUORUM", "No majority of the key's replicas can be reached", now);
    } else if (result.entry !== undefined && isPrepared(result.entry) && this.#contested !== undefined) {
      this.#contested();
    } else if (result.entry !== undefined && isOf(result.entry, this.#request)) {
      this.#haveReadOwn(result.entry, now);
    } else if (this.#askedRingId !== this.#context.view.ring?.id) {
      // Another attempt may have been made meanwhile. It has shut out this one where the ring before had its
      // replicas, and nowhere else.
      this.#ask(now);
    } else {
      this.#decide(result.entry, now);
    }
  }

  /**
   * An earlier issue of this very write was the newest, and reading has just completed it on a majority: not
   * on the others.
   */
  #haveReadOwn(stored: Entry, now: Now): void {
    if (leftNewerBehind(stored, this.#issued())) {
      this.#failMaybe("Another issue of this write was first", now);
      return;
    }
    const { change, opClient, opSeq } = this.#request;
    const remembered = [rememberedOf(stored), this.#context.replica.remembered(opClient, opSeq)];
    this.#outcome = outcomeOf(change, remembered);
    this.#issue.completed(stored, now);
  }

  /**
   * Does any replica know this operation? Everybody gets a moment to say so: a majority that a change of the
   * ring made may know nothing of what was written before it. `wantsAll`: a majority did not tell, and the
   * others get longer.
   */
  #ask(now: Now, wantsAll = false): void {
    const { key, opClient, opSeq, attempt, begunAt } = this.#request;
    const mode = this.#request.write === "async" ? "degraded" : "quorum";
    const request = {
      key,
      slot: this.#slot,
      mode,
      opClient,
      opSeq,
      attempt,
      begunAt: knownBegunAt(begunAt, now),
      deadlineMs: this.#deadlineMs,
      wantsAll: true,
      ...(wantsAll ? {} : { patienceMs: EVERYBODY_MS }),
    } as const;
    new ReadRound(this.#context, request, (result, at) => this.#asked(result, wantsAll, at)).start(now);
  }

  #asked(result: ReadRoundResult, askedAll: boolean, now: Now): void {
    if (result.status !== "ok") {
      this.#fail("ERR_NO_QUORUM", "No majority of the key's replicas can be reached", now);
      return;
    }
    const { ring } = this.#context.view;
    this.#askedRingId = ring?.id;
    this.#observe(result.answers, now);
    const facts = {
      request: this.#request,
      replicas: ring?.preferenceList(this.#slot).length ?? 0,
      isSameRing: this.#startRingId === ring?.id,
      askedAll,
      ...this.#issued(),
      base: this.#base,
      wasOvertaken: this.#wasOvertaken,
    };
    const verdict = judgeEarlierAttempts(result, facts, now);
    if (verdict.type !== "unknown" && verdict.type !== "done") this.#isStoredSomewhere = true;
    switch (verdict.type) {
      case "complete":
        this.#complete(verdict, now);
        break;
      case "done":
        this.#context.outbox.event({ type: "writeDeduplicated" });
        this.#succeed(verdict.outcome, now);
        break;
      case "replaced":
        this.#succeedReplaced(verdict, now);
        break;
      case "askAll":
        this.#ask(now, true);
        break;
      case "cannotTell":
        this.#failMaybe(verdict.message, now);
        break;
      case "decideAnew":
        this.#decide(verdict.held, now);
        break;
      case "unknown":
        if (needsCurrent(this.#request.change)) {
          this.#mayBeLeft = this.#isAnySilent(result);
          this.#readCurrent(now);
        } else {
          this.#decide(verdict.newest, now);
        }
        break;
    }
  }

  /**
   * Done, once what has replaced the write is on a majority: readers must never find what was there before
   * it.
   */
  #succeedReplaced({ by, outcome }: { readonly by: Entry; readonly outcome: Outcome }, now: Now): void {
    const { key } = this.#request;
    const request = { key, slot: this.#slot, mode: "quorum", deadlineMs: this.#deadlineMs } as const;
    const heard = (result: ReadResult, at: Now) => {
      if (result.status === "noQuorum") {
        this.#failMaybe("The write was replaced, and no majority of the key's replicas can be reached", at);
      } else if (result.entry === undefined || compareVersions(result.entry, by) !== 0) {
        this.#ask(at);
      } else {
        this.#context.outbox.event({ type: "writeDeduplicated" });
        this.#succeed(outcome, at);
      }
    };
    new ReadTask(this.#context, request, heard).start(now);
  }

  /** Whether somebody may hold this write and did not answer. */
  #isAnySilent({ answers, isComplete }: Extract<ReadRoundResult, { status: "ok" }>): boolean {
    if (this.#request.attempt > 1) return !isComplete;
    const answered = new Set(answers.map(({ member }) => member));
    return this.#issue.holders.values().some((member) => !answered.has(member));
  }

  #observe(answers: readonly Answer[], now: Now): void {
    for (const { reply } of answers) {
      this.#observeHeld(Math.max(reply.clearedVersion, reply.entry?.version ?? 0), now);
    }
  }

  #observeHeld(version: number, now: Now): void {
    this.#newestHeld = Math.max(this.#newestHeld, version);
    this.#context.clock.observe(version, now.wallMs);
  }

  #nextVersion(now: Now): number {
    return this.#context.clock.next(now.wallMs, this.#newestHeld);
  }

  /** What this attempt has given versions to. */
  #issued() {
    const { entry, holders } = this.#issue;
    return { issued: entry, isCompletion: this.#isCompletion, holders };
  }

  /** Finishes an earlier attempt under its own version. */
  #complete({ entry, outcome }: { readonly entry: Entry; readonly outcome: Outcome }, now: Now): void {
    this.#context.outbox.event({ type: "writeDeduplicated" });
    this.#outcome = outcome;
    this.#isCompletion = true;
    this.#issue.begin({ ...entry, opAttempt: this.#request.attempt }, entry.version, now);
  }

  // ---- decide

  /** @param held What is held under the key, be it a tombstone or expired. */
  #decide(held: Entry | undefined, now: Now): void {
    const { origin } = this.#context;
    const { change, key, opClient, opSeq, attempt } = this.#request;
    const decision = decide(change, currentFor(change, held, now.wallMs), now.wallMs);
    if (decision.type !== "write") {
      if (change.type === "delete" && this.#mayBeElsewhere(held)) this.#markDeleted(held?.version ?? 0, now);
      else this.#keep(decision, held, now);
      return;
    }
    if (isTooLate(this.#request.notAfter, now)) {
      this.#failTooLate(now);
      return;
    }
    const { value, format, expiresAt } = decision;
    if (held !== undefined) this.#observeHeld(held.version, now);
    this.#base = held;
    const version = this.#nextVersion(now);
    this.#outcome = decision.outcome;
    const entry = { key, version, origin, expiresAt, format, value, opClient, opSeq, opAttempt: attempt };
    this.#issue.begin(entry, needsCurrent(change) ? (held?.version ?? 0) : version - 1, now);
  }

  /**
   * Whether another replica may have what a delete has not found: somebody holds something or cannot be
   * asked, or what has expired has a moment to live by another clock. Of others an asynchronous delete knows
   * only whether this node has ever forgotten anything in the slot.
   */
  #mayBeElsewhere(held: Entry | undefined): boolean {
    if (this.#request.write === "async")
      return held !== undefined || this.#context.store.floor(this.#slot) > 0;
    return isNothing(held) || held?.value !== undefined || !this.#isNoValueHeld;
  }

  /** Nothing is to be written. */
  #keep(decision: Exclude<Decision, { type: "write" }>, held: Entry | undefined, now: Now): void {
    if (this.#mayComeUp(held, now)) {
      this.#isStoredSomewhere = true;
      this.#failMaybe("A replica that does not answer may have stored this write", now);
      return;
    }
    if (decision.type === "keep") {
      this.#answer({ status: "ok", outcome: decision.outcome }, now);
    } else {
      const { code, message } = decision;
      this.#answer({ status: "failed", code, message, applied: "no", elsewhere: false }, now);
    }
    this.#issue.end(now);
  }

  /**
   * Whether what was left on a replica that does not answer may be newer than the reason for not writing:
   * readers would find it although the answer was no. An earlier attempt has seen a reason from long before
   * the call, and issued nothing.
   */
  #mayComeUp(held: Entry | undefined, now: Now): boolean {
    const { attempt, begunAt, write } = this.#request;
    if (!this.#mayBeLeft || write === "async") return false;
    if (attempt === 1) return true;
    if (held === undefined) return false;
    const endedMs = isLive(held, now.wallMs) ? 0 : held.expiresAt;
    const ageMs = now.wallMs - Math.max(wallMsOf(held.version), endedMs);
    return ageMs <= now.monoMs - knownBegunAt(begunAt, now) + this.#context.options.clockSkewMsMax;
  }

  /** A tombstone, although nothing was found; over what a clear left (0 for none). */
  #markDeleted(over: number, now: Now): void {
    const { origin } = this.#context;
    const { key, opClient, opSeq, attempt, notAfter } = this.#request;
    if (isTooLate(notAfter, now)) {
      this.#failTooLate(now);
      return;
    }
    this.#observeHeld(over, now);
    this.#base = undefined;
    this.#outcome = false;
    const version = this.#nextVersion(now);
    const tombstone = {
      key,
      version,
      origin,
      expiresAt: 0,
      format: FOUND_NOTHING,
      value: undefined,
    } as const;
    // An asynchronous one has asked nobody what is there: it goes over all that is older.
    const isBlind = this.#request.write === "async";
    this.#issue.begin(
      { opClient, opSeq, opAttempt: attempt, ...tombstone },
      isBlind ? version - 1 : over,
      now,
    );
  }

  // ---- issue

  acknowledged(now: Now): void {
    this.#answer({ status: "ok", outcome: this.#outcome }, now);
  }

  overtaken(heldVersion: number, now: Now): void {
    this.#wasOvertaken = true;
    this.#observeHeld(heldVersion, now);
  }

  fenced(now: Now): void {
    this.#failMaybe("Another attempt of this write took over", now);
  }

  late(now: Now): void {
    this.#failMaybe("Not enough replicas acknowledged the write in time", now);
  }

  outdated(now: Now): void {
    const issue = this.#issue;
    if (issue.count >= ROUNDS_MAX) {
      this.#failMaybe("Too many concurrent writes of this key", now);
      return;
    }
    this.#context.outbox.event({ type: "writeReissued" });
    // What was issued, by this attempt or an earlier one, may have been stored, seen and overwritten since:
    // writing it once more would undo what came after.
    const mustAsk = this.#isCompletion || issue.holders.size > 0 || this.#request.attempt > 1;
    const isContested = (mustAsk && this.#request.write !== "async") || this.#meetsPrepared();
    if (isContested && this.#contested !== undefined) {
      issue.abandon();
      this.#contested();
      return;
    }
    if (mustAsk || needsCurrent(this.#request.change)) {
      issue.abandon();
      if (mustAsk) this.#ask(now);
      else this.#readCurrent(now);
      return;
    }
    if (isTooLate(this.#request.notAfter, now)) {
      this.#failTooLate(now);
      return;
    }
    const version = this.#nextVersion(now);
    issue.begin({ ...issue.entry!, version, origin: this.#context.origin }, version - 1, now);
  }

  /** Whether this node's copy is held for a transaction: a higher version would be refused as well. */
  #meetsPrepared(): boolean {
    const held = this.#context.store.head(this.#slot, this.#request.key);
    return held !== undefined && isPrepared(held);
  }

  // ---- answer

  #succeed(outcome: Outcome, now: Now): void {
    this.#answer({ status: "ok", outcome }, now);
    this.#issue.end(now);
  }

  #fail(code: ErrorCode, message: string, now: Now): void {
    const applied = this.#isStoredSomewhere || this.#issue.wasSent ? "maybe" : "no";
    this.#answer(
      {
        status: "failed",
        code: applied === "maybe" ? "ERR_TIMEOUT" : code,
        message,
        applied,
        elsewhere: true,
      },
      now,
    );
    this.#issue.end(now);
  }

  /**
   * The caller has moved on, and what it or others did since must not be overwritten: from the last instant
   * on no version is given to this write any more. One that was given before may still be completed.
   */
  #failTooLate(now: Now): void {
    this.#fail("ERR_TIMEOUT", "The caller stopped waiting before the write could be decided", now);
  }

  #failMaybe(message: string, now: Now): void {
    this.#fail("ERR_TIMEOUT", message, now);
  }

  #answer(result: WriteResult, now: Now): void {
    if (this.#isAnswered) return;
    this.#isAnswered = true;
    this.#listener(result, now);
  }
}
