// Reply dispatch for the requests that this node coordinates: it delivers peers' replies, timers and
// membership changes to the tasks in flight. The requests themselves are handled by `write-router.ts` (which
// has the table of write paths), `read/reads.ts`, `invalidation/bulk-removals.ts` and
// `write/fast-path-handler.ts`.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { MemberId } from "../../base/ids.ts";
import { BulkRemovals } from "../invalidation/bulk-removals.ts";
import type { PlaceholderResult } from "../loading/load-leases.ts";
import type { AbsenceReply } from "../messages/eviction-notices.ts";
import type { Forward, Forwarded, ForwardedRequest, SlotQuery } from "../messages/forwarding.ts";
import type { LeasesRevoked } from "../messages/read-leases.ts";
import type {
  ClearReplicaReply,
  Invalidated,
  PromiseReply,
  ReadReplicaReply,
  ReplicateReply,
  VersionReply,
} from "../messages/replicas.ts";
import type { GetRequest, ProxyRequest, WriteRequest } from "../messages/requests.ts";
import { NO_DEADLINE } from "../messages/special-values.ts";
import { InFlightTasks, type Task, type TaskContext } from "../quorum/in-flight-tasks.ts";
import { Replies, type ReplyTo } from "../quorum/replies.ts";
import { type Permissions, RequestContext } from "../quorum/request-context.ts";
import { RequestForwarding } from "../quorum/request-forwarding.ts";
import { getReplyOf, Reads } from "../read/reads.ts";
import type { Now } from "../state-machine.ts";
import { BATCH_SEQ_MIN, isRecordKey } from "../store/entry.ts";
import type { CommitParticipant, OwnReply, OwnRequest } from "../transactions/commit-participant.ts";
import { isFenced, PROGRESS } from "../transactions/read-fences.ts";
import { FastPathHandler } from "../write/fast-path-handler.ts";
import { writeLoadPlaceholder } from "./load-placeholder.ts";
import { OwnerHandover } from "./owner-handover.ts";
import { WriteResponder } from "./write-responder.ts";
import { WriteRouter } from "./write-router.ts";
import { WriteRunner } from "./write-runner.ts";
import { WriteValidator } from "./write-validator.ts";

export class Coordinator {
  readonly #context: TaskContext;
  readonly #tasks: InFlightTasks;
  readonly #requestContext: RequestContext;
  readonly #forwards: RequestForwarding;
  readonly reads: Reads;
  readonly removals: BulkRemovals;
  readonly direct: FastPathHandler;
  readonly #handover: OwnerHandover;
  readonly #router: WriteRouter;
  readonly #validator: WriteValidator;
  readonly #responder: WriteResponder;
  readonly #runner: WriteRunner;
  readonly #transactions: CommitParticipant;

