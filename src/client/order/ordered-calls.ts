// Starts each call on keys when its turn has come (`core/order/call-order.ts` has the rule).
//
//   waiting --> checking    only while an invalidation is open or a removal has failed: look at the entry,
//      |  ^--------|        and wait for the invalidation or delete the entry if one of them concerns it
//      |           v
//      |-------> sent       by itself, as a request or a task
//      \-------> combined   in one write with the calls before it (`combined-write.ts`)
//
// Invariants:
// 1. A call keeps its ticket for as long as a request for it is in flight, unless its caller cancels it.
// 2. A call that fails while `waiting` or `checking` was not applied. One that is `combined` may be.

import { CacheError, cacheErrorWithoutStack } from "../../base/errors.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { HEAD } from "../../core/store/value-head.ts";
import { allowManyListeners } from "../../io/time/abort-signals.ts";
import type { CallReply, CallRequest } from "../core/contract/state-machine-types.ts";
import { CLIENT_TIMING } from "../core/contract/timeouts-and-limits.ts";
import { CallOrder, dependsOnEntry, type EntryTags, type Subject } from "../core/order/call-order.ts";
import { type Step, tagsIn } from "../core/order/step.ts";
import { tooManyCalls } from "../core/requests/queued-calls.ts";
import { closedError, withApplied } from "../driver/call-errors.ts";
import type { CallLimits, ClientDriver } from "../driver/client-driver.ts";
import { type CallResult, type Scheduling, SingleWaiter, type Waiter } from "../driver/waiters.ts";
import { type Group, groupBehind } from "./call-group.ts";
import { OrderedCall, type Task, type TimeLimit } from "./ordered-call.ts";
import { isTransient, RemovalRepeater, type ScanKeys } from "./removal-repeater.ts";
import { WaitingCalls } from "./waiting-calls.ts";

export interface OrderLimits extends Scheduling {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

export class OrderedCalls {
  /** Called when a call that may change entries is made. */
  onWrite: ((subject: Subject) => void) | undefined;
  readonly #driver: ClientDriver;
  readonly #order = new CallOrder<OrderedCall>();
  readonly #waiting: WaitingCalls;
  readonly #repeater: RemovalRepeater;
  /** The reads of one bulk call that start together. */
  #bulkReads: OrderedCall[] = [];
  #isStarting = false;

  constructor(driver: ClientDriver, scanKeys: ScanKeys) {
    this.#driver = driver;
    this.#repeater = new RemovalRepeater(driver, scanKeys);
    this.#waiting = new WaitingCalls({ nowMs: () => driver.nowMs(), expire: (call) => this.#expire(call) });
  }

  /** The number of calls that wait for an earlier call. */
  get waitingCount(): number {
    return this.#waiting.size;
  }

  /** Makes a call that cannot be cancelled, and passes its result to `caller`. */
  start(step: Step, timeoutMs: number, caller: Waiter): void {
    const call = new OrderedCall(step, caller, this.#onResult);
    const order = this.#order;
    const isFree = !order.hasRanges && this.#repeater.failed.size === 0 && !this.#driver.isClosed;
    this.#enter(call);
    // The common case: with no other call in the way, the call needs no deadline of its own.
    if (isFree && call.ticket.hasTurn && step.kind === "get" && step.select === undefined) {
      order.markStarted(call.ticket);
      call.phase = "sent";
      this.#driver.batchRead(step.key, step.get, timeoutMs, call);
    } else {
      this.#admit(call, timeoutMs);
    }
  }

  /**
   * Makes a call, with one request or by `task`. Rejects with its error, or with the signal's reason.
   *
   * @param task Does not run if a combined write answers the call.
   */
  call(step: Step, limits: OrderLimits, task?: Task): Promise<CallReply> {
    const { signal } = limits;
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    let onAbort = (): void => {};
    const result = new Promise<CallReply>((resolve, reject) => {
      const call = new OrderedCall(step, new SingleWaiter(resolve, reject, limits), this.#onResult);
      call.task = task && ((own) => task({ ...own, signal }));
      onAbort = () => {
        reject(signal?.reason);
        this.cancel([call]);
      };
      if (signal !== undefined) allowManyListeners(signal).addEventListener("abort", onAbort, { once: true });
      this.#enter(call);
      this.#admit(call, limits.timeoutMs);
    });
    return signal === undefined ? result : result.finally(() => signal.removeEventListener("abort", onAbort));
  }

  #enter(call: OrderedCall): void {
    this.#order.enter(call.ticket);
    if (call.isWrite) this.onWrite?.(call.ticket);
  }

  #admit(call: OrderedCall, timeoutMs: number): void {
    const driver = this.#driver;
    const { options } = driver;
    const isIdleTimeout = !options.isTimeoutGiven && timeoutMs === options.timeoutMs;
    const startMs = driver.nowMs();
    call.limit = { startMs, timeoutMs, deadlineMs: startMs + timeoutMs, isIdleTimeout };
    const refusal = this.#refusalOf(call);
    if (refusal === undefined) {
      this.#order.want(call.ticket);
      this.#startReady();
      this.#wait(call);
    } else {
      this.#order.leave(call.ticket);
      driver.refuse(call, refusal);
    }
  }

