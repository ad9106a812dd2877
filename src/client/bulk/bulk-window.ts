// Runs a bulk call as many single calls, with bounded concurrency. Each link's own window limits them further
// (window.ts).
//
// Reads enter the core in slices, so that those for one node are batched. The next slice starts when half of
// the window is free; starting one after every reply would make slices of one. Writes start one by one.
//
// An explicit timeout covers the whole call. Otherwise an idle timeout applies: each success extends the
// deadline of the calls in flight.

import { shareSignal } from "../../io/shared-signal.ts";
import type { CallRequest, GetOptions } from "../client-machine.ts";
import type { ClientDriver } from "../driver.ts";
import type { CallResult, Waiter } from "../waiters.ts";

/**
 * Calls in flight for one bulk call: enough to fill the frames of some ten nodes, few enough that each is
 * answered soon.
 */
const WINDOW = 256;
/** With an idle timeout, the overall limit grows by this much per key, up to the maximum. */
const KEY_MS = 100;
const TOTAL_MS_MAX = 600_000;

/** The time limits of a bulk call. */
export interface ManyLimits {
  readonly timeoutMs: number;
  /** Whether `timeoutMs` covers the whole call. Otherwise it is an idle timeout. */
  readonly isExact: boolean;
  readonly signal: AbortSignal | undefined;
}

/** Makes all calls and resolves to their results, in order; errors are results. */
export function callMany(
  driver: ClientDriver,
  requests: readonly CallRequest[],
  limits: ManyLimits,
  window = WINDOW,
): Promise<readonly CallResult[]> {
  const start = (from: number, waiters: readonly ManyWaiter[], deadlineMs: number): void => {
    for (const [index, waiter] of waiters.entries())
      waiter.callId = driver.start(requests[from + index]!, deadlineMs, waiter);
  };
  const plan = { count: requests.length, start, window, sliceMin: 1, isAllOrNothing: false };
  return runMany(driver, plan, limits);
}

/**
 * Reads all keys and resolves to the replies, in order. The first error ends it: the promise rejects and the
 * other reads are given up.
 */
export function getMany(
  driver: ClientDriver,
  keys: readonly string[],
  get: GetOptions,
  limits: ManyLimits,
): Promise<readonly CallResult[]> {
  const start = (from: number, waiters: readonly ManyWaiter[], deadlineMs: number): void => {
    const slice = keys.slice(from, from + waiters.length);
    const callId = driver.startGets({ keys: slice, get, deadlineMs }, waiters);
    for (const [index, waiter] of waiters.entries()) waiter.callId = callId + index;
  };
  const plan = { count: keys.length, start, window: WINDOW, sliceMin: WINDOW / 2, isAllOrNothing: true };
  return runMany(driver, plan, limits);
}

/** How to run the parts of a bulk call. */
interface ManyPlan {
  readonly count: number;
  readonly isAllOrNothing: boolean;
  /** Calls in flight at a time. */
  readonly window: number;
  /** The smallest slice, except for the last. */
  readonly sliceMin: number;
  /** Begins a slice of the calls, each on behalf of its waiter, and tells the waiters their calls' ids. */
  readonly start: (from: number, waiters: readonly ManyWaiter[], deadlineMs: number) => void;
}

function runMany(driver: ClientDriver, plan: ManyPlan, limits: ManyLimits): Promise<readonly CallResult[]> {
  const { signal } = limits;
  if (signal?.aborted === true) return Promise.reject(signal.reason);
  const release = driver.hold();
  let many: ManyCalls | undefined;
  const onAbort = (): void => many?.fail(signal?.reason);
  const result = new Promise<readonly CallResult[]>((resolve, reject) => {
    many = new ManyCalls(driver, plan, new ManyTime(limits, plan.count, driver.nowMs()), { resolve, reject });
    if (signal !== undefined) shareSignal(signal).addEventListener("abort", onAbort, { once: true });
    many.launch();
  });
  return result.finally(() => {
    signal?.removeEventListener("abort", onAbort);
    release();
  });
}

