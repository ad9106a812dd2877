// Starts each call on keys when its turn has come (`core/order/call-order.ts` has the rule).
//
//   waiting --> checking    only while an invalidation is open or a removal has failed: look at the entry,
//      |  ^--------|        and wait for the invalidation or delete the entry if one of them concerns it
//      |           v
//      |-------> sent       by itself, as a request or a task
//      \-------> combined   in one list with the calls before it (`call-group.ts`)
//
// Invariants:
// 1. A call keeps its ticket for as long as a request for it is in flight, even if it is an aborted write.
// 2. A call that fails while `waiting` or `checking` was not applied. One that is `combined` may be.
// 3. A removal sends nothing once its caller has an error. Only its repeat does (`removal-repeater.ts`),
//    which removes nothing that was stored later.

import { CacheError, cacheErrorWithoutStack } from "../../base/errors.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { listenForAbort } from "../../io/time/abort-signals.ts";
import { nextTurn, sleep } from "../../io/time/real-timers.ts";
import type { CallReply, Priority } from "../core/contract/state-machine-types.ts";
import { CallOrder, dependsOnEntry, type EntryTags, type Subject } from "../core/order/call-order.ts";
import { isRemoval } from "../core/order/failed-removals.ts";
import { type Step, tagsIn } from "../core/order/step.ts";
import { tooManyCalls } from "../core/requests/queued-calls.ts";
import { amended, closedError, withApplied } from "../driver/call-errors.ts";
import type { CallLimits, ClientDriver } from "../driver/client-driver.ts";
import { type CallResult, type Scheduling, SingleWaiter, type Waiter } from "../driver/waiters.ts";
import { Bursts } from "./bursts.ts";
import { type Group, groupBehind } from "./call-group.ts";
import { checkOf, entryIn, releaseLease } from "./entry-check.ts";
import { OrderedCall, type Task } from "./ordered-call.ts";
import { Pacer } from "./paced-calls.ts";
import {
  CLOCK_ERROR_MS,
  isTransient,
  RemovalRepeater,
  type ScanKeys,
  type Stored,
} from "./removal-repeater.ts";
import { RequestSender } from "./request-sender.ts";
import { WaitingCalls } from "./waiting-calls.ts";

/** The most calls that wait for earlier ones, or in a burst. Further calls fail with ERR_OVERLOADED. */
const WAITING_MAX = 1_000_000;

/**
 * Load shedding for a key whose calls go one by one. In a lasting backlog each would start just before its
 * deadline, and all would fail. So after a timeout, the writes with less than this share left fail at once.
 */
const TIME_LEFT_SHARE_MIN = 1 / 4;

export interface OrderLimits extends Scheduling {
  readonly timeoutMs: number;
  /** Whether the user has set no timeout, so that the call may join a burst. @default false */
  readonly hasDefaultTimeout?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

export class OrderedCalls {
  /** Called when a call that may change entries is made. */
  onWrite: ((subject: Subject) => void) | undefined;
  readonly pacer: Pacer;
  readonly #bursts: Bursts;
  readonly #driver: ClientDriver;
  readonly #order = new CallOrder<OrderedCall>();
  readonly #waiting: WaitingCalls;
  readonly #repeater: RemovalRepeater;
  readonly #sender: RequestSender;
  #isStarting = false;

