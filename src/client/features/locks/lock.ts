// The public `Lock` class, and the code that runs a lock's state machine (`lock-machine.ts`).

import { CacheError } from "../../../base/errors.ts";
import { monotonicMs } from "../../../io/time/clock.ts";
import { clearTimeout, setTimeout } from "../../../io/time/real-timers.ts";
import { withHiddenNames } from "../../calls/failed-calls.ts";
import {
  type LockAnswer,
  LockMachine,
  type LockParameters,
  type LockPhase,
  type LockRequest,
} from "./lock-machine.ts";

/** Reads or replaces the state of one lock. Never rejects. */
export type SendLockRequest = (request: LockRequest) => Promise<LockAnswer>;

/** Drives one lock's state machine: sends its requests and runs its timer. */
export class LockCall {
  readonly machine: LockMachine;
  readonly #ask: SendLockRequest;
  #phase: LockPhase = "asking";
  #timer: NodeJS.Timeout | undefined;
  #timerMs = Number.POSITIVE_INFINITY;
  #isStarted = false;
  readonly #listeners: ((phase: LockPhase) => void)[] = [];

  constructor(ask: SendLockRequest, parameters: LockParameters) {
    this.#ask = ask;
    this.machine = new LockMachine(parameters, Math.random, monotonicMs());
  }

  onPhase(listener: (phase: LockPhase) => void): void {
    this.#listeners.push(listener);
  }

  /** Starts acquiring the lock. Idempotent. */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    this.#go(this.machine.start(monotonicMs()));
  }

  clusterChanged(replacedMs: number): void {
    this.#go(this.machine.clusterChanged(replacedMs, monotonicMs()));
  }

  /** Releases the lock or stops waiting for it, and resolves when that is done. */
  leave(): Promise<void> {
    return new Promise((resolve) => {
      this.#go(this.machine.leave());
      if (this.#phase === "over") resolve();
      else this.onPhase((phase) => phase === "over" && resolve());
    });
  }

  #go(request: LockRequest | undefined): void {
    if (request !== undefined) void this.#carryOut(request);
    this.#arm();
    const { phase } = this.machine;
    if (phase === this.#phase) return;
    this.#phase = phase;
    for (const listener of this.#listeners) listener(phase);
  }

  async #carryOut(request: LockRequest): Promise<void> {
    const answer = await this.#ask(request);
    this.#go(this.machine.answered(request, answer, monotonicMs()));
  }

  #arm(): void {
    const atMs = this.machine.deadline();
    if (atMs === this.#timerMs) return;
    this.#timerMs = atMs;
    clearTimeout(this.#timer);
    if (atMs === Number.POSITIVE_INFINITY) return;
    this.#timer = setTimeout(() => this.#tick(), Math.max(0, atMs - monotonicMs()));
  }

  #tick(): void {
    this.#timerMs = Number.POSITIVE_INFINITY;
    this.#go(this.machine.tick(monotonicMs()));
  }
}

/** A distributed lock held by this program. Use it with `await using`, or call {@link Lock.release}. */
export class Lock {
  readonly name: string;
  /**
   * The fencing token, which increases with every holder. Send it with your writes: storage that rejects a
   * token lower than one it has seen is safe from a paused holder whose lease has expired.
   */
  readonly token: number;
  readonly #call: LockCall;
  /** Created on first use of `signal`. */
  #ended: AbortController | undefined;
  #released: Promise<void> | undefined;

  /** Do not call this constructor; use `Cache.lock`. */
  constructor(name: string, call: LockCall) {
    this.name = name;
    this.token = call.machine.token;
    this.#call = call;
    call.onPhase(() => this.#end());
  }

  /**
   * A signal that aborts when the lock is released, the cache is closed, the cluster has lost the lock, or
   * the lease could not be renewed in time. It aborts before another caller can take over an unrenewed lock.
   */
  get signal(): AbortSignal {
    this.#ended ??= new AbortController();
    // After a process pause, this getter may run before the overdue lease timer, so check the clock.
    if (!this.#call.machine.isHeld(monotonicMs())) this.#end();
    return this.#ended.signal;
  }

  /**
   * Releases the lock to the next waiter. Idempotent, and never fails: if the cluster is unreachable, the
   * lock expires with its lease.
   */
  release(): Promise<void> {
    this.#released ??= this.#call.leave();
    return this.#released;
  }

  /** {@link Lock.release}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  #end(): void {
    if (this.#ended === undefined || this.#ended.signal.aborted) return;
    const { machine } = this.#call;
    const loss = machine.isWithheld(monotonicMs())
      ? "was lost with its cluster"
      : "could not be renewed in time";
    const why = machine.isLeft ? "was released" : loss;
    const error = new CacheError("ERR_LOCKED", `The lock ${why}`, { details: { name: this.name } });
    this.#ended.abort(withHiddenNames(error));
  }
}
