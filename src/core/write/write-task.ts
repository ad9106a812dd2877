// A Dynamo-style quorum write without Paxos (paths 2 to 4 in `coordinator/write-router.ts`). It runs until
// every replica has the write or a hint.
//
//   ask --> decide --> replicate --> answered (acknowledged by enough in-sync replicas) --> finished
//
// - ask: only if the write depends on the current value and the local copy is not enough, if it is a retry,
//   or if it waited through a ring change. A retry first asks a majority whether they know the operation,
//   which also fences its earlier attempts; `earlier-attempts.ts` interprets the replies. A conditional write
//   is based on a value that a majority holds, never on a version that might be lost.
// - decide: `replica/decide.ts`.
// - replicate: `quorum/write-round.ts` sends the version to all replicas. If one holds a newer version and
//   rejects it, the write is sent again with a higher version (a conditional write is decided again).
//
// Guarantees: an acknowledgement means that as many in-sync replicas as the mode requires stored the write,
// under one ring. `applied: "no"` means that no replica can have stored it; every other failure is "maybe".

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

/**
 * Replication rounds of one write. Each lost to a concurrent write of the key; at the bound the write fails.
 */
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
   * Hands the write over to Paxos. Called instead of the listener when a newer version intervened, whose
   * writer may not have seen this write, or when a transaction has prepared the key.
   *
   * @default the task continues by itself
   */
  readonly contested?: () => void;
}

/** Called exactly once; the task may keep replicating to the remaining replicas afterwards. */
export type WriteListener = (result: WriteResult, now: Now) => void;

