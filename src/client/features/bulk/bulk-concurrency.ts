// Runs a bulk call as many single calls. It keeps a little fewer in flight than the links' windows hold,
// which leaves room for the client's other calls. Calls start in groups, so that those for one node share a
// frame.
//
// An explicit timeout covers the whole call. Otherwise an idle timeout applies: each success extends the
// deadline of the calls in flight.

import { filledArray } from "../../../base/structures/filled-array.ts";
import { allowManyListeners } from "../../../io/time/abort-signals.ts";
import type { CallRequest, GetOptions } from "../../core/contract/state-machine-types.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import type { CallResult, Waiter } from "../../driver/waiters.ts";

/** The share of the windows that a bulk call fills. It must exceed a half, or they would not grow. */
const WINDOWS_SHARE = 3 / 4;
/** A bulk call may have two groups in flight even while no link is up. */
const GROUP_CALLS = 128;
/** The time allowed per key in a bulk call without an explicit timeout. `TOTAL_MS_MAX` caps the total. */
const KEY_MS = 100;
const TOTAL_MS_MAX = 600_000;

export interface BulkLimits {
  readonly timeoutMs: number;
  /** Whether `timeoutMs` covers the whole call. Otherwise it is an idle timeout. */
  readonly isTotalTimeout: boolean;
  readonly signal: AbortSignal | undefined;
}

/** Makes all calls and resolves to their results in order. A failed call yields its error as the result. */
export function callMany(
  driver: ClientDriver,
  requests: readonly CallRequest[],
  limits: BulkLimits,
  callsMax?: number,
): Promise<readonly CallResult[]> {
  const start = (from: number, waiters: readonly BulkWaiter[], deadlineMs: number): void => {
    for (const [index, waiter] of waiters.entries())
      waiter.callId = driver.start(requests[from + index]!, deadlineMs, waiter);
  };
  const plan = { count: requests.length, start, callsMax, isAllOrNothing: false };
  return runMany(driver, plan, limits);
}

/** Reads all keys and resolves to the replies in order. The first error cancels the rest and rejects. */
export function getMany(
  driver: ClientDriver,
  keys: readonly string[],
  get: GetOptions,
  limits: BulkLimits,
): Promise<readonly CallResult[]> {
  const start = (from: number, waiters: readonly BulkWaiter[], deadlineMs: number): void => {
    const slice = keys.slice(from, from + waiters.length);
    const callId = driver.startGets({ keys: slice, get, deadlineMs }, waiters);
    for (const [index, waiter] of waiters.entries()) waiter.callId = callId + index;
  };
  const plan = { count: keys.length, start, callsMax: undefined, isAllOrNothing: true };
  return runMany(driver, plan, limits);
}

interface BulkPlan {
  readonly count: number;
  readonly isAllOrNothing: boolean;
  /** A fixed limit on the calls in flight, which then start one by one. */
  readonly callsMax: number | undefined;
  /** Starts the calls from index `from` on, one per result callback in `waiters`, and sets each `callId`. */
  readonly start: (from: number, waiters: readonly BulkWaiter[], deadlineMs: number) => void;
}

function runMany(driver: ClientDriver, plan: BulkPlan, limits: BulkLimits): Promise<readonly CallResult[]> {
  const { signal } = limits;
  if (signal?.aborted === true) return Promise.reject(signal.reason);
  const release = driver.hold();
  let many: BulkCall | undefined;
  const onAbort = (): void => many?.fail(signal?.reason);
  const result = new Promise<readonly CallResult[]>((resolve, reject) => {
    many = new BulkCall(driver, plan, new BulkDeadline(limits, plan.count, driver.nowMs()), {
      resolve,
      reject,
    });
    if (signal !== undefined) allowManyListeners(signal).addEventListener("abort", onAbort, { once: true });
    many.launch();
  });
  return result.finally(() => {
    signal?.removeEventListener("abort", onAbort);
    release();
  });
}

interface BulkResolvers {
  resolve(results: readonly CallResult[]): void;
  reject(error: unknown): void;
}

class BulkDeadline {
  readonly #limits: BulkLimits;
  readonly #endMs: number;
  /** When a call last succeeded; initially, when the bulk call started. */
  #successMs: number;
  /** The deadline that was last given to the bulk call's requests in flight. */
  #announcedMs: number;

