// Conditional writes and retries without Paxos, in mode `async` or while a 0.1.0 node is in the ring: read,
// then decide, then replicate. An unconditional write also comes here if it must read after all: its
// coordinator is still copying the slot, or it was rejected after a replica may have stored it and cannot
// move to Paxos.
//
// - ask: a retry, or a write that waited through a ring change, first asks a majority whether they know the
//   operation, which also makes them reject its earlier attempts; `retry-deduplication.ts` interprets the
//   replies. A conditional write is based on a value that a majority holds, never on a version that might be
//   lost.
// - decide: `replica/write-rules.ts`.
// - replicate: `write/quorum-write.ts`. If replicas reject the version, the write is decided again.

import type { RingId, Slot } from "../../../base/ids.ts";
import { wallMsOf } from "../../cluster/hybrid-clock.ts";
import type { WriteRequest } from "../../messages/requests.ts";
import type { Entry, Outcome } from "../../messages/values.ts";
import { knownBegunAt } from "../../quorum/deadlines.ts";
import type { TaskContext } from "../../quorum/in-flight-tasks.ts";
import {
  type Answer,
  LAST_REPLICA_WAIT_MS,
  ReadRound,
  type ReadRoundResult,
} from "../../quorum/read-round.ts";
import { isNothing, type ReadResult, ReadTask } from "../../read/quorum-read.ts";
import {
  currentFor,
  decide,
  FOUND_NOTHING,
  needsCurrent,
  outcomeOf,
  rememberedOf,
} from "../../replica/write-rules.ts";
import type { Now } from "../../state-machine.ts";
import { compareVersions, isLive, isPrepared, isWrittenBy } from "../../store/entry.ts";
import { type Probed, probeBeforeDelete } from "../delete-probe.ts";
import type { QuorumWrite, Recheck } from "../quorum-write.ts";
import { REASONS } from "../write-result.ts";
import { judgeEarlierAttempts, leftNewerBehind } from "./retry-deduplication.ts";

/** A delete's decision when it found no value but another replica may hold one. */
const TOMBSTONE = Object.freeze({
  type: "write",
  outcome: false,
  value: undefined,
  format: FOUND_NOTHING,
  expiresAt: 0,
} as const);

/** Reads what one attempt of a write depends on, and decides what its {@link QuorumWrite} replicates. */
export class NoPaxosWrite {
  readonly #context: TaskContext;
  readonly #write: QuorumWrite;
  readonly #request: WriteRequest;
  readonly #slot: Slot;
  readonly #deadlineMs: number;
  /** The ID of the ring under which this write started, or last asked the replicas about earlier attempts. */
  #askedRingId: RingId | undefined;
  /** A replica that may hold this write, from this attempt or an earlier one, has not answered. */
  #mayBeLeft = false;
  /** The entry that the last decision was based on. */
  #base: Entry | undefined;
  /** For a delete: all replicas reported that they hold no value, not even an expired one. */
  #isNoValueHeld = false;

  constructor(context: TaskContext, write: QuorumWrite) {
    this.#context = context;
    this.#write = write;
    this.#request = write.request;
    this.#slot = write.plan.slot;
    this.#deadlineMs = write.plan.deadlineMs;
    this.#askedRingId = write.startRingId;
  }