/** Coordinates one attempt of a write without Paxos, and reports the result to its listener. */
export class WriteTask implements WriteRoundOwner {
  readonly #context: TaskContext;
  readonly #request: WriteRequest;
  readonly #slot: Slot;
  readonly #deadlineMs: number;
  readonly #listener: WriteListener;
  readonly #canDecideAlone: boolean;
  readonly #contested: (() => void) | undefined;
  readonly #round: WriteRound;
  /** The ring when the task started, and when the replicas were last asked whether they know this write. */
  #startRingId: RingId | undefined;
  #askedRingId: RingId | undefined;
  #outcome: Outcome = true;
  /** Some replica is known to have stored this write, by an earlier attempt. */
  #isStoredSomewhere = false;
  /** A replica that may hold this write, from this attempt or an earlier one, has not answered. */
  #mayBeLeft = false;
  /** Whether the latest round completes an earlier attempt's version. */
  #isCompletion = false;
  /** What the last decision was built on; and whether any replica held something newer than that. */
  #base: Entry | undefined;
  #wasOvertaken = false;
  /** The newest version that any replica was found to hold. New versions go above it. */
  #newestHeld = 0;
  /** For a delete: all replicas reported that they hold no value, not even an expired one. */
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
    this.#round = new WriteRound(context, { slot, deadlineMs, write: request.write }, this);
  }

  start(now: Now): void {
    const { change, attempt, opClient, opSeq } = this.#request;
    this.#startRingId = this.#context.view.ring?.id;
    this.#askedRingId = this.#startRingId;
    // A first attempt that this node already knows is a duplicate message.
    if (attempt > 1 || this.#context.replica.knows(opClient, opSeq)) this.#ask(now);
    else if (!needsCurrent(change) && this.#isInformed()) this.#decide(undefined, now);
    else if (this.#canDecideAlone) this.#decideAlone(now);
    else this.#readCurrent(now);
  }

  /**
   * Whether this node's versions will be above all acknowledged writes without a read. True for an in-sync
   * replica: it holds those writes, or learns of them from rejections. A replica that is still copying the
   * slot must read first, because another such replica may not reject an old version.
   */
  #isInformed(): boolean {
    return this.#request.write === "async" || this.#context.slots.counts(this.#slot);
  }

  // ---- ask

  /**
   * Decides on the local copy if this node wrote that version and the result is a write, which then goes to a
   * majority. Another node's version may exist only here and be fenced elsewhere by a retry, which would then
   * be applied a second time. A result that writes nothing could rest on such a version too, so it needs a
   * quorum read.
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

  /** Reads the current entry from a majority: a write is never based on a version that might be lost. */
  #readCurrent(now: Now): void {
    const { change, write } = this.#request;
    if (change.type === "delete" && write !== "async") this.#probeBeforeDelete(now);
    else this.#readNewest(now);
  }

  /**
   * Asks all replicas before a delete. A delete of a missing key needs no tombstone only if no replica has an
   * entry: the majority may have evicted the newest value, while another replica missed it and holds the
   * previous one. A delete of an expired key needs none only if no replica still holds the value, which may
   * be live by another node's clock.
   */
  #probeBeforeDelete(now: Now): void {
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
      const hasAllReplies = result.status === "ok" && result.isComplete;
      const entries = hasAllReplies ? result.answers.map(({ reply }) => reply.entry) : [];
      this.#isNoValueHeld = hasAllReplies && entries.every((entry) => entry?.value === undefined);
      if (hasAllReplies && entries.every((entry) => entry === undefined)) this.#succeed(false, at);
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
      // Another attempt may have run meanwhile. It fenced this one only on the previous ring's replicas.
      this.#ask(now);
    } else {
      this.#decide(result.entry, now);
    }
  }

  /**
   * Handles a read that returned an earlier round of this very write. Read repair has completed that version
   * on a majority, but not on the remaining replicas.
   */
  #haveReadOwn(stored: Entry, now: Now): void {
    if (leftNewerBehind(stored, this.#sent())) {
      this.#failMaybe("An earlier replication round of this write was stored first", now);
      return;
    }
    const { change, opClient, opSeq } = this.#request;
    const remembered = [rememberedOf(stored), this.#context.replica.remembered(opClient, opSeq)];
    this.#outcome = outcomeOf(change, remembered);
    this.#round.completed(stored, now);
  }

  /**
   * Asks the replicas whether they know this operation. All get a short time to reply, because a majority
   * formed by a ring change may know nothing of earlier writes. With `wantsAll`, a majority was inconclusive
   * and the rest get longer.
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
      ...this.#sent(),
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
   * Succeeds once the entry that replaced the write is on a majority, so that no reader can find the value
   * from before the write.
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

  /** Whether a replica that may hold this write did not reply. */
  #isAnySilent({ answers, isComplete }: Extract<ReadRoundResult, { status: "ok" }>): boolean {
    if (this.#request.attempt > 1) return !isComplete;
    const answered = new Set(answers.map(({ member }) => member));
    return this.#round.holders.values().some((member) => !answered.has(member));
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

  /** The entry that this attempt sent last, and the replicas that may hold one of its versions. */
  #sent() {
    const { entry, holders } = this.#round;
    return { issued: entry, isCompletion: this.#isCompletion, holders };
  }

  /** Finishes an earlier attempt under its own version. */
  #complete({ entry, outcome }: { readonly entry: Entry; readonly outcome: Outcome }, now: Now): void {
    this.#context.outbox.event({ type: "writeDeduplicated" });
    this.#outcome = outcome;
    this.#isCompletion = true;
    this.#round.begin({ ...entry, opAttempt: this.#request.attempt }, entry.version, now);
  }

  // ---- decide

  /** @param held The key's current entry, even if it is a tombstone or has expired. */
  #decide(held: Entry | undefined, now: Now): void {
    const { origin } = this.#context;
    const { change, key, opClient, opSeq, attempt } = this.#request;
    const decision = decide(change, currentFor(change, held, now.wallMs), now.wallMs);
    if (decision.type !== "write") {
      if (change.type === "delete" && this.#mayBeElsewhere(held))
        this.#writeTombstone(held?.version ?? 0, now);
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
    this.#round.begin(entry, needsCurrent(change) ? (held?.version ?? 0) : version - 1, now);
  }

  /**
   * Whether another replica may hold a value that a delete did not find: a replica has an entry or is
   * unreachable, or the expired value is still live by another clock. An `async` delete asks no other
   * replica, and knows only whether this node has ever purged an entry of the slot.
   */
  #mayBeElsewhere(held: Entry | undefined): boolean {
    if (this.#request.write === "async")
      return held !== undefined || this.#context.store.floor(this.#slot) > 0;
    return isNothing(held) || held?.value !== undefined || !this.#isNoValueHeld;
  }

  /** Nothing is to be written. */
  #keep(decision: Exclude<Decision, { type: "write" }>, held: Entry | undefined, now: Now): void {
    if (this.#mayResurface(held, now)) {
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
    this.#round.end(now);
  }

  /**
   * Whether a version left on a silent replica may be newer than the entry that made the write a no-op.
   * Readers could then find a write that was reported as not applied. If that entry dates from well before
   * the call, earlier attempts saw it too and sent nothing.
   */
  #mayResurface(held: Entry | undefined, now: Now): boolean {
    const { attempt, begunAt, write } = this.#request;
    if (!this.#mayBeLeft || write === "async") return false;
    if (attempt === 1) return true;
    if (held === undefined) return false;
    const endedMs = isLive(held, now.wallMs) ? 0 : held.expiresAt;
    const ageMs = now.wallMs - Math.max(wallMsOf(held.version), endedMs);
    return ageMs <= now.monoMs - knownBegunAt(begunAt, now) + this.#context.options.clockSkewMsMax;
  }

  /** Writes a tombstone although no value was found. `over` is the version that a clear left, or 0. */
  #writeTombstone(over: number, now: Now): void {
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
    // An `async` delete has not read the other replicas, so it overwrites any older version.
    const isBlind = this.#request.write === "async";
    this.#round.begin(
      { opClient, opSeq, opAttempt: attempt, ...tombstone },
      isBlind ? version - 1 : over,
      now,
    );
  }

  // ---- replicate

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
    const round = this.#round;
    if (round.count >= ROUNDS_MAX) {
      this.#failMaybe("Too many concurrent writes of this key", now);
      return;
    }
    this.#context.outbox.event({ type: "writeReissued" });
    // A version from this or an earlier attempt may have been stored, read and overwritten since. Writing it
    // again would undo the later writes.
    const mustAsk = this.#isCompletion || round.holders.size > 0 || this.#request.attempt > 1;
    const isContested = (mustAsk && this.#request.write !== "async") || this.#meetsPrepared();
    if (isContested && this.#contested !== undefined) {
      round.abandon();
      this.#contested();
      return;
    }
    if (mustAsk || needsCurrent(this.#request.change)) {
      round.abandon();
      if (mustAsk) this.#ask(now);
      else this.#readCurrent(now);
      return;
    }
    if (isTooLate(this.#request.notAfter, now)) {
      this.#failTooLate(now);
      return;
    }
    const version = this.#nextVersion(now);
    round.begin({ ...round.entry!, version, origin: this.#context.origin }, version - 1, now);
  }

  /** Whether a transaction has prepared the local copy, so that a higher version would be rejected too. */
  #meetsPrepared(): boolean {
    const held = this.#context.store.head(this.#slot, this.#request.key);
    return held !== undefined && isPrepared(held);
  }

  // ---- answer

  #succeed(outcome: Outcome, now: Now): void {
    this.#answer({ status: "ok", outcome }, now);
    this.#round.end(now);
  }

  #fail(code: ErrorCode, message: string, now: Now): void {
    const applied = this.#isStoredSomewhere || this.#round.wasSent ? "maybe" : "no";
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
    this.#round.end(now);
  }

  /**
   * Fails a write whose deadline has passed. The caller has moved on and later writes must not be
   * overwritten, so this one gets no new version. A version assigned earlier may still be completed.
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