  #refusalOf({ caller, ticket, isWrite }: OrderedCall): CacheError | undefined {
    if (this.#driver.isClosed && caller.isSubCall !== true) return closedError(isWrite ? "no" : undefined);
    const { pendingMax } = CLIENT_TIMING;
    if (this.#waiting.size < pendingMax || (ticket.hasTurn && !this.#order.hasRanges)) return undefined;
    this.#driver.core.troubleCounts.refusals++;
    return tooManyCalls(`More than ${pendingMax} calls wait for earlier calls on their keys`, isWrite);
  }

  /** Gives a part of a bulk call its place in the order. It starts after {@link launch}, or for a later call. */
  reserve(step: Step, limit: TimeLimit, caller: Waiter): OrderedCall {
    const call = new OrderedCall(step, caller, this.#onResult);
    call.limit = limit;
    this.#enter(call);
    return call;
  }

  /** Starts the calls now, or when their turn comes. */
  launch(calls: readonly OrderedCall[]): void {
    for (const call of calls) this.#order.want(call.ticket);
    this.#startReady();
    for (const call of calls) this.#wait(call);
  }

  /** Ends calls without a result. Those that have started may still take effect. */
  cancel(calls: readonly OrderedCall[]): void {
    const open = calls.filter(({ isSettled }) => !isSettled);
    for (const call of open) {
      call.isSettled = true;
      this.#waiting.delete(call);
      // A combined write and a task go on, and end the call's turn when they are over.
      if (call.phase !== "combined" && !(call.phase === "sent" && call.task)) this.#order.leave(call.ticket);
    }
    this.#driver.cancel(open.map(({ callId }) => callId));
    this.#startReady();
  }

  /** Notes that a part of a bulk call has succeeded. A clear, and the calls behind it, may wait for the rest. */
  progressed(nowMs: number): void {
    if (this.#order.hasRanges) this.#waiting.restartIdleTimeouts(nowMs);
  }

  /** Whether a copy in this process may answer a read of the key: this entry, or without one, any entry. */
  mayServe(key: string, entry?: GetReply): boolean {
    if (entry === undefined)
      return !this.#order.holdsRead(key, undefined) && !this.#repeater.failed.mayConcern(key);
    return !this.#order.holdsRead(key, tagsIn(entry)) && !this.#repeater.covers(key, entry);
  }

  #wait(call: OrderedCall): void {
    // The client's core times the other calls, which have a request in flight.
    if (!call.isSettled && (call.phase === "waiting" || call.phase === "combined")) this.#waiting.add(call);
  }

  #startReady(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    try {
      for (
        let ticket = this.#order.next();
        ticket !== undefined || this.#sendBulkReads();
        ticket = this.#order.next()
      )
        if (ticket !== undefined) this.#begin(ticket.call);
    } finally {
      this.#isStarting = false;
    }
  }