  /** @param canDecideAlone Whether this node's own copy is known to be current. */
  start(canDecideAlone: boolean, now: Now): void {
    const { attempt, opClient, opSeq } = this.#request;
    // If this node has already stored the operation, even a first attempt is handled as a retry.
    if (attempt > 1 || this.#context.replica.knows(opClient, opSeq)) this.#ask(now);
    else if (canDecideAlone) this.#decideAlone(now);
    else this.#readCurrent(now);
  }

  /** Continues after replicas rejected the write, which may have started as a blind write. */
  recheck(what: Recheck, now: Now): void {
    if (what === "operation") this.#ask(now);
    else this.#readCurrent(now);
  }

  /**
   * Evaluates the write against the local copy, without a quorum read, when that is safe: this node wrote the
   * local version, and the result is a write, which a majority will check. A version from another node may be
   * the leftover of an abandoned attempt, and building on it could apply that write twice.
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
   * Asks all replicas before a delete. A delete of an expired key needs no tombstone only if no replica still
   * holds the value, which may be live by another node's clock.
   */
  #probeBeforeDelete(now: Now): void {
    const heard = (probed: Probed, at: Now) => {
      this.#isNoValueHeld = probed !== "maybeValue";
      if (probed === "nothing") this.#write.succeed(false, at);
      else this.#readNewest(at);
    };
    const target = { key: this.#request.key, slot: this.#slot, deadlineMs: this.#deadlineMs };
    probeBeforeDelete(this.#context, target, heard, now);
  }

  #readNewest(now: Now): void {
    const mode = this.#request.write === "async" ? "degraded" : "quorum";
    const request = { key: this.#request.key, slot: this.#slot, mode, deadlineMs: this.#deadlineMs } as const;
    new ReadTask(this.#context, request, (result, at) => this.#haveRead(result, at)).start(now);
  }

  #haveRead(result: ReadResult, now: Now): void {
    const { contested } = this.#write.plan;
    if (result.status === "noQuorum") {
      this.#write.fail("ERR_NO_QUORUM", REASONS.noMajority, now);
    } else if (result.entry !== undefined && isPrepared(result.entry) && contested !== undefined) {
      contested();
    } else if (result.entry !== undefined && isWrittenBy(result.entry, this.#request)) {
      this.#haveReadOwn(result.entry, now);
    } else if (this.#askedRingId !== this.#context.view.ring?.id) {
      // The ring changed, and its new replicas would not reject this attempt if a retry has run: ask again.
      this.#ask(now);
    } else {
      this.#decide(result.entry, now);
    }
  }

  /**
   * Handles a read that returned this same write, from an earlier send. Read repair has stored that version
   * on a majority, but not on the remaining replicas.
   */
  #haveReadOwn(stored: Entry, now: Now): void {
    if (leftNewerBehind(stored, this.#write.sent())) {
      this.#write.failMaybe("An earlier replication round of this write was stored first", now);
      return;
    }
    const { change, opClient, opSeq } = this.#request;
    const remembered = [rememberedOf(stored), this.#context.replica.remembered(opClient, opSeq)];
    this.#write.completedByRead(stored, outcomeOf(change, remembered), now);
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
      ...(wantsAll ? {} : { othersWaitMs: LAST_REPLICA_WAIT_MS }),
    } as const;
    new ReadRound(this.#context, request, (result, at) => this.#asked(result, wantsAll, at)).start(now);
  }

  #asked(result: ReadRoundResult, askedAll: boolean, now: Now): void {
    if (result.status !== "ok") {
      this.#write.fail("ERR_NO_QUORUM", REASONS.noMajority, now);
      return;
    }
    const { ring } = this.#context.view;
    this.#askedRingId = ring?.id;
    this.#observe(result.answers, now);
    const facts = {
      request: this.#request,
      replicas: ring?.preferenceList(this.#slot).length ?? 0,
      isSameRing: this.#write.startRingId === ring?.id,
      askedAll,
      ...this.#write.sent(),
      base: this.#base,
    };
    const verdict = judgeEarlierAttempts(result, facts, now);
    if (verdict.type !== "unknown" && verdict.type !== "done") this.#write.noteStored();
    switch (verdict.type) {
      case "complete":
        this.#context.outbox.event({ type: "writeDeduplicated" });
        this.#write.complete(verdict.entry, verdict.outcome, now);
        break;
      case "done":
        this.#context.outbox.event({ type: "writeDeduplicated" });
        this.#write.succeed(verdict.outcome, now);
        break;
      case "replaced":
        this.#succeedReplaced(verdict, now);
        break;
      case "askAll":
        this.#ask(now, true);
        break;
      case "cannotTell":
        this.#write.failMaybe(verdict.message, now);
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
        this.#write.failMaybe(
          "The write was replaced, and no majority of the key's replicas can be reached",
          at,
        );
      } else if (result.entry === undefined || compareVersions(result.entry, by) !== 0) {
        this.#ask(at);
      } else {
        this.#context.outbox.event({ type: "writeDeduplicated" });
        this.#write.succeed(outcome, at);
      }
    };
    new ReadTask(this.#context, request, heard).start(now);
  }

  /** Whether a replica that may hold this write did not reply. */
  #isAnySilent({ answers, isComplete }: Extract<ReadRoundResult, { status: "ok" }>): boolean {
    if (this.#request.attempt > 1) return !isComplete;
    const answered = new Set(answers.map(({ member }) => member));
    return this.#write
      .sent()
      .holders.values()
      .some((member) => !answered.has(member));
  }

  #observe(answers: readonly Answer[], now: Now): void {
    for (const { reply } of answers) {
      this.#write.observeHeld(Math.max(reply.clearedVersion, reply.entry?.version ?? 0), now);
    }
  }

  /** @param held The key's current entry, even if it is a tombstone or has expired. */
  #decide(held: Entry | undefined, now: Now): void {
    const { change, write } = this.#request;
    const decision = decide(change, currentFor(change, held, now.wallMs), now.wallMs);
    const isNoOp = decision.type !== "write";
    if (isNoOp && change.type === "delete" && this.#mayBeElsewhere(held)) {
      this.#base = undefined;
      // An `async` delete has not read the other replicas, so it overwrites any older version.
      this.#write.apply(TOMBSTONE, { heldVersion: held?.version ?? 0, isBlind: write === "async" }, now);
    } else if (isNoOp && this.#mayResurface(held, now)) {
      this.#write.noteStored();
      this.#write.failMaybe("A replica that does not answer may have stored this write", now);
    } else {
      this.#base = held;
      this.#write.apply(decision, { heldVersion: held?.version, isBlind: !needsCurrent(change) }, now);
    }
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

  /**
   * Whether a write that now changes nothing may have been stored earlier on a replica that does not answer.
   * Readers could then see a write that was reported as not applied. That is impossible if the current entry
   * is well older than the call, because earlier attempts saw it too and sent nothing.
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
}
