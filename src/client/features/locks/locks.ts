// The distributed locks of one client. When several local callers wait for the same lock, only the first one
// contacts the cluster, so more waiters cause no more requests. Closing the client releases all its locks.

import { randomUUID } from "node:crypto";
import { CacheError } from "../../../base/errors.ts";
import { listenForAbort } from "../../../io/time/abort-signals.ts";
import { preciseWallMs } from "../../../io/time/clock.ts";
import { clearTimeout, setTimeout } from "../../../io/time/real-timers.ts";
import { TIMER_MS_MAX } from "../../calls/arguments.ts";
import { PerKeyWaitQueues } from "../../calls/per-key-wait-queues.ts";
import { closedError } from "../../driver/call-errors.ts";
import type { ClientDriver } from "../../driver/client-driver.ts";
import type { ChainedWaiter } from "../../order/bursts.ts";
import type { OrderedCalls } from "../../order/ordered-calls.ts";
import { Lock, LockCall, type SendLockRequest } from "./lock.ts";
import type { LockMachine, LockParameters } from "./lock-machine.ts";
import { lockRequestSender } from "./lock-requests.ts";

/** A waiter's arrival time is local time, or cluster time if the two differ by more than this. */
const CLOCK_ERROR_MS_MAX = 50;

export interface LockPlan extends Pick<LockParameters, "leaseMs" | "waitMs" | "as"> {
  readonly name: string;
  readonly key: string;
  /** The timeout of each request to the cluster. */
  readonly timeoutMs: number;
  readonly hasDefaultTimeout?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

export class Locks {
  readonly #driver: ClientDriver;
  readonly #order: OrderedCalls;
  readonly #queues = new PerKeyWaitQueues();
  /** The calls that are waiting for, holding or releasing a lock. */
  readonly #calls = new Set<LockCall>();
  /** The latest call of each key that is releasing its lock. */
  readonly #releasing = new Map<string, LockCall>();

  constructor(driver: ClientDriver, order: OrderedCalls) {
    this.#order = order;
    this.#driver = driver;
    driver.beforeClose(() => Promise.all([...this.#calls].map((call) => call.leave())));
    driver.cluster.onChange = () => {
      for (const call of this.#calls) call.clusterChanged(driver.cluster.replacedMs);
    };
  }

  /** @param placeOf Returns the next request's place among the client's other calls. */
  askOf(
    { key, timeoutMs, hasDefaultTimeout }: Pick<LockPlan, "key" | "timeoutMs" | "hasDefaultTimeout">,
    placeOf = (): Pick<ChainedWaiter, "priority" | "chain"> => ({ priority: "single" }),
  ): SendLockRequest {
    const driver = this.#driver;
    return lockRequestSender(key, driver.hashes, (request, onHeldBack) => {
      const waitMs = request.kind === "queue" ? request.waitMs : 0;
      const sent = request.kind === "write" ? { write: driver.options.write, ...request } : request;
      const askedMs = driver.nowMs();
      // A long poll makes no progress, so it is no part of a burst.
      const limits = { timeoutMs: timeoutMs + waitMs, hasDefaultTimeout: hasDefaultTimeout && waitMs === 0 };
      return new Promise((resolve, reject) =>
        this.#order.start({ kind: "unordered", request: sent }, limits, {
          isSubCall: true,
          ...placeOf(),
          settle: (result) => (result instanceof Error ? reject(result) : resolve(result)),
          launched: () => onHeldBack(driver.nowMs() - askedMs),
        }),
      );
    });
  }

  /** Acquires a lock. @throws {CacheError} ERR_LOCKED when it stays held for longer than `plan.waitMs` */
  take(plan: LockPlan): Promise<Lock> {
    return new Promise((resolve, reject) => {
      const { name, signal, leaseMs, waitMs, as } = plan;
      signal?.throwIfAborted();
      if (this.#driver.isClosed) throw closedError("no");
      const { wallMs } = this.#driver;
      const parameters = { id: randomUUID(), leaseMs, waitMs, as, wallMs, arrivedAt: arrivalTime(wallMs()) };
      // A call that began in a burst acquires in it. One that may wait repeats a request that times out.
      const chain = plan.hasDefaultTimeout === true && waitMs === 0 ? { last: undefined } : undefined;
      const ask = this.askOf(plan, () => ({
        priority: call.machine.token === 0 ? "single" : "urgent",
        chain: call.machine.phase === "asking" ? chain : undefined,
      }));
      const call: LockCall = new LockCall(ask, parameters);
      call.clusterChanged(this.#driver.cluster.replacedMs);
      const stopListening = signal && listenForAbort(signal, () => void call.leave());
      this.#calls.add(call);
      call.onPhase((phase) => {
        stopListening?.();
        if (phase === "lost" || phase === "over") this.#calls.delete(call);
        if (phase === "leaving") this.#releasing.set(plan.key, call);
        else if (this.#releasing.get(plan.key) === call) this.#releasing.delete(plan.key);
        if (phase === "held") resolve(new Lock(name, call));
        else if (phase === "over" && call.machine.token === 0) reject(this.#refusal(plan, call.machine));
      });
      const start = (): void => (waitMs === 0 ? call.start() : this.#startInTurn(call, plan));
      // A release that this client has begun takes effect first.
      const releasing = this.#releasing.get(plan.key);
      if (releasing === undefined) start();
      else releasing.onPhase(() => call.machine.isLeft || start());
    });
  }

  /** Starts the call once no earlier caller in this process is waiting for the lock, or after `waitMs`. */
  #startInTurn(call: LockCall, { key, waitMs }: LockPlan): void {
    const ticket = this.#queues.join([key]);
    const timer = waitMs < TIMER_MS_MAX ? setTimeout(() => call.start(), waitMs) : undefined;
    call.onPhase(() => {
      clearTimeout(timer);
      ticket.leave();
    });
    void ticket.turn.then(() => call.start());
  }

  #refusal({ name, signal }: LockPlan, machine: LockMachine): unknown {
    if (signal?.aborted === true) return signal.reason;
    if (machine.isLeft) return closedError("no");
    const why = machine.isForeign ? ": its key holds a value that is not a lock" : "";
    const message = machine.isWithheld(this.#driver.nowMs())
      ? "The lock may still be held, because the cluster has lost its locks: try again after one lease"
      : `The lock is already held${why}`;
    const options = { details: { name }, applied: "no" } as const;
    return machine.error ?? new CacheError("ERR_LOCKED", message, options);
  }
}

function arrivalTime(clusterMs: number): number {
  const localMs = preciseWallMs();
  return Math.abs(localMs - clusterMs) <= CLOCK_ERROR_MS_MAX ? localMs : clusterMs;
}
