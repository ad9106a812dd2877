// The table of a client's open calls: starts, cancels and extends them. retry-policy.ts decides where each
// call goes.

import { CacheError } from "../../../base/errors.ts";
import { slotOfKey } from "../../../base/hashing/hash.ts";
import type { Prng } from "../../../base/hashing/prng.ts";
import { IdTable } from "../../../base/structures/id-table.ts";
import { NumberMap } from "../../../base/structures/number-map.ts";
import { TimerWheel } from "../../../base/time/timer-wheel.ts";
import type { ReadScope } from "../../../core/messages/values.ts";
import { REQUEST_KINDS } from "../../../core/requests/request-kinds.ts";
import type { Now } from "../../../core/state-machine.ts";
import type {
  CallRequest,
  ClientEffect,
  ClientInput,
  TroubleCounts,
} from "../contract/state-machine-types.ts";
import type { ClientTiming } from "../contract/timeouts-and-limits.ts";
import { HEDGES, RETRIES, RetryBudget } from "../flow-control/retry-budget.ts";
import type { ConnectionPool } from "../links/connection-pool.ts";
import type { TopologyView } from "../links/topology-view.ts";
import { Attempts, type ReadTimes } from "./attempts.ts";
import { type Attempt, Call, scopeOf } from "./call.ts";
import type { FastPathWrite } from "./fast-path-write.ts";
import { type FallbackReason, FastPathWrites } from "./fast-path-writes.ts";
import { QueuedCalls, tooManyCalls } from "./queued-calls.ts";
import { ReadGroup } from "./read-group.ts";
import type { RecentWrites } from "./recent-writes.ts";
import { RetryPolicy } from "./retry-policy.ts";
import type { Router } from "./router.ts";

type CallInput = Extract<ClientInput, { kind: "call" }>;

export interface CallTableParts {
  readonly clientId: number;
  readonly timing: ClientTiming;
  readonly view: TopologyView;
  readonly links: ConnectionPool;
  readonly router: Router;
  readonly prng: Prng;
  readonly recentWrites: RecentWrites;
}

export class CallTable {
  readonly counts: TroubleCounts = { retries: 0, failovers: 0, timeouts: 0, refusals: 0 };
  readonly retryPolicy: RetryPolicy;
  readonly queued = new QueuedCalls(this);
  /** Writes sent straight to all replicas. One becomes a `Call` only if it is retried via a coordinator. */
  readonly direct: FastPathWrites;
  readonly #timing: ClientTiming;
  readonly #view: TopologyView;
  readonly #router: Router;
  readonly #recentWrites: RecentWrites;
  readonly #budget: RetryBudget;
  readonly #hedges: RetryBudget;
  readonly #open = new NumberMap<Call>();
  readonly #alarms = new TimerWheel<Call | ReadGroup>();
  readonly #attempts: Attempts;
  #opSeq = 0;
  #isClosed = false;

