// The calls in flight, as their callers see them: assigns call IDs, delivers each result to its waiter, and
// tracks when the client is idle. The core's own state of a call is in requests/call-table.ts.

import { CacheError } from "../../base/errors.ts";
import { NumberMap } from "../../base/structures/number-map.ts";
import { setImmediate } from "../../io/time/real-timers.ts";
import type { TickScheduler } from "../../io/time/tick-scheduler.ts";
import { amended, withRetryAfter } from "./call-errors.ts";
import type { FirstConnection } from "./first-connection.ts";
import type { CallResult, Waiter } from "./waiters.ts";

export class PendingCalls {
  readonly #scheduler: TickScheduler;
  readonly #firstConnection: FirstConnection;
  readonly #isUnref: boolean;
  readonly #waiters = new NumberMap<Waiter>();
  #lastCallId = 0;
  /** The first ID of the calls being started now, or `Infinity`. Their errors go through {@link refuse}. */
  #enteringId = Number.POSITIVE_INFINITY;
  /** Calls that failed as soon as they started. Their callers get the error in the next event-loop turn. */
  #refused: { readonly waiter: Waiter; readonly refusal: CacheError }[] = [];
  #observer: { readonly lastCallId: number; readonly ended: () => void } | undefined;
  #onIdle: (() => void) | undefined;

  /** @param isUnref Whether the process may exit while no call is in flight. */
  constructor(scheduler: TickScheduler, firstConnection: FirstConnection, isUnref: boolean) {
    this.#scheduler = scheduler;
    this.#firstConnection = firstConnection;
    this.#isUnref = isUnref;
  }

  get nextId(): number {
    return this.#lastCallId + 1;
  }

  get isIdle(): boolean {
    return this.#waiters.size === 0;
  }

  /** Registers a call that is about to start, and returns its ID. */
  enter(waiter: Waiter): number {
    const callId = ++this.#lastCallId;
    this.#waiters.set(callId, waiter);
    this.#scheduler.keepAlive(true);
    return callId;
  }

  /** Returns an unused ID for a call that is rejected before it starts. Cancelling that ID does nothing. */
  skipId(): number {
    return ++this.#lastCallId;
  }

  /** Records the first ID of the calls that start now, or `Infinity`, so that their errors are deferred. */
  beginStep(enteringId: number): void {
    this.#enteringId = enteringId;
  }

  /** Runs `ended` whenever one of the calls that are now in flight settles. Supports one caller. */
  afterEachInFlight(ended: () => void): void {
    this.#observer = { lastCallId: this.#lastCallId, ended };
  }

  /** Delivers a result. Does nothing for a call that has ended. */
  settle(callId: number, result: CallResult, address?: string): void {
    const waiter = this.#waiters.take(callId);
    if (waiter === undefined) return;
    if (this.#observer !== undefined && callId <= this.#observer.lastCallId) this.#observer.ended();
    if (!(result instanceof CacheError)) waiter.settle(result, address);
    else if (callId >= this.#enteringId) this.refuse(waiter, this.#explained(result));
    else waiter.settle(this.#explained(result));
    this.maybeIdle();
  }

  /**
   * Rejects a call in the next turn of the event loop. If it were rejected at once, a caller that retries in
   * a loop would block the event loop, and no reply could be read.
   */
  refuse(waiter: Waiter, refusal: CacheError): void {
    this.#refused.push({ waiter, refusal });
    if (this.#refused.length === 1) setImmediate(this.#settleRefused);
  }

  readonly #settleRefused = (): void => {
    const refused = this.#refused;
    this.#refused = [];
    for (const { waiter, refusal } of refused) waiter.settle(refusal);
  };

  /** Removes calls and notifies their waiters. Returns the IDs of those that were still in flight. */
  cancel(callIds: readonly number[]): number[] {
    return callIds.filter((callId) => {
      const waiter = this.#waiters.take(callId);
      waiter?.cancelled?.();
      return waiter !== undefined;
    });
  }

  /** Resolves when the last call in flight ends. Supports one caller, and must not be called while idle. */
  untilIdle(): Promise<void> {
    return new Promise<void>((resolve) => {
      this.#onIdle = resolve;
    });
  }

  /** If no call is in flight, resolves `untilIdle` and, with the option `unref`, lets the process exit. */
  maybeIdle(): void {
    if (this.#waiters.size > 0) return;
    if (this.#isUnref) this.#scheduler.keepAlive(false);
    this.#onIdle?.();
  }

  #explained(error: CacheError): CacheError {
    const refusal = error.code === "ERR_UNREACHABLE" ? this.#firstConnection.refusal() : undefined;
    return refusal === undefined ? withRetryAfter(error) : amended(refusal, { applied: error.applied });
  }
}