  constructor(
    parts: Omit<TaskContext, "register" | "wake" | "forget" | "repair" | "isBehind"> & {
      readonly transactions: CommitParticipant;
    },
    state: Permissions,
    nextId: () => number,
  ) {
    this.#transactions = parts.transactions;
    this.#tasks = new InFlightTasks(nextId);
    this.#context = {
      ...parts,
      register: (task: Task) => this.#tasks.register(task),
      wake: (task: Task, atMs: number) => this.#tasks.wake(task, atMs),
      forget: (task: Task) => this.#tasks.forget(task),
      repair: (key: string, now: Now) => this.reads.repair(key, now),
      isBehind: () => state.isBehind(),
    };
    const { view, outbox, options } = parts;
    const { requestMsMax } = options;
    const replies = new Replies(outbox);
    this.#forwards = new RequestForwarding({ view, outbox, replies, nextId, requestMsMax });
    this.#requestContext = new RequestContext(this.#context, state, replies, this.#forwards);
    this.#runner = new WriteRunner({
      requestContext: this.#requestContext,
      transactions: parts.transactions,
      call: (...own) => this.call(...own),
    });
    this.#validator = new WriteValidator(this.#requestContext, this.#runner.preparing);
    this.#responder = new WriteResponder(this.#requestContext, this.#runner);
    this.#handover = new OwnerHandover(this.#requestContext, this.#forwards);
    this.#router = new WriteRouter({
      requestContext: this.#requestContext,
      forwards: this.#forwards,
      handover: this.#handover,
      validator: this.#validator,
      responder: this.#responder,
      runner: this.#runner,
    });
    this.reads = new Reads(this.#requestContext);
    this.removals = new BulkRemovals(this.#requestContext);
    this.direct = new FastPathHandler(this.#requestContext, (key) => this.#runner.isChanging(key));
  }

  /** Requests in flight, including forwarded ones. */
  get pending(): number {
    return this.#requestContext.total;
  }

  withholdLocks(lostMs: number): void {
    this.#validator.locksLostMs = Math.floor(lostMs);
  }

  get(request: GetRequest, replyTo: ReplyTo, now: Now): void {
    if (this.#handover.concerns(request, now))
      this.#handover.hold({ request, replyTo, resume: (_, at) => this.reads.get(request, replyTo, at) }, now);
    else this.reads.get(request, replyTo, now);
  }

  write(request: WriteRequest, replyTo: ReplyTo, isForwarded: boolean, now: Now): void {
    this.#router.write(request, replyTo, isForwarded, now);
  }

  /** Runs a get or write that this node itself needs. Calls `then` after the current input is handled. */
  call(own: OwnRequest, then: (reply: OwnReply, now: Now) => void, now: Now): void {
    // The cast is safe: `OwnReply` covers every reply that a get or a write can receive.
    const replyTo: ReplyTo = { type: "own", id: 0, tell: (reply, at) => then(reply as OwnReply, at) };
    if (own.kind !== "write") {
      const { key } = own;
      const get = { kind: "get", id: 0, key, read: "quorum", want: "value", notAfter: NO_DEADLINE } as const;
      if (own.kind === "progress") this.#askProgress(get, replyTo, now);
      else if (own.kind === "get") this.reads.get(get, replyTo, now);
      else this.reads.get({ ...get, want: "exists", wantsStamp: "stored" }, replyTo, now);
      return;
    }
    const { opClient, opSeq } = own.operation ?? this.#context.nextOperation();
    const request: WriteRequest = {
      kind: "write",
      id: 0,
      key: own.key,
      change: own.change,
      write: own.write ?? "quorum",
      opClient,
      opSeq: opSeq - BATCH_SEQ_MIN,
      attempt: own.operation?.attempt ?? 1,
      isDecidedHere: own.isDecidedHere ?? false,
      notAfter: own.notAfter,
      begunAt: own.operation?.begunAt ?? now.monoMs,
    };
    this.write(request, replyTo, false, now);
  }

  /** The owner of a transaction's record is its coordinator, unless the ring has changed. */
  #askProgress(request: GetRequest, replyTo: ReplyTo, now: Now): void {
    const { view } = this.#context;
    const owner = view.ring?.ownerOf(slotOfKey(request.key)) ?? view.self;
    if (owner === view.self || !view.isUsable(owner)) this.#tellProgress(request.key, replyTo);
    else this.#forwards.send(request, replyTo, owner, now);
  }

  #tellProgress(record: string, replyTo: ReplyTo): void {
    this.#transactions.fences.ask(record, this.#transactions.outcomeOf(record), (progress) => {
      const value = Uint8Array.of(PROGRESS.indexOf(progress));
      this.#requestContext.replies.send(replyTo, { ...getReplyOf(replyTo.id, "value", undefined), value });
    });
  }

  writePlaceholder(key: string, now: Now, then: (result: PlaceholderResult, now: Now) => void): void {
    const parts = { requestContext: this.#requestContext, writes: this.#runner, handover: this.#handover };
    writeLoadPlaceholder({ ...parts, call: this.call.bind(this) }, key, now, then);
  }

  /** Starts the reads and writes that were queued while the node handled the current input. */
  flush(now: Now): void {
    this.reads.suspects.flush(now);
    this.reads.confirmations.flush(now);
    do this.#runner.flush(now);
    while (this.#requestContext.replies.flush(now) || this.#context.quota.flush(now));
  }

  /** Forwards a query about slots that this node does not store to the member that should answer it. */
  ask(request: ForwardedRequest, replyTo: ReplyTo, member: MemberId, now: Now): void {
    if (!this.#requestContext.isOverloaded(replyTo)) this.#forwards.send(request, replyTo, member, now);
  }

  /** Answers a scan or count from a member's data, for a client that cannot reach that member. */
  proxy({ member, request }: ProxyRequest, replyTo: ReplyTo, now: Now): void {
    const { view } = this.#context;
    if (member === view.self) this.#answerSlotQuery(request, replyTo, now);
    else if (view.ring?.has(member) === true && view.isUsable(member))
      this.ask(request, replyTo, member, now);
    else
      this.#requestContext.replies.fail(replyTo, "ERR_UNREACHABLE", `Node ${member} cannot be reached`, {
        elsewhere: true,
      });
  }

  #answerSlotQuery(request: SlotQuery, replyTo: ReplyTo, now: Now): void {
    if (request.kind === "scan") this.reads.scan(request, replyTo, now);
    else if (request.kind === "scanOwned") this.reads.scanOwned(request, replyTo, now);
    else this.reads.count(request, replyTo);
  }

  forwarded(from: MemberId, message: Forward, now: Now): void {
    const replyTo = { type: "peer", member: from, forwardId: message.id, id: message.request.id } as const;
    const { request } = message;
    if (request.kind === "get" && isRecordKey(request.key) && isFenced(request.key))
      this.#tellProgress(request.key, replyTo);
    else if (request.kind === "get") this.get(request, replyTo, now);
    else if (request.kind === "write") this.write(request, replyTo, true, now);
    else this.#answerSlotQuery(request, replyTo, now);
  }

  forwardAnswered(from: MemberId, message: Forwarded): void {
    this.#forwards.answered(from, message);
  }

  readReplied(from: MemberId, reply: ReadReplicaReply | PromiseReply, now: Now): void {
    this.#tasks.byId(reply.id)?.readReplied?.(from, reply, now);
  }

  versionsReplied(from: MemberId, reply: VersionReply, now: Now): void {
    this.#tasks.byId(reply.id)?.versionsReplied?.(from, reply, now);
  }

  replicated(from: MemberId, reply: ReplicateReply, now: Now): void {
    this.#tasks.byId(reply.id)?.replicated?.(from, reply, now);
  }

  absenceReplied(from: MemberId, reply: AbsenceReply, now: Now): void {
    this.#tasks.byId(reply.id)?.absenceReplied?.(from, reply, now);
  }

  clearReplied(from: MemberId, reply: ClearReplicaReply, now: Now): void {
    this.#tasks.byId(reply.id)?.clearReplied?.(from, reply, now);
  }

  invalidated(from: MemberId, reply: Invalidated, now: Now): void {
    this.#tasks.byId(reply.id)?.invalidated?.(from, reply, now);
  }

  leasesRevoked(from: MemberId, reply: LeasesRevoked, now: Now): void {
    this.#tasks.byId(reply.id)?.leasesRevoked?.(from, reply, now);
  }

  memberLost(member: MemberId, now: Now): void {
    this.#tasks.memberLost(member, now);
    this.#forwards.memberLost(member);
  }

  /** Tells the tasks in flight that the member has restarted and lost its data. */
  memberRestarted(member: MemberId, now: Now): void {
    this.#tasks.memberRestarted(member, now);
  }

  ringChanged(now: Now): void {
    this.#handover.ringChanged();
    this.#responder.ringChanged(now);
    this.#tasks.ringChanged(now);
  }

  tick(now: Now): void {
    this.#tasks.tick(now);
    this.#forwards.tick(now);
    this.#runner.tick(now);
  }

  /**
   * Times out all in-flight requests. This node was paused for an unknown time, and must not apply a write
   * that its client has long since retried elsewhere.
   */
  giveUp(now: Now): void {
    const late = { ...now, monoMs: now.monoMs + this.#context.options.requestMsMax };
    this.tick(late);
    this.flush(late);
  }

  deadline(): number {
    return Math.min(this.#tasks.deadline(), this.#runner.deadline(), this.reads.confirmations.deadline());
  }
}
