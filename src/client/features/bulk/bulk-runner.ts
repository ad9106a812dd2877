// Runs a bulk call as many single calls, which all take their place in the client's order at once. A client's
// bulk calls together keep a little fewer in flight than the links' windows hold, which leaves room for its
// other calls. Calls start in groups, so that those for one node share a frame.
//
// An explicit timeout covers the whole call. Otherwise an idle timeout applies: each success extends the
// deadline of the calls in flight, and it does not run while they wait in a queue that moves.

import { filledArray } from "../../../base/structures/filled-array.ts";
import { allowManyListeners } from "../../../io/time/abort-signals.ts";
import type { Step } from "../../core/order/step.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import type { CallResult, Waiter } from "../../driver/waiters.ts";
import type { OrderedCall, TimeLimit } from "../../order/ordered-call.ts";
import type { OrderedCalls } from "../../order/ordered-calls.ts";

/** The share of the windows that bulk calls fill. It must exceed a half, or they would not grow. */
const WINDOWS_SHARE = 3 / 4;
/** Bulk calls may have two groups in flight even while no link is up. */
const GROUP_CALLS = 128;
/**
 * Each bulk call may have one group in flight, up to this total, because smaller groups cost more per key.
 */
const CALLS_MAX = 8_192;
/** The time allowed per key of the client's bulk calls, without an explicit timeout. */
const KEY_MS = 100;
const TOTAL_MS_MAX = 600_000;

export interface BulkLimits {
  readonly timeoutMs: number;
  /** Whether `timeoutMs` covers the whole call. Otherwise it is an idle timeout. */
  readonly isTotalTimeout: boolean;
  readonly signal: AbortSignal | undefined;
}

export interface BulkPlan extends BulkLimits {
  /** Whether the first error cancels the other calls, and rejects. Otherwise it is that call's result. */
  readonly isAllOrNothing?: boolean;
  /** A fixed limit on the calls in flight, which then start one by one. */
  readonly callsMax?: number;
}

/** The bulk calls of one client. */
export class BulkRunner {
  readonly driver: ClientDriver;
  readonly order: OrderedCalls;
  /** The number of open bulk calls, and of their keys. */
  readonly open = { calls: 0, keys: 0 };

  constructor(driver: ClientDriver, order: OrderedCalls) {
    this.driver = driver;
    this.order = order;
  }

  /** Makes the calls, and resolves to their results in order. */
  run(steps: readonly Step[], plan: BulkPlan): Promise<readonly CallResult[]> {
    const { signal } = plan;
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    const release = this.driver.hold();
    this.open.calls++;
    this.open.keys += steps.length;
    let many: BulkCall | undefined;
    const onAbort = (): void => many?.fail(signal?.reason);
    const result = new Promise<readonly CallResult[]>((resolve, reject) => {
      many = new BulkCall(this, steps, { plan, resolve, reject });
      if (signal !== undefined) allowManyListeners(signal).addEventListener("abort", onAbort, { once: true });
      many.launch();
    });
    return result.finally(() => {
      signal?.removeEventListener("abort", onAbort);
      this.open.calls--;
      this.open.keys -= steps.length;
      release();
    });
  }

  /** How many calls each bulk call may have in flight. It has at least one, whose timeout ends it. */
  get share(): number {
    const window = Math.max(2 * GROUP_CALLS, WINDOWS_SHARE * this.driver.core.windows);
    const { calls } = this.open;
    return Math.ceil(Math.max(window, Math.min(calls * GROUP_CALLS, CALLS_MAX)) / calls);
  }
}

class BulkDeadline implements TimeLimit {
  startMs = 0;
  readonly timeoutMs: number;
  readonly isIdleTimeout: boolean;
  #endMs = 0;
  /** When a call last succeeded; initially, when the bulk call started. */
  #successMs = 0;
  /** The deadline that was last given to the bulk call's requests in flight. */
  #announcedMs = 0;

  constructor({ timeoutMs, isTotalTimeout }: BulkLimits) {
    this.timeoutMs = timeoutMs;
    this.isIdleTimeout = !isTotalTimeout;
  }

  start(nowMs: number): void {
    this.startMs = nowMs;
    this.#endMs = nowMs + this.timeoutMs;
    this.#successMs = nowMs;
    this.#announcedMs = this.deadlineMs;
  }