  constructor({ clientId, timing, view, links, router, prng, recentWrites }: CallTableParts, now: Now) {
    const alarms = this.#alarms;
    const { counts, queued } = this;
    this.#timing = timing;
    this.#view = view;
    this.#router = router;
    this.#recentWrites = recentWrites;
    const budget = new RetryBudget(RETRIES, now.monoMs);
    const hedges = new RetryBudget(HEDGES, now.monoMs);
    const makeCall = this.#make.bind(this);
    const table = new IdTable<Attempt | ReadGroup | FastPathWrite>();
    const sendDirect = this.#sendDirect.bind(this);
    const attempts = new Attempts({
      counts,
      clientId,
      view,
      links,
      router,
      alarms,
      table,
      makeCall,
      sendDirect,
      maybeShed: (call, link, at, out) => this.retryPolicy.maybeShed(call, link, at, out),
    });
    const direct = new FastPathWrites({
      ...{ counts, clientId, view, links, table, bytesMax: timing.directBytesMax },
      roomOn: (link, at, out) => attempts.roomOn(link, at, out),
      maybeGiveUp: (overdue, at, out) => this.retryPolicy.maybeGiveUp(overdue, at, out),
      handOver: (set, reason, at, out) => this.#fallBack(set, reason, at, out),
    });
    const over = (call: Call) => this.#open.delete(call.id);
    this.#budget = budget;
    this.#hedges = hedges;
    this.#attempts = attempts;
    this.direct = direct;
    const parts = { timing, links, router, prng, alarms, attempts, direct, queued, budget, hedges, over };
    this.retryPolicy = new RetryPolicy({ ...parts, counts, nextOpSeq: () => ++this.#opSeq }, now);
  }

  get pending(): number {
    return this.#open.size + this.#attempts.grouped + this.direct.pending;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  isUnapplied(callId: number): boolean {
    return this.#open.get(callId)?.applied === "no";
  }

  deadline(): number {
    return Math.min(this.#alarms.deadline(), this.direct.deadline());
  }

  start(input: CallInput, now: Now, out: ClientEffect[]): void {
    const { callId, deadlineMs } = input;
    const refusal = this.#refusal(input);
    if (refusal !== undefined) {
      out.push({ kind: "settle", callId, result: refusal });
      return;
    }
    const opSeq = ++this.#opSeq;
    if (this.direct.send(input, opSeq, now, out) !== undefined) {
      this.#deposit(undefined);
      return;
    }
    const request = this.#withOwnWritesVisible(input.request, now);
    const call = new Call(callId, request, opSeq, { startMs: now.monoMs, deadlineMs });
    call.priority = input.priority ?? "single";
    call.isPatient = input.isPatient === true;
    this.#open.set(callId, call);
    this.#deposit(request.kind === "get" ? scopeOf(request, this.#view.defaultRead) : undefined);
    this.retryPolicy.begin(call, now, out);
  }

  /** Read-your-writes: a key that this client has just written is not read from the nearest replica. */
  #withOwnWritesVisible(request: CallRequest, now: Now): CallRequest {
    const isNearest = request.kind === "get" && request.readFrom === "nearest";
    return isNearest && this.#recentWrites.includes(request.key, now.monoMs)
      ? { ...request, readFrom: "first" }
      : request;
  }

  #make(callId: number, request: CallRequest, times: ReadTimes): Call {
    const call = new Call(callId, request, ++this.#opSeq, times);
    this.#open.set(callId, call);
    return call;
  }

  /** Tries to send a dequeued write straight to all replicas (the fast path). Returns whether it did. */
  #sendDirect(call: Call, now: Now, out: ClientEffect[]): boolean {
    if (!call.isWrite || call.attemptCount > 0 || call.rounds > 0) return false;
    const { id: callId, request, deadlineMs, priority } = call;
    const input = { kind: "call", callId, request, deadlineMs, priority, isPatient: false } as const;
    // Assign a new sequence number. Replicas need increasing numbers, and newer writes may have been sent
    // while this one was queued.
    const set = this.direct.send(input, this.#opSeq + 1, now, out);
    if (set === undefined) return false;
    set.startMs = call.startMs;
    this.#opSeq++;
    this.retryPolicy.finish(call, now, out);
    return true;
  }

  /** Retries a failed fast-path write (one sent straight to all replicas) through a coordinator node. */
  #fallBack(set: FastPathWrite, reason: FallbackReason, now: Now, out: ClientEffect[]): void {
    const { callId, request, priority = "single" } = set.input;
    const call = new Call(callId, request, set.opSeq, { startMs: set.startMs, deadlineMs: set.deadlineMs });
    call.priority = priority;
    call.queuedMs = set.sentMs - set.startMs;
    call.attemptCount = 1;
    for (const [link, outcome] of set.outcomes()) {
      call.note(link.address, outcome, outcome === "refused" ? "no" : "maybe");
      if (outcome === "no answer") call.tried(link);
    }
    if (set.earlierHolder !== undefined)
      call.note(set.earlierHolder.address, "stored under another ring", "maybe");
    if (set.hasConflict && call.applied === "no") {
      this.counts.retries++;
      call.startOver(++this.#opSeq);
    }
    this.#open.set(callId, call);
    this.retryPolicy.fallBack(call, reason, now, out);
  }

  /** An urgent call may pass the limit, because its caller has only one for each lock or load. */
  #refusal({ request, priority }: CallInput): CacheError | undefined {
    const { pendingMax } = this.#timing;
    if (!this.#isClosed && (this.pending < pendingMax || priority === "urgent")) return undefined;
    const isWrite = REQUEST_KINDS[request.kind].isWrite === true;
    if (this.#isClosed)
      return new CacheError("ERR_CLOSED", "The cache is closed", isWrite ? { applied: "no" } : {});
    this.counts.refusals++;
    return tooManyCalls(`More than ${pendingMax} calls are in flight in this client`, isWrite);
  }

  /** Starts a batch of reads, grouped by node. A read without a usable link becomes a separate call. */
  startReads(input: Extract<ClientInput, { kind: "gets" }>, now: Now, out: ClientEffect[]): void {
    const { keys, get, deadlineMs, priority = "single", isPatient } = input;
    const read = scopeOf(get, this.#view.defaultRead);
    const isOpen = now.monoMs < deadlineMs && !this.#isClosed;
    const isNearest = read === "any" && get.readFrom === "nearest";
    const common = { get, read, priority, sentMs: now.monoMs, deadlineMs };
    for (const [index, key] of keys.entries()) {
      const callId = input.callId + index;
      const mayGroup = isOpen && !(isNearest && this.#recentWrites.includes(key, now.monoMs));
      const link = mayGroup
        ? this.#router.first(slotOfKey(key), isNearest ? "nearest" : read, now.monoMs)
        : undefined;
      const hasRoom = link?.load.hasRoom(link.load.answerWeight(get)) === true;
      if (link === undefined || !hasRoom || this.pending >= this.#timing.pendingMax) {
        const request = { kind: "get", key, ...get } as const;
        this.start({ kind: "call", callId, request, deadlineMs, priority, isPatient }, now, out);
        continue;
      }
      this.#attempts.sendRead(link, { key, callId }, common, out);
      this.#deposit(read);
    }
    this.#attempts.endGroups();
  }

  cancel(callIds: readonly number[], now: Now, out: ClientEffect[]): void {
    const grouped = new Set<number>();
    const calls: Call[] = [];
    for (const callId of callIds) {
      const call = this.#open.get(callId);
      if (call === undefined) grouped.add(callId);
      else calls.push(call);
    }
    // Dequeue all cancelled calls first. Otherwise ending one could make room for another to be sent.
    for (const call of calls) this.retryPolicy.unqueue(call);
    for (const call of calls) this.retryPolicy.finish(call, now, out);
    if (grouped.size === 0) return;
    this.#attempts.cancelReads(grouped, now, out);
    this.direct.cancel(grouped);
  }

  /** Moves single calls to the bulk lane, so that later single calls do not wait behind them. */
  makeBulk(callIds: readonly number[]): void {
    for (const callId of callIds) {
      const call = this.#open.get(callId);
      if (call?.priority !== "single") continue;
      call.priority = "bulk";
      call.isPatient = true;
      if (call.queueList === undefined) continue;
      this.retryPolicy.unqueue(call);
      call.queuedOn?.load.queue.add(call);
    }
  }

  /** Extends the deadline of calls. Their timers are left as they are, and are set again when they fire. */
  extend(callIds: readonly number[], deadlineMs: number): void {
    const open = new Set(callIds);
    this.#attempts.ungroup(open);
    this.direct.extend(open, deadlineMs);
    for (const callId of open) {
      const call = this.#open.get(callId);
      if (call !== undefined) call.deadlineMs = Math.max(call.deadlineMs, deadlineMs);
    }
  }

  close(now: Now, out: ClientEffect[]): void {
    this.#isClosed = true;
    for (const callId of this.direct.close(now, out)) {
      const result = new CacheError("ERR_CLOSED", "The cache was closed", { applied: "maybe" });
      out.push({ kind: "settle", callId, result });
    }
    this.#attempts.ungroup();
    for (const call of this.#open.values()) {
      call.isSettled = true;
      this.#alarms.clear(call);
      const applied = call.applied === undefined ? {} : { applied: call.applied };
      const result = new CacheError("ERR_CLOSED", "The cache was closed", applied);
      out.push({ kind: "settle", callId: call.id, result });
    }
    this.#open.clear();
    this.#attempts.clear();
  }

  tick(now: Now, out: ClientEffect[]): void {
    this.direct.tick(now, out);
    for (let due = this.#alarms.takeDue(now.monoMs); due.length > 0; due = this.#alarms.takeDue(now.monoMs)) {
      for (const item of due) {
        if (item instanceof ReadGroup) this.#dissolve(item, now, out);
        else if (!item.isSettled && item.alarmMs === Number.POSITIVE_INFINITY) {
          // Wake the call only if handling an earlier timer has not already ended or rescheduled it.
          this.retryPolicy.wake(item, now, out);
        }
      }
    }
  }

  /** Handles the timer of a batch of reads: turns each unanswered read into a call with its own timer. */
  #dissolve(group: ReadGroup, now: Now, out: ClientEffect[]): void {
    for (const id of group.openIds()) {
      const { call } = this.#attempts.single(group, id);
      if (call.alarmMs > now.monoMs) continue;
      this.#alarms.clear(call);
      this.retryPolicy.wake(call, now, out);
    }
  }

  #deposit(read: ReadScope | undefined): void {
    this.#budget.deposit();
    if (read === "any") this.#hedges.deposit();
  }
}