  constructor(driver: ClientDriver, scanKeys: ScanKeys) {
    this.#driver = driver;
    this.#repeater = new RemovalRepeater(driver, scanKeys);
    this.#waiting = new WaitingCalls({
      nowMs: () => driver.nowMs(),
      expire: (call) => this.#expire(call),
    });
    this.#sender = new RequestSender(driver, this.#waiting);
    this.pacer = new Pacer({
      driver,
      launch: (calls) => this.#launch(calls),
      maybeExpire: (call, nowMs) => {
        if (nowMs < this.#waiting.deadlineOf(call)) return false;
        this.#expire(call);
        return true;
      },
      progressed: ({ ticket }, nowMs) => {
        if (this.#order.hasRanges) this.#waiting.restartIdleTimeouts(nowMs);
        else if (this.#order.hasKey(ticket.key)) this.#waiting.restartKey(ticket.key, nowMs);
      },
    });
    this.#bursts = new Bursts(this.pacer);
    driver.beforeTimeouts = () => this.pacer.review();
  }

  /** The number of calls that wait for an earlier call, or in a burst. */
  get waitingCount(): number {
    return this.#waiting.size + this.pacer.held;
  }

  /** Makes a call that cannot be cancelled, and passes its result to `caller`. */
  start(step: Step, limits: OrderLimits, caller: Waiter): void {
    this.#admit(this.#make(step, limits, caller));
  }

  #make(step: Step, { timeoutMs, hasDefaultTimeout }: OrderLimits, caller: Waiter): OrderedCall {
    const call = new OrderedCall(step, caller, timeoutMs, this.#onResult);
    call.hasDefaultTimeout = hasDefaultTimeout === true;
    return call;
  }

  /**
   * Makes a call, with one request or by `task`. Rejects with its error, or with the signal's reason.
   *
   * @param task Does not run if the call is sent in a list. Its limits lack the signal, which must
   * not cancel a write.
   */
  call(step: Step, limits: OrderLimits, task?: Task): Promise<CallReply> {
    const { signal } = limits;
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    let stopListening: (() => void) | undefined;
    const result = new Promise<CallReply>((resolve, reject) => {
      const call = this.#make(step, limits, new SingleWaiter(resolve, reject, limits));
      call.task = task;
      if (signal !== undefined)
        stopListening = listenForAbort(signal, () => {
          reject(signal.reason);
          this.cancel([call]);
        });
      // A read in a batch could not be cancelled.
      this.#waiting.limitOf(call);
      this.#admit(call);
    });
    return signal === undefined ? result : result.finally(stopListening);
  }

  #enter(call: OrderedCall): void {
    this.#order.enter(call.ticket);
    if (!call.isWrite || call.ticket.access === "none") return;
    this.#driver.near?.changing(call.ticket);
    this.onWrite?.(call.ticket);
  }

  #admit(call: OrderedCall): void {
    const refusal = this.#refusalOf(call);
    if (refusal !== undefined) {
      this.#driver.refuse(call, refusal);
      return;
    }
    this.#enter(call);
    if (this.#bursts.maybeHold(call)) {
      // Its burst ends any other call.
      if (!call.hasDefaultTimeout) this.#waiting.add(call);
      return;
    }
    this.#order.want(call.ticket);
    this.#startReady();
    this.#wait(call);
  }

  #refusalOf({ caller, isWrite }: OrderedCall): CacheError | undefined {
    if (this.#driver.isClosed && caller.isSubCall !== true) return closedError(isWrite ? "no" : undefined);
    if (this.waitingCount < WAITING_MAX) return undefined;
    this.#driver.core.troubleCounts.refusals++;
    return tooManyCalls(`More than ${WAITING_MAX} calls wait in this client`, isWrite);
  }

  /** Gives a part of a bulk call its place in the order. It does not start yet. */
  reserve(step: Step, limits: OrderLimits, caller: Waiter): OrderedCall {
    const call = this.#make(step, limits, caller);
    this.#enter(call);
    return call;
  }

