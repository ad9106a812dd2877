// Write routing: which node coordinates a write, and which path it takes (docs/architecture.md,
// "Writes"). A conditional write depends on the current value: delete, touch, increment, an edit of a
// collection, or a set with a condition.
//
//   path                 used for                                               code in `core/`
//   1 direct (fast path) first attempt of a small plain set; the client         write/fast-path-handler.ts
//                        chooses this path and bypasses the router
//   2 unconditional      any other first attempt of an unconditional write      write/blind-write.ts
//   3 without Paxos      conditional writes and retries in mode `async`         write/no-paxos/
//   4 without Paxos,     conditional writes and retries in the other modes,     write/no-paxos/
//     with quorums       while a 0.1.0 node is in the ring
//   5 Paxos, prepare     first attempt of a conditional write at the acting     write/paxos-proposer.ts
//     phase skipped      primary, with up to 3 replicas
//   6 full Paxos         retries, conflicts and all other conditional writes    write/paxos-proposer.ts
//   7 transaction        a commit: one Paxos write for each key, and one        transactions/
//                        for the decision                                       commit-coordinator.ts
//
// A write can change paths. An unconditional write that is not `async` moves to Paxos in two cases: its key
// has other writes in flight here, or one replica holds a newer version and another may have stored the
// write. Any write moves to Paxos when an undecided transaction locks its key. If a replica rejects a Paxos
// write that skipped the prepare phase, the coordinator runs full Paxos.
//
// Any node accepts any key. A replica coordinates; any other node forwards the write, once, to a reachable
// replica. The first attempt of a conditional or `async` write goes to the slot's acting primary, the first
// reachable replica. While a replica is missing, so does that of any write.
// When the primary is slow or silent (the request is a retry, or sets `isDecidedHere`), the
// receiving replica coordinates. A hot key keeps one coordinator: if a replica earlier in the preference list
// has just written the key, the write is forwarded to it. Conditional writes of one key are serialized.