interface ManyEnd {
  resolve(results: readonly CallResult[]): void;
  reject(error: unknown): void;
}

/** How long the calls in flight may take. */
class ManyTime {
  readonly #limits: ManyLimits;
  readonly #endMs: number;
  /** When a call last succeeded, or the first began. */
  #successMs: number;
  /** The deadline last given to the calls in flight. */
  #toldMs: number;

  constructor(limits: ManyLimits, count: number, nowMs: number) {
    const { timeoutMs, isExact } = limits;
    this.#limits = limits;
    this.#endMs = nowMs + (isExact ? timeoutMs : Math.min(TOTAL_MS_MAX, timeoutMs + count * KEY_MS));
    this.#successMs = nowMs;
    this.#toldMs = this.deadlineMs;
  }

  get deadlineMs(): number {
    return Math.min(this.#endMs, this.#successMs + this.#limits.timeoutMs);
  }

  /**
   * Records a success. Returns whether to extend the calls in flight, which happens at most four times per
   * timeout.
   */
  succeeded(nowMs: number): boolean {
    this.#successMs = nowMs;
    if (this.deadlineMs - this.#toldMs < this.#limits.timeoutMs / 4) return false;
    this.#toldMs = this.deadlineMs;
    return true;
  }
}

class ManyCalls {
  readonly #driver: ClientDriver;
  readonly #plan: ManyPlan;
  readonly #time: ManyTime;
  readonly #end: ManyEnd;
  readonly #results: CallResult[];
  /** The waiters of the calls in flight, and of some finished ones, which are pruned in batches. */
  #begun: ManyWaiter[] = [];
  #next = 0;
  #settled = 0;
  #isLaunching = false;
  #isOver = false;

  constructor(driver: ClientDriver, plan: ManyPlan, time: ManyTime, end: ManyEnd) {
    this.#driver = driver;
    this.#plan = plan;
    this.#time = time;
    this.#end = end;
    this.#results = new Array<CallResult>(plan.count);
  }

  launch(): void {
    // A call that ends at once, within `start`, must not recurse into the next.
    if (this.#isLaunching) return;
    this.#isLaunching = true;
    const { count, start } = this.#plan;
    while (!this.#isOver && this.#next < count && this.#hasRoom()) {
      const from = this.#next;
      this.#next = Math.min(count, from + this.#plan.window - this.#inFlight());
      const waiters: ManyWaiter[] = [];
      for (let index = from; index < this.#next; index++) waiters.push(new ManyWaiter(this, index));
      if (this.#begun.length > 2 * this.#plan.window) this.#begun = this.#open();
      this.#begun.push(...waiters);
      start(from, waiters, this.#time.deadlineMs);
      // A call that failed synchronously could not cancel the rest of its slice.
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

  #open(): ManyWaiter[] {
    return this.#begun.filter(({ isSettled }) => !isSettled);
  }

  #hasRoom(): boolean {
    return this.#inFlight() + this.#plan.sliceMin <= this.#plan.window;
  }

  settle(waiter: ManyWaiter, result: CallResult): void {
    this.#results[waiter.index] = result;
    this.#settled += 1;
    if (!(result instanceof Error) && this.#time.succeeded(this.#driver.nowMs()))
      this.#driver.extend(this.#openIds(), this.#time.deadlineMs);
    if (this.#plan.isAllOrNothing && result instanceof Error) this.fail(result);
    else if (this.#hasRoom()) this.launch();
  }

  /** Gives up what is in flight. */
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

class ManyWaiter implements Waiter {
  readonly isPatient = true;
  readonly isPart = true;
  readonly #many: ManyCalls;
  readonly index: number;
  /** 0 until it has begun. */
  callId = 0;
  isSettled = false;

  constructor(many: ManyCalls, index: number) {
    this.#many = many;
    this.index = index;
  }

  settle(result: CallResult): void {
    this.isSettled = true;
    this.#many.settle(this, result);
  }
}