  constructor(limits: BulkLimits, count: number, nowMs: number) {
    const { timeoutMs, isTotalTimeout } = limits;
    this.#limits = limits;
    this.#endMs = nowMs + (isTotalTimeout ? timeoutMs : Math.min(TOTAL_MS_MAX, timeoutMs + count * KEY_MS));
    this.#successMs = nowMs;
    this.#announcedMs = this.deadlineMs;
  }

  get deadlineMs(): number {
    return Math.min(this.#endMs, this.#successMs + this.#limits.timeoutMs);
  }

  /**
   * Records a successful call, which restarts the idle timeout. Returns true if the calls in flight should be
   * given the new deadline. That happens only once the deadline has moved by a quarter of the timeout.
   */
  succeeded(nowMs: number): boolean {
    this.#successMs = nowMs;
    if (this.deadlineMs - this.#announcedMs < this.#limits.timeoutMs / 4) return false;
    this.#announcedMs = this.deadlineMs;
    return true;
  }
}

class BulkCall {
  readonly #driver: ClientDriver;
  readonly #plan: BulkPlan;
  readonly #time: BulkDeadline;
  readonly #end: BulkResolvers;
  readonly #results: CallResult[];
  /** The result callbacks of the calls in flight. Those of finished calls are removed in batches. */
  #waiters: BulkWaiter[] = [];
  /** The most calls in flight, as of the last group. */
  #window = 0;
  #next = 0;
  #settled = 0;
  #isLaunching = false;
  #isOver = false;

  constructor(driver: ClientDriver, plan: BulkPlan, time: BulkDeadline, end: BulkResolvers) {
    this.#driver = driver;
    this.#plan = plan;
    this.#time = time;
    this.#end = end;
    this.#results = filledArray<CallResult>(plan.count);
  }

  launch(): void {
    // Prevent re-entry: a call that fails synchronously calls `launch` again from within the loop below.
    if (this.#isLaunching) return;
    this.#isLaunching = true;
    const { count, start, callsMax } = this.#plan;
    this.#window =
      callsMax ?? Math.max(2 * GROUP_CALLS, Math.floor(WINDOWS_SHARE * this.#driver.core.windows));
    while (!this.#isOver && this.#next < count && this.#hasRoom()) {
      const from = this.#next;
      this.#next = Math.min(count, from + this.#window - this.#inFlight());
      const waiters: BulkWaiter[] = [];
      for (let index = from; index < this.#next; index++) waiters.push(new BulkWaiter(this, index));
      if (this.#waiters.length > 2 * this.#window) this.#waiters = this.#open();
      this.#waiters.push(...waiters);
      start(from, waiters, this.#time.deadlineMs);
      // The bulk call may have failed inside `start`, before the new calls had IDs. Cancel those calls now.
      if (this.#isOver) this.#cancel();
    }
    this.#isLaunching = false;
    if (!this.#isOver && this.#settled === count) {
      this.#isOver = true;
      this.#end.resolve(this.#results);
    }
  }

  #inFlight(): number {
    return this.#next - this.#settled;
  }

  #open(): BulkWaiter[] {
    return this.#waiters.filter(({ isSettled }) => !isSettled);
  }

  #hasRoom(): boolean {
    return this.#inFlight() + (this.#plan.callsMax === undefined ? GROUP_CALLS : 1) <= this.#window;
  }

  settle(waiter: BulkWaiter, result: CallResult): void {
    this.#results[waiter.index] = result;
    this.#settled += 1;
    if (!(result instanceof Error) && this.#time.succeeded(this.#driver.nowMs()))
      this.#driver.extend(this.#openIds(), this.#time.deadlineMs);
    if (this.#plan.isAllOrNothing && result instanceof Error) this.fail(result);
    else if (this.#hasRoom()) this.launch();
  }

  /** Cancels the calls in flight and rejects the bulk call. */
  fail(error: unknown): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#cancel();
    this.#end.reject(error);
  }

  #cancel(): void {
    this.#driver.cancel(this.#openIds());
  }

  #openIds(): readonly number[] {
    return this.#open().map(({ callId }) => callId);
  }
}

class BulkWaiter implements Waiter {
  readonly priority = "bulk";
  readonly isSubCall = true;
  readonly #many: BulkCall;
  readonly index: number;
  /** The ID of the call; 0 until the call has started. */
  callId = 0;
  isSettled = false;

  constructor(many: BulkCall, index: number) {
    this.#many = many;
    this.index = index;
  }

  settle(result: CallResult): void {
    this.isSettled = true;
    this.#many.settle(this, result);
  }
}