import type { ErrorCode } from "../../base/errors.ts";
import { slotOfKey } from "../../base/hash.ts";
import type { MemberId, Slot } from "../../base/ids.ts";
import { majorityOf } from "../cluster/cluster-view.ts";
import { wallMsOf } from "../cluster/hybrid-clock.ts";
import { OUTLINE } from "../collections/selection.ts";
import { WRITE_REQUIREMENTS } from "../compatibility/write-requirements.ts";
import { EXACT } from "../messages/capabilities.ts";
import type { WriteRequest } from "../messages/requests.ts";
import { type Change, wantsExpiry } from "../messages/values.ts";
import { isFromAhead, isTooLate, knownBegunAt } from "../quorum/deadlines.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import type { ReplyTo } from "../quorum/replies.ts";
import { NOT_IN_RING, OUT_OF_TOUCH, type RequestContext } from "../quorum/request-context.ts";
import type { RequestForwarding } from "../quorum/request-forwarding.ts";
import { budgetRefusal } from "../quota/budget-admission.ts";
import { persistentGrowth } from "../quota/persistent-write-size.ts";
import { pinnedEditGrowth } from "../quota/pinned-collection-size.ts";
import { pinnedGrowth } from "../quota/pinned-write-size.ts";
import { forgettingVersion, mayBeHeldUnseen } from "../replica/clear-after-majority-loss.ts";
import { changeBytes, needsCurrent } from "../replica/compute-write-effect.ts";
import { missNeedsPaxos } from "../replica/restore-tombstones.ts";
import { freshUntil, isFromLoader } from "../shared/entry-metadata.ts";
import { ACTIVE_WRITER_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";
import { isLive, isPrepared, isRecordKey } from "../store/entry.ts";
import { HEAD } from "../store/value-head.ts";
import { CommitCoordinator } from "../transactions/commit-coordinator.ts";
import type { CommitParticipant, CommitParticipantParts } from "../transactions/commit-participant.ts";
import { AllReplicasCheck, needsAllReplicasCheck } from "../write/all-replicas-check.ts";
import { maybeWriteBlind } from "../write/blind-write.ts";
import { InFlightWrites, type RunningWrite } from "../write/in-flight-writes.ts";
import { KeyQueues } from "../write/key-queues.ts";
import { NoPaxosWrite } from "../write/no-paxos/no-paxos-write.ts";
import { mayBeDone } from "../write/paxos-proposer.ts";
import { QuorumWrite, type Recheck } from "../write/quorum-write.ts";
import { FORGOTTEN, failure, REASONS, type WriteResult } from "../write/write-result.ts";

/** The most client retries that may wait for the result of one in-flight write. More are rejected. */
const REPEATS_MAX = 64;

/** A local commit may be as large as this many values. Its write intents must fit a peer's send buffer. */
const LOCAL_COMMIT_VALUES_MAX = 2;

const NO_REPLICA = "No replica of the key can be reached from here";
const TOO_FEW_REPLICAS = "Too few replicas of the key can be reached";

/** A write that this node coordinates, without the fields that say where its reply goes. */
export type OwnWrite = Omit<RunningWrite, "replyTo" | "repeats" | "next">;

export interface WriteRouterParts {
  readonly requestContext: RequestContext;
  readonly forwards: RequestForwarding;
  readonly transactions: CommitParticipant;
  /** Runs the reads and writes that a transaction consists of. */
  readonly call: CommitParticipantParts["call"];
}

/** Validates writes, forwards or starts them, and replies. A retry waits for the attempt in flight. */
export class WriteRouter {
  readonly #context: TaskContext;
  readonly #requestContext: RequestContext;
  readonly #parts: WriteRouterParts;
  readonly #queues: KeyQueues;
  /** In-flight writes by operation ID, so that retries that arrive at the same node can join them. */
  readonly #running = new InFlightWrites();
  /** The records of long commits, which replicas may not abort (`commit-coordinator.ts`). */
  readonly #preparing = new Set<string>();
  /** When an earlier node of this machine lost its locks, in Unix ms; 0 for never. */
  locksLostMs = 0;
  /** When this node adopted its current ring. */
  #ringSinceMs = Number.NEGATIVE_INFINITY;

  constructor(parts: WriteRouterParts) {
    this.#context = parts.requestContext.context;
    this.#requestContext = parts.requestContext;
    this.#parts = parts;
    this.#queues = new KeyQueues(this.#context, {
      isUsualProposer: (slot) => this.#requestContext.copy.isActingPrimary(slot),
      valueBytesMax: () => this.#requestContext.state.valueBytesMax,
    });
  }

  /**
   * Validates a write, then coordinates it here or forwards it to a replica.
   *
   * @param isForwarded Whether another node forwarded it. It is then never forwarded again.
   */
  write(request: WriteRequest, replyTo: ReplyTo, isForwarded: boolean, now: Now): void {
    if (request.write === "async" && needsQuorum(request.change)) {
      this.write({ ...request, write: "quorum" }, replyTo, isForwarded, now);
      return;
    }
    const { view, outbox } = this.#context;
    const { replies, state } = this.#requestContext;
    const slot = slotOfKey(request.key);
    const obstacle = this.#rejectionOf(request, now) ?? this.#protocolViolation(request, replyTo);
    if (obstacle !== undefined) {
      replies.fail(replyTo, obstacle.code, obstacle.message, obstacle);
      return;
    }
    if (this.#requestContext.isOverloaded(replyTo)) return;
    const coordinator = this.#coordinatorFor(request, slot, isForwarded, now);
    if (coordinator === undefined) {
      replies.fail(replyTo, "ERR_NO_QUORUM", NO_REPLICA, { elsewhere: true });
    } else if (coordinator !== view.self) {
      outbox.paths.writes.forwarded++;
      this.#parts.forwards.send(request, replyTo, coordinator, now);
    } else if (!this.#hasQuorum(request, slot)) {
      // This node's own copy may be the one that is missing, and the client will retry.
      this.#context.replica.demand(slot);
      outbox.event({ type: "noQuorum", write: true });
      replies.fail(replyTo, "ERR_NO_QUORUM", TOO_FEW_REPLICAS, { elsewhere: true });
    } else if (request.write !== "async" && !state.hasLease(now)) {
      outbox.event({ type: "noQuorum", write: true });
      replies.fail(replyTo, "ERR_NO_QUORUM", OUT_OF_TOUCH, { elsewhere: true });
    } else {
      this.#coordinate(this.#inSafeMode(request, slot, now), slot, replyTo, now);
    }
  }

  /**
   * While a slot gets a new first replica, two nodes may each take themselves for it. So its `async` writes
   * wait for a quorum, which orders them. If that is out of reach or has failed twice, they go on without.
   */
  #inSafeMode(request: WriteRequest, slot: Slot, now: Now): WriteRequest {
    if (request.write !== "async" || request.attempt > 2) return request;
    const { copy, state } = this.#requestContext;
    if (!copy.isChangingOwner(slot, now) || !state.hasLease(now)) return request;
    const synchronous = { ...request, write: "quorum" } as const;
    return this.#hasQuorum(synchronous, slot) ? synchronous : request;
  }

  #rejectionOf(
    request: WriteRequest,
    now: Now,
  ): { readonly code: ErrorCode; readonly message: string; readonly elsewhere: boolean } | undefined {
    const obstacle = this.#requestContext.state.writeObstacle(now);
    if (this.#context.view.ring === undefined) return failure("ERR_NO_QUORUM", NOT_IN_RING, false);
    if (obstacle !== undefined) return failure("ERR_NO_QUORUM", obstacle, false);
    if (isTooLate(request.notAfter, now) || isFromAhead(request.begunAt, now)) return TOO_LATE;
    const { change } = request;
    if (change.type === "put" && this.#preparing.has(request.key)) return STILL_PREPARING;
    const size = changeBytes(change);
    const valueBytesMax =
      this.#requestContext.state.valueBytesMax * (isLocalCommit(request) ? LOCAL_COMMIT_VALUES_MAX : 1);
    if (size > valueBytesMax) {
      const what = change.type === "commit" ? "The values of the transaction have" : "The value has";
      const message = `${what} ${size} bytes, more than the ${valueBytesMax} allowed`;
      return { code: "ERR_TOO_LARGE", message, elsewhere: false };
    }
    if (change.type === "set" && change.condition === "absent") {
      const clearedVersion = this.#context.store.clearedVersion(slotOfKey(request.key));
      if (mayBeHeldUnseen(clearedVersion, change, now.wallMs)) return LOCK_UNKNOWN;
      if (this.locksLostMs > 0 && mayBeHeldUnseen(forgettingVersion(this.locksLostMs), change, now.wallMs))
        return LOCK_UNKNOWN;
    }
    for (const { appliesTo, action, capability, isOptimistic } of WRITE_REQUIREMENTS) {
      if (action === undefined || !appliesTo(change)) continue;
      if (isOptimistic && this.#context.view.allSupport(capability)) continue;
      const refusal = this.#requestContext.olderMembers(action, capability);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /**
   * Rejects two misuses of transactions: a client's write that poses as a prepared (uncommitted) value, and a
   * commit whose key is not a transaction record.
   */
  #protocolViolation({ change, key }: WriteRequest, { type }: ReplyTo) {
    const isForged = change.type === "put" && type === "client" && isPrepared(change);
    const isMisplaced = change.type === "commit" && !isRecordKey(key);
    return isForged || isMisplaced ? NO_SUCH_WRITE : undefined;
  }

  /** The member that should coordinate the write; `undefined` when no eligible one is reachable. */
  #coordinatorFor(request: WriteRequest, slot: Slot, isForwarded: boolean, now: Now): MemberId | undefined {
    const { view, slots } = this.#context;
    if (isLocalCommit(request)) return view.self;
    const list = view.ring?.preferenceList(slot) ?? [];
    const isReplica = list.includes(view.self);
    const writer = isReplica && !isForwarded ? this.#activeWriter(request, slot, now) : undefined;
    if (writer !== undefined) return writer;
    if (isReplica && (isForwarded || request.attempt > 1 || request.isDecidedHere)) return view.self;
    if (isForwarded) return undefined;
    const isCandidate = (member: MemberId) =>
      view.isUsable(member) && view.mayBeInSync(member) && member !== view.self;
    if (!isReplica) return list.find(isCandidate) ?? list.find((member) => view.isUsable(member));
    if (!slots.isInSync(slot)) return list.find(isCandidate) ?? view.self;
    const isAble = (member: MemberId) => member === view.self || isCandidate(member);
    // If two coordinators race while a replica is missing, only that replica could tell which write won.
    if (!needsCurrent(request.change) && request.write !== "async" && list.every(isAble)) return view.self;
    // The acting primary: the first reachable replica in the preference list.
    return list.find(isAble);
  }

  /**
   * Returns the replica that has just coordinated a write of the key, if it precedes this node in the
   * preference list. That replica should coordinate this write too, because two coordinators would conflict.
   */
  #activeWriter({ key, write }: WriteRequest, slot: Slot, now: Now): MemberId | undefined {
    const { view, store, originOf } = this.#context;
    const list = view.ring?.preferenceList(slot) ?? [];
    if (write === "async" || list[0] === view.self) return undefined;
    const held = store.head(slot, key);
    if (held === undefined || Math.abs(now.wallMs - wallMsOf(held.version)) > ACTIVE_WRITER_MS)
      return undefined;
    const earlier = list.slice(0, list.indexOf(view.self));
    return earlier.find((member) => originOf(member) === held.origin && view.isUsable(member));
  }

  /**
   * Whether enough replicas are reachable for the write. Nothing is stored yet, so on false the write is
   * certainly not applied. A peer that is still copying data counts, because it may already have this key.
   */
  #hasQuorum(request: WriteRequest, slot: Slot): boolean {
    const { view, slots } = this.#context;
    const list = view.ring?.preferenceList(slot) ?? [];
    const needsOne = request.write === "async" && !this.#needsTombstone(request, slot);
    const needed = request.write === "all" ? list.length : needsOne ? 1 : majorityOf(list.length);
    let able = 0;
    for (const member of list)
      if (member === view.self ? slots.isInSync(slot) : view.isUsable(member)) able++;
    return able >= needed;
  }

  #coordinate(request: WriteRequest, slot: Slot, replyTo: ReplyTo, now: Now): void {
    const { opClient, opSeq, notAfter } = request;
    const known = this.#running.find(opClient, opSeq);
    if (known !== undefined) {
      known.repeats ??= [];
      if (known.repeats.length >= REPEATS_MAX) {
        this.#requestContext.replies.refuse(replyTo, this.#requestContext.total);
        return;
      }
      known.repeats.push({ request, replyTo });
      known.notAfter = Math.max(known.notAfter, notAfter);
      return;
    }
    const deadlineMs = now.monoMs + this.#context.options.requestMsMax;
    const running: RunningWrite = {
      request,
      slot,
      replyTo,
      notAfter,
      deadlineMs,
      repeats: undefined,
      next: undefined,
      wasSent: request.begunAt > 0 && request.begunAt < this.#ringSinceMs,
      answer: (result, at) => this.#complete(running, result, at),
    };
    this.#running.add(running);
    this.run(running, now);
  }

  /** Runs a write on this node. A write that adds unevictable bytes must first be admitted. */
  run(running: OwnWrite, now: Now): void {
    const { store, quota } = this.#context;
    const { request, slot } = running;
    this.#requestContext.pending++;
    const refusal = budgetRefusal(request, this.#context);
    if (refusal !== undefined) {
      running.answer({ ...failure("ERR_FULL", refusal, request.attempt > 1), elsewhere: false }, now);
      return;
    }
    const { key, change } = request;
    const pinned =
      change.type === "edit"
        ? pinnedEditGrowth(key, change, () => store.peek(slot, key, OUTLINE))
        : pinnedGrowth(key, change, () => store.peek(slot, key));
    const isVolatile = store.eviction === "volatile";
    const bytes = Math.max(
      pinned,
      isVolatile ? persistentGrowth(request, store.head(slot, key), now.wallMs) : 0,
    );
    if (bytes <= 0) {
      this.#dispatch(running, now);
      return;
    }
    const admitted = (release: () => void, at: Now) => {
      const { answer } = running;
      running.answer = (result, later) => {
        release();
        answer(result, later);
      };
      this.#dispatch(running, at);
    };
    const refused = (member: MemberId, at: Now) =>
      running.answer(pinnedFull(member, running, isVolatile), at);
    quota.add({ slot, bytes, admitted, refused });
    // Decide now, so that a later write of the key that needs no admission does not overtake this one.
    if (isVolatile) quota.flush(now);
  }

  /** Runs the write as a transaction, through Paxos, or without Paxos. */
  #dispatch(running: OwnWrite, now: Now): void {
    const { change, key, write, attempt } = running.request;
    const usesPaxos = change.type === "edit" || this.#usesPaxos(running);
    this.#context.outbox.paths.writes[
      change.type === "commit" ? "transaction" : usesPaxos ? "paxos" : "plain"
    ]++;
    if (change.type === "commit") this.#commit(running, change, now);
    else if (change.type === "reserve") this.#queues.reserve(running, change.holdMs, now);
    // Such a retry would wait for witnesses in vain, and so would the other retries in its batch.
    else if (attempt > 1 && this.#context.replica.mayHaveForgotten(running.request)) {
      this.#context.outbox.overflows.add("operations");
      running.answer(FORGOTTEN, now);
    } else if (usesPaxos) this.#queues.add(key, running);
    else if (needsCurrent(change)) this.#queues.add(key, (done, at) => this.#begin(running, done, at));
    else this.#begin(running, write === "quorum" ? this.#queues.holdForBlindWrite(key) : undefined, now);
  }

  #commit(
    running: OwnWrite,
    { items, batchStarts, isQuotaExempt }: Extract<Change, { type: "commit" }>,
    now: Now,
  ): void {
    const { request, deadlineMs } = running;
    const notAfter = request.notAfter || deadlineMs;
    const untilMs = batchStarts === undefined ? Math.min(deadlineMs, notAfter) : notAfter;
    const begunAt = knownBegunAt(request.begunAt, now);
    const plan = {
      record: request.key,
      batches: batchStarts?.map((start, index) => items.slice(start, batchStarts[index + 1])) ?? [items],
      isQuotaExempt,
      isToAll: request.write === "all",
      isRepeat: request.attempt > 1,
      begunAt,
      untilMs,
    };
    const { transactions, call } = this.#parts;
    const parts = { transactions, call, tasks: this.#context, preparing: this.#preparing };
    new CommitCoordinator(parts, plan, running.answer).start(now);
  }

  /**
   * Whether the write goes through Paxos (`write/paxos-proposer.ts`). Even an unconditional write does if it
   * is a retry that may already have been applied, or if it would disrupt in-flight Paxos writes of its key.
   */
  #usesPaxos(running: OwnWrite): boolean {
    const { change, key, write } = running.request;
    if (!this.#context.view.allSupport(EXACT)) return false;
    if (write === "async")
      return (
        (needsCurrent(change) && this.#isHeldPrepared(running)) ||
        this.#needsTombstone(running.request, running.slot)
      );
    if (needsCurrent(change) || this.#queues.has(key) || mayBeDone(this.#context, running)) return true;
    // The sets of a popular key share rounds, which carry only the last value.
    return this.#queues.hasBlindWrite(key) && this.#requestContext.copy.isActingPrimary(running.slot);
  }

  /** Whether an `async` write would skip a missing key that a late snapshot may add. */
  #needsTombstone({ key, change }: WriteRequest, slot: Slot): boolean {
    const { view, store } = this.#context;
    return missNeedsPaxos(view, change) && store.head(slot, key) === undefined;
  }

  #isHeldPrepared({ slot, request }: OwnWrite): boolean {
    const held = this.#context.store.head(slot, request.key);
    return held !== undefined && isPrepared(held);
  }

  flush(now: Now): void {
    this.#queues.flush(now);
  }

  tick(now: Now): void {
    this.#queues.tick(now);
  }

  deadline(): number {
    return this.#queues.deadline();
  }

  /** Whether Paxos writes of the key are queued or in flight. */
  isChanging(key: string): boolean {
    return this.#queues.has(key);
  }

  /**
   * After a ring change, marks all in-flight writes as possibly applied already. The client may have
   * completed a write through another node, and a newly added replica would have no record of that.
   */
  ringChanged(now: Now): void {
    this.#ringSinceMs = now.monoMs;
    for (const running of this.#running.all()) running.wasSent = true;
  }

  /** Starts a write without Paxos: it is sent at once, or after a read if it needs the current value. */
  #begin(running: OwnWrite, done: (() => void) | undefined, now: Now): void {
    const { request, slot, deadlineMs } = running;
    // The write's deadline may have expired while it was queued.
    if (isTooLate(running.notAfter, now) || now.monoMs >= deadlineMs) {
      running.answer(TOO_LATE, now);
      done?.();
      return;
    }
    const hasPaxos = this.#context.view.allSupport(EXACT);
    const contested = () => {
      running.wasSent = true;
      this.#queues.add(request.key, running);
      done?.();
    };
    const answer = (result: WriteResult, at: Now) => {
      running.answer(result, at);
      // The local copy may now differ from the majority's, and must not decide alone until it is compared.
      if (result.status === "failed" && result.applied === "maybe") this.#context.slots.flagForRepair(slot);
      done?.();
    };
    // `NoPaxosWrite` reads the key. An unconditional write needs one only if a replica rejects the write.
    let noPaxos: NoPaxosWrite | undefined;
    const recheck = (what: Recheck, at: Now) => {
      noPaxos ??= new NoPaxosWrite(this.#context, write);
      noPaxos.recheck(what, at);
    };
    const plan = { slot, deadlineMs, contested: hasPaxos ? contested : undefined, recheck };
    const write: QuorumWrite = new QuorumWrite(this.#context, request, plan, answer);
    if (maybeWriteBlind(this.#context, write, now)) return;
    noPaxos = new NoPaxosWrite(this.#context, write);
    noPaxos.start(this.#requestContext.copy.mayDecide(slot), now);
  }

  #complete(running: RunningWrite, result: WriteResult, now: Now): void {
    const { request, slot } = running;
    if (needsAllReplicasCheck(request, result)) {
      // A large commit outlasts the deadline of its request.
      const deadlineMs = now.monoMs + this.#context.options.requestMsMax;
      const checked = (isOnAll: boolean, at: Now): void =>
        this.#answer(running, isOnAll ? result : NOT_ON_ALL, at);
      new AllReplicasCheck(this.#context, { key: request.key, slot, deadlineMs }, checked).start(now);
    } else {
      this.#answer(running, result, now);
    }
  }

  #answer(running: RunningWrite, written: WriteResult, now: Now): void {
    const needsLease = written.status === "ok" && running.request.write !== "async";
    const result = needsLease && !this.#requestContext.state.hasLease(now) ? LEASE_OUTLIVED : written;
    this.#requestContext.pending--;
    this.#running.delete(running);
    this.#sendResult(running, result, now);
    const { repeats, slot } = running;
    if (result.status === "ok") this.#context.slots.noteCoordinated(slot, now.monoMs);
    if (repeats === undefined) return;
    // Client retries that arrived during this attempt get its result. But if this attempt wrote nothing, the
    // latest retry runs. Another node may have applied the write meanwhile, so "nothing written" may be
    // wrong.
    const latest = repeats.reduce((a, b) => (b.request.attempt > a.request.attempt ? b : a));
    const isNothingDone =
      result.status === "ok" ? result.outcome === false : result.applied === "no" && !result.elsewhere;
    const isOpen = isNothingDone && latest.request.attempt > running.request.attempt;
    for (const repeat of repeats) if (!isOpen || repeat !== latest) this.#sendResult(repeat, result, now);
    if (isOpen) this.#coordinate(latest.request, slot, latest.replyTo, now);
  }

  /** When the local copy of a counter expires; `undefined` if it is not live. */
  #expiryOf(key: string, now: Now): number | undefined {
    const held = this.#context.store.peek(slotOfKey(key), key, HEAD);
    return held !== undefined && !isPrepared(held) && isLive(held, now.wallMs) ? freshUntil(held) : undefined;
  }

  #sendResult(
    { request, replyTo }: Pick<RunningWrite, "request" | "replyTo">,
    result: WriteResult,
    now: Now,
  ): void {
    const { replies } = this.#requestContext;
    if (result.status === "ok") {
      const { id } = replyTo;
      const { outcome } = result;
      const expiresAt = wantsExpiry(request.change) ? this.#expiryOf(request.key, now) : undefined;
      replies.send(
        replyTo,
        expiresAt === undefined
          ? { kind: "written", id, outcome }
          : { kind: "written", id, outcome, expiresAt },
      );
      return;
    }
    if (result.code === "ERR_NO_QUORUM") this.#context.outbox.event({ type: "noQuorum", write: true });
    replies.fail(replyTo, result.code, result.message, result);
  }
}

/**
 * Whether the change goes through Paxos even in mode `async`. Only Paxos records an edit's result for
 * retries. A load that one replica accepted alone could undo a delete which that replica has missed.
 */
function needsQuorum(change: Change): boolean {
  return change.type === "edit" || (change.type === "put" && isFromLoader(change));
}

function isLocalCommit({ change }: WriteRequest): boolean {
  return change.type === "commit" && change.isLocal === true;
}

/**
 * The error when pinned entries exceed their quota. A retry reports "maybe": an earlier attempt may have
 * stored the write.
 */
function pinnedFull(member: MemberId, { request }: OwnWrite, isVolatile: boolean): WriteResult {
  const what = isVolatile ? "Entries that are pinned or have no TTL" : "Pinned entries";
  const message = `${what} fill half of the memory of node ${member}, or all that transactions leave: delete some, or give the nodes more memory`;
  const applied = request.attempt > 1 ? "maybe" : "no";
  return { status: "failed", code: "ERR_FULL", message, applied, elsewhere: false };
}

/** The error for a write during which this node lost contact with the cluster. It may have been applied. */
const LEASE_OUTLIVED = Object.freeze(failure("ERR_TIMEOUT", OUT_OF_TOUCH, true));

const NOT_ON_ALL = Object.freeze(failure("ERR_TIMEOUT", REASONS.notAcknowledged, true));

const LOCK_UNKNOWN = Object.freeze({
  code: "ERR_NO_QUORUM",
  message: "Most nodes failed and the lock may still be held: try again after one lease duration",
  elsewhere: false,
} as const);

const STILL_PREPARING = Object.freeze({
  code: "ERR_CONFLICT",
  message: "The transaction is still preparing its keys",
  elsewhere: false,
} as const);

const NO_SUCH_WRITE = Object.freeze({
  code: "ERR_PROTOCOL",
  message: "Malformed write: a Ringhold client never sends this request",
  elsewhere: false,
} as const);

/** The failure for a write whose deadline expired before it started. */
const TOO_LATE = Object.freeze(
  failure("ERR_TIMEOUT", "Write deadline expired while the request was queued", false),
);