  get deadlineMs(): number {
    return Math.min(this.#endMs, this.#successMs + this.timeoutMs);
  }

  /** With an idle timeout, allows the time for this many keys. */
  allowFor(keyCount: number): void {
    if (!this.isIdleTimeout) return;
    const endMs = this.startMs + Math.min(TOTAL_MS_MAX, this.timeoutMs + keyCount * KEY_MS);
    this.#endMs = Math.max(this.#endMs, endMs);
  }

  /**
   * Records a successful call, which restarts the idle timeout. Returns true if the calls in flight should be
   * given the new deadline. That happens only once the deadline has moved by a quarter of the timeout.
   */
  succeeded(nowMs: number): boolean {
    this.#successMs = nowMs;
    if (this.deadlineMs - this.#announcedMs < this.timeoutMs / 4) return false;
    this.#announcedMs = this.deadlineMs;
    return true;
  }
}

interface BulkCaller {
  readonly plan: BulkPlan;
  resolve(results: readonly CallResult[]): void;
  reject(error: unknown): void;
}

class BulkCall {
  readonly time: BulkDeadline;
  readonly #runner: BulkRunner;
  readonly #caller: BulkCaller;
  readonly #calls: readonly OrderedCall[];
  readonly #results: CallResult[];
  /** The calls that were launched. Those that have ended are removed in batches. */
  #launched: OrderedCall[] = [];
  /** The most calls in flight, as of the last group. */
  #window = 0;
  #next = 0;
  #settled = 0;
  #isLaunching = false;
  #isOver = false;

  constructor(runner: BulkRunner, steps: readonly Step[], caller: BulkCaller) {
    this.time = new BulkDeadline(caller.plan);
    this.#runner = runner;
    this.#caller = caller;
    this.#results = filledArray<CallResult>(steps.length);
    this.#calls = steps.map((step, index) =>
      runner.order.reserve(step, this.time, new BulkWaiter(this, index)),
    );
    // Taking the places of a million keys can take longer than the timeout.
    this.time.start(runner.driver.nowMs());
  }

  launch(): void {
    // Prevent re-entry: a call that fails synchronously calls `launch` again from within the loop below.
    if (this.#isLaunching) return;
    this.#isLaunching = true;
    const count = this.#calls.length;
    this.#window = this.#caller.plan.callsMax ?? this.#runner.share;
    this.time.allowFor(this.#runner.open.keys);
    while (!this.#isOver && this.#next < count && this.#hasRoom()) {
      const group = this.#calls.slice(this.#next, this.#next + this.#window - this.#inFlight());
      this.#next += group.length;
      if (this.#launched.length > 2 * this.#window) this.#launched = this.#open();
      this.#launched.push(...group);
      this.#runner.order.launch(group);
    }
    this.#isLaunching = false;
    if (!this.#isOver && this.#settled === count) {
      this.#isOver = true;
      this.#caller.resolve(this.#results);
    }
  }

  /** Calls that have started early for a later call of their key make this an estimate. */
  #inFlight(): number {
    return Math.max(0, this.#next - this.#settled);
  }

  #open(): OrderedCall[] {
    return this.#launched.filter(({ isSettled }) => !isSettled);
  }

  #hasRoom(): boolean {
    const group = this.#caller.plan.callsMax === undefined ? Math.min(GROUP_CALLS, this.#window / 2) : 1;
    return this.#inFlight() + group <= this.#window;
  }

  settle(index: number, result: CallResult): void {
    this.#results[index] = result;
    this.#settled += 1;
    if (!(result instanceof Error)) this.#succeeded();
    if (this.#caller.plan.isAllOrNothing === true && result instanceof Error) this.fail(result);
    else if (this.#hasRoom()) this.launch();
  }

  #succeeded(): void {
    const { driver, order } = this.#runner;
    const nowMs = driver.nowMs();
    order.progressed(nowMs);
    if (!this.time.succeeded(nowMs)) return;
    const callIds = this.#open().map(({ callId }) => callId);
    driver.extend(callIds, this.time.deadlineMs);
  }

  /** Cancels the calls and rejects the bulk call. */
  fail(error: unknown): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#runner.order.cancel(this.#calls);
    this.#caller.reject(error);
  }
}

class BulkWaiter implements Waiter {
  readonly priority = "bulk";
  readonly #many: BulkCall;
  readonly #index: number;

  constructor(many: BulkCall, index: number) {
    this.#many = many;
    this.#index = index;
  }

  get isPatient(): boolean {
    return this.#many.time.isIdleTimeout;
  }

  settle(result: CallResult): void {
    this.#many.settle(this.#index, result);
  }
}