  #begin(call: OrderedCall): void {
    const { ticket } = call;
    const suspects = this.#order.suspectsOf(ticket);
    const mayBeOutdated =
      dependsOnEntry(ticket) && !call.isRepaired && this.#repeater.failed.mayConcern(ticket.key);
    if (suspects.length === 0 && !mayBeOutdated) {
      this.#proceed(call);
      return;
    }
    call.phase = "checking";
    call.suspects = suspects;
    this.#request(call, checkRequestOf(call));
  }

  #proceed(call: OrderedCall): void {
    const group = call.ticket.after === undefined ? undefined : this.#groupBehind(call);
    if (group !== undefined) {
      void this.#runGroup(group);
      return;
    }
    call.phase = "sent";
    const { step, task } = call;
    if (task !== undefined) {
      void this.#runTask(call, task);
    } else if (step.kind === "get" && call.priority === "bulk") {
      if (this.#bulkReads[0]?.limit !== call.limit) this.#sendBulkReads();
      this.#waiting.delete(call);
      this.#bulkReads.push(call);
    } else {
      this.#request(call, call.request);
    }
  }

  #request(call: OrderedCall, request: CallRequest): void {
    this.#waiting.delete(call);
    call.callId = this.#driver.start(request, this.#waiting.deadlineOf(call), call);
  }

  /** Returns whether there were any. */
  #sendBulkReads(): boolean {
    const [first] = this.#bulkReads;
    if (first?.step.kind !== "get") return false;
    const calls = this.#bulkReads.filter(({ isSettled }) => !isSettled);
    this.#bulkReads = [];
    const keys = calls.map(({ ticket }) => ticket.key);
    const deadlineMs = this.#waiting.deadlineOf(first);
    const callId = this.#driver.startGets(
      { keys, get: first.step.get, deadlineMs, isPatient: first.isPatient },
      calls,
    );
    for (const [index, call] of calls.entries()) call.callId = callId + index;
    return true;
  }

  readonly #onResult = (call: OrderedCall, result: CallResult, address: string | undefined): void => {
    if (call.phase === "checking") this.#checked(call, result);
    else this.#end(call, result, address);
    this.#startReady();
  };

  #checked(call: OrderedCall, result: CallResult): void {
    if (result instanceof CacheError && !(call.isWrite && result.code === "ERR_FORBIDDEN")) {
      this.#end(call, withApplied(result, call.isWrite ? "no" : undefined));
      return;
    }
    const entry = "found" in result && result.found ? result : undefined;
    // A user who may write the key but not read it cannot see its tags.
    const tags: EntryTags =
      result instanceof CacheError ? undefined : entry === undefined ? [] : tagsIn(entry);
    const isDeferred = this.#order.maybeDefer(call.ticket, call.suspects ?? [], tags);
    const isOutdated =
      entry !== undefined && !call.isRepaired && this.#repeater.covers(call.ticket.key, entry);
    if ((isDeferred || isOutdated) && !(result instanceof CacheError)) this.#releaseLease(result);
    if (isDeferred) {
      call.phase = "waiting";
      this.#wait(call);
    } else if (isOutdated) void this.#repair(call);
    else if (call.isWrite) this.#proceed(call);
    else this.#end(call, result);
  }

  /** Gives up the load lease that came with a reply which is not passed on. */
  #releaseLease(reply: CallReply): void {
    if (reply.kind !== "claimed" || reply.status !== "yours") return;
    const { address: target, key, version } = reply;
    const deadlineMs = this.#driver.nowMs() + this.#driver.options.timeoutMs;
    this.#driver.start({ kind: "release", target, key, version, restMs: 0 }, deadlineMs, IGNORED);
  }

  async #repair(call: OrderedCall): Promise<void> {
    const release = this.#driver.hold();
    try {
      await this.#repeater.repair(call.ticket.key, this.#limitsOf(call));
      call.isRepaired = true;
      if (!call.isSettled) this.#begin(call);
    } catch (error) {
      this.#end(call, withApplied(error as CacheError, call.isWrite ? "no" : undefined));
    }
    this.#startReady();
    release();
  }

  async #runTask(call: OrderedCall, task: Task): Promise<void> {
    this.#waiting.delete(call);
    const release = this.#driver.hold();
    // Its caller has ended the call if the task rejects with anything else, such as an abort's reason.
    this.#end(call, await task(this.#limitsOf(call)).catch((error: unknown) => error as CacheError));
    this.#startReady();
    release();
  }

  #groupBehind(call: OrderedCall): Group | undefined {
    return groupBehind(call, {
      driver: this.#driver,
      isClear: ({ ticket }, entryTags) => this.#order.isClear(ticket, entryTags),
      deadlineOf: (member) => this.#waiting.deadlineOf(member),
    });
  }

  async #runGroup({ calls, run }: Group): Promise<void> {
    const release = this.#driver.hold();
    for (const call of calls) {
      call.phase = "combined";
      this.#wait(call);
    }
    const results = await run().catch((error: CacheError) =>
      // A refusal may concern only one call, and a failure of the cluster concerns all.
      isTransient(error) || error.applied !== "no"
        ? calls.map(({ isWrite }) => (isWrite ? error : withApplied(error, undefined)))
        : [],
    );
    // All leave first, because a caller may start calls when it gets its result.
    for (const [index, call] of calls.entries()) {
      call.phase = "waiting";
      call.mustRunAlone = results.length === 0;
      if (index < results.length) this.#order.leave(call.ticket);
    }
    for (const call of calls) if (call.isSettled) this.#order.leave(call.ticket);
    if (results.length === 0 && !calls[0]!.isSettled) this.#begin(calls[0]!);
    for (const [index, result] of results.entries()) this.#settle(calls[index]!, result, undefined);
    this.#startReady();
    release();
  }

  #limitsOf(call: OrderedCall): CallLimits {
    return {
      deadlineMs: this.#waiting.deadlineOf(call),
      isSubCall: true,
      priority: call.priority ?? "single",
    };
  }

  #expire(call: OrderedCall): void {
    const { core } = this.#driver;
    core.troubleCounts.timeouts++;
    const isCombined = call.phase === "combined";
    const applied = isCombined ? "maybe" : "no";
    const code = core.connected.length === 0 ? "ERR_UNREACHABLE" : "ERR_TIMEOUT";
    const cause = isCombined
      ? "no answer"
      : "it waited for an earlier call of this client that concerns the same key";
    const message = `Timed out after ${Math.round(call.limit!.timeoutMs)} ms (${cause})`; // it has waited
    const error = cacheErrorWithoutStack(code, message, call.isWrite ? { applied } : {});
    // Invariant 1.
    if (isCombined) this.#settle(call, error, undefined);
    else this.#end(call, error);
    this.#startReady();
  }

  #end(call: OrderedCall, result: CallResult, address?: string): void {
    this.#order.leave(call.ticket);
    this.#settle(call, result, address);
  }

  #settle(call: OrderedCall, result: CallResult, address: string | undefined): void {
    if (call.isSettled) return;
    call.isSettled = true;
    const { caller, limit, step } = call;
    if (limit !== undefined) this.#waiting.delete(call);
    const mayRepeat = limit !== undefined && result instanceof CacheError;
    caller.settle(mayRepeat ? this.#repeater.maybeRepeat(step, result, limit.startMs) : result, address);
  }
}

const IGNORED: Waiter = Object.freeze({ isSubCall: true, settle: () => {} });

/** A read that shows the entry's tags and version. For a call that reads, it also yields the call's result. */
function checkRequestOf(call: OrderedCall): CallRequest {
  const { step, ticket } = call;
  if (step.kind === "claim") return step.request;
  const head = { kind: "get", key: ticket.key, want: "entry", select: HEAD, skipsNear: true } as const;
  if (step.kind !== "get") return head;
  const { want, read, readFrom } = step.get;
  if (want === "exists") return { ...head, read, readFrom };
  const entry = { ...call.request, want: "entry", skipsNear: true } as const;
  return want === "entry" ? call.request : (entry as CallRequest);
}