  #launch(calls: readonly OrderedCall[]): void {
    for (const call of calls) this.#order.want(call.ticket);
    this.#startReady();
    for (const call of calls) this.#wait(call);
  }

  /** Ends calls without a result. A write that has been sent goes on, and keeps its turn until it is over. */
  cancel(calls: readonly OrderedCall[]): void {
    const callIds: number[] = [];
    const open = calls.filter(({ isSettled }) => !isSettled);
    for (const call of open) {
      call.isSettled = true;
      this.#waiting.delete(call);
      if (this.#goesOn(call)) continue;
      callIds.push(call.callId);
      this.#order.leave(call.ticket);
    }
    this.#driver.cancel(callIds);
    for (const call of open) call.set?.ended(call, undefined);
    this.#startReady();
  }

  #goesOn({ phase, task, isWrite, callId }: OrderedCall): boolean {
    if (phase !== "sent") return phase === "combined";
    return task !== undefined || (isWrite && !this.#driver.core.isUnapplied(callId));
  }

  /** Whether a copy in this process may answer a read of the key: this entry, or without one, any entry. */
  mayServe(key: string, entry?: GetReply): boolean {
    if (entry === undefined)
      return !this.#order.holdsRead(key, undefined) && !this.#repeater.failed.mayConcern(key);
    return !this.#order.holdsRead(key, tagsIn(entry)) && !this.#repeater.covers(key, entry);
  }

  #wait(call: OrderedCall): void {
    // The client's core times the other calls, which have a request in flight.
    if (call.isSettled) return;
    call.hasWaited ||= call.phase === "waiting";
    // Invariant 3: a delete fails with its list, which ends by its deadline.
    if (call.phase === "combined" && isRemoval(call.step)) this.#waiting.delete(call);
    else if (call.phase === "waiting" || call.phase === "combined") this.#waiting.add(call);
  }

  #startReady(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    try {
      do for (let ticket = this.#order.next(); ticket; ticket = this.#order.next()) this.#begin(ticket.call);
      while (this.#sender.maybeFlush());
    } finally {
      this.#isStarting = false;
    }
  }

  #begin(call: OrderedCall): void {
    const { ticket } = call;
    if (call.phase === "failing") return;
    if (isRemoval(call.step)) call.turnMs = this.#driver.nowMs();
    const suspects = this.#order.suspectsOf(ticket);
    const mayBeOutdated =
      dependsOnEntry(ticket) && !call.isRepaired && this.#repeater.failed.mayConcern(ticket.key);
    if (suspects.length === 0 && !mayBeOutdated) {
      this.#proceed(call);
      return;
    }
    call.phase = "checking";
    call.suspects = suspects;
    this.#sender.send(call, checkOf(call.step, ticket.key));
    // The call may have to wait after its check.
    this.#waiting.limitOf(call);
  }

  #proceed(call: OrderedCall): void {
    const group = call.ticket.after === undefined ? undefined : this.#groupBehind(call);
    if (group !== undefined) {
      void this.#runGroup(group);
      return;
    }
    if (call.followsTimeout && call.isWrite && !isRemoval(call.step) && call.ticket.after !== undefined) {
      const leftMs = this.#waiting.deadlineOf(call) - this.#driver.nowMs();
      if (leftMs < TIME_LEFT_SHARE_MIN * call.timeoutMs) {
        this.#expire(call, call.timeoutMs - leftMs);
        return;
      }
    }
    call.phase = "sent";
    if (call.task === undefined) this.#sender.send(call, call.step);
    else void this.#runTask(call, call.task);
  }

  readonly #onResult = (call: OrderedCall, result: CallResult, address: string | undefined): void => {
    if (call.phase === "checking") this.#checked(call, result);
    else this.#end(call, call.hasWaited ? withWaitExplained(result) : result, address);
    this.#startReady();
  };

  #checked(call: OrderedCall, result: CallResult): void {
    if (result instanceof CacheError && !(call.isWrite && result.code === "ERR_FORBIDDEN")) {
      this.#end(call, withApplied(result, call.isWrite ? "no" : undefined));
      return;
    }
    const entry = entryIn(result);
    // A user who may write the key but not read it cannot see its tags.
    const tags: EntryTags =
      result instanceof CacheError ? undefined : entry === undefined ? [] : tagsIn(entry);
    const isDeferred = this.#order.maybeDefer(call.ticket, call.suspects ?? [], tags);
    const isOutdated =
      entry !== undefined && !call.isRepaired && this.#repeater.covers(call.ticket.key, entry);
    if (isDeferred || isOutdated) releaseLease(this.#driver, result);
    if (isDeferred) {
      call.phase = "waiting";
      this.#wait(call);
    } else if (isOutdated) void this.#repair(call, entry);
    else if (call.isWrite) this.#proceed(call);
    else this.#end(call, result);
  }

  async #repair(call: OrderedCall, entry: Stored): Promise<void> {
    const release = this.#driver.hold();
    try {
      await this.#repeater.repair(call.ticket.key, this.#limitsOf(call), entry);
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
      this.#order.want(call.ticket);
      if (isRemoval(call.step)) call.turnMs = this.#driver.nowMs();
      this.#wait(call);
    }
    const results = await run().catch(async (error: CacheError) => {
      // A refusal may concern only one call, and a failure of the cluster concerns all.
      if (!isTransient(error) && error.applied === "no") {
        for (const call of calls) call.mustRunAlone = true;
        return [];
      }
      const pauseMs = Math.max(...calls.map((call) => this.#pauseMsOf(call, error)));
      if (pauseMs > 0) await sleep(pauseMs);
      return calls.map(({ isWrite }) => (isWrite ? error : withApplied(error, undefined)));
    });
    const first = calls[0]!; // a group has a write
    first.mustRunAlone = true;
    for (const [index, call] of calls.entries()) {
      call.phase = "waiting";
      if (call !== first && (index < results.length || call.isSettled)) this.#order.leave(call.ticket);
      else if (index >= results.length && isRemoval(call.step)) this.#wait(call);
    }
    for (const [index, result] of results.entries()) this.#settle(calls[index]!, result, undefined);
    // The first call keeps the key until these callers have made their next calls, which then form one group.
    await nextTurn();
    if (first.isSettled) this.#order.leave(first.ticket);
    else this.#begin(first);
    this.#startReady();
    release();
  }

  #limitsOf(call: OrderedCall): CallLimits {
    const waiting = this.#waiting;
    waiting.limitOf(call);
    return {
      get deadlineMs(): number {
        return waiting.deadlineOf(call);
      },
      get isPatient(): boolean {
        return call.isPatient === true;
      },
      started: (callId) => {
        call.callId = callId;
      },
      isSubCall: true,
      get priority(): Priority {
        return call.priority ?? "single";
      },
    };
  }

  #expire(call: OrderedCall, waitedMs = call.timeoutMs): void {
    const { core } = this.#driver;
    core.troubleCounts.timeouts++;
    const isCombined = call.phase === "combined";
    const applied = isCombined ? "maybe" : "no";
    const code = core.connected.length === 0 ? "ERR_UNREACHABLE" : "ERR_TIMEOUT";
    const cause = isCombined
      ? "no answer"
      : call.pacing === "held"
        ? "never sent, because the calls before it got no answer"
        : "it waited for an earlier call of this client that concerns the same key";
    const message = `Timed out after ${Math.round(waitedMs)} ms (${cause})`;
    const expired = this.#driver.firstConnection.refusal() ?? cacheErrorWithoutStack(code, message);
    const error = withApplied(expired, call.isWrite ? applied : undefined);
    if (isRemoval(call.step)) {
      const nowMs = this.#driver.nowMs();
      // It is to remove what the earlier calls have stored by now.
      call.turnMs = nowMs;
      call.mayBeOvertaken = this.#order.mayFollowWrite(
        call.ticket,
        (earlier) => !isRemoval(earlier.step) && this.#waiting.deadlineOf(earlier) > nowMs,
      );
    }
    // Invariant 1.
    if (isCombined) this.#settle(call, error, undefined);
    else this.#end(call, error);
    this.#startReady();
  }

  #end(call: OrderedCall, result: CallResult, address?: string): void {
    const pauseMs = result instanceof CacheError ? this.#pauseMsOf(call, result) : 0;
    if (pauseMs > 0) {
      void this.#endAfter(pauseMs, call, result);
      return;
    }
    const { after } = call.ticket;
    if (after !== undefined && call.hasWaited && result instanceof CacheError)
      after.call.followsTimeout = result.code === "ERR_TIMEOUT";
    this.#order.leave(call.ticket);
    this.#settle(call, result, address);
  }

  /**
   * How long a removal keeps its error and its ticket. The cutoff of its repeat must lie clearly after the
   * writes that preceded the call, and clearly before those that follow the error.
   */
  #pauseMsOf(call: OrderedCall, error: CacheError): number {
    if (!isRemoval(call.step) || !isTransient(error) || call.phase === "failing") return 0;
    const { startMs } = this.#waiting.limitOf(call);
    // Earlier calls store nothing during an outage, so the pauses of a key's removals must not add up.
    const storedMs = Math.min(this.#turnMsOf(call), Math.max(startMs, this.#driver.core.outageSinceMs));
    // One pause covers all parts of a bulk call.
    return (call.caller.priority === "bulk" ? startMs : storedMs) + 2 * CLOCK_ERROR_MS - this.#driver.nowMs();
  }

  async #endAfter(pauseMs: number, call: OrderedCall, result: CallResult): Promise<void> {
    const release = this.#driver.hold();
    call.phase = "failing";
    call.mustRunAlone = true;
    this.#waiting.delete(call);
    await sleep(pauseMs);
    this.#end(call, result);
    this.#startReady();
    release();
  }

  #turnMsOf(call: OrderedCall): number {
    return call.turnMs ?? this.#waiting.limitOf(call).startMs;
  }

  #settle(call: OrderedCall, result: CallResult, address: string | undefined): void {
    if (call.isSettled) return;
    call.isSettled = true;
    this.#waiting.delete(call);
    const outcome =
      result instanceof CacheError ? this.#repeater.maybeRepeat(call, result, this.#turnMsOf(call)) : result;
    call.caller.settle(outcome, address);
    call.set?.ended(call, result);
  }
}

/** A request's error names only the time that was left for it. */
function withWaitExplained(result: CallResult): CallResult {
  if (!(result instanceof CacheError) || result.code !== "ERR_TIMEOUT") return result;
  const wait = "Before that, it waited for an earlier call of this client that concerns the same key";
  return amended(result, { message: `${result.message}. ${wait}` });
}
