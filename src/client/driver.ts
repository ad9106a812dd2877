// The entry point of every call of a client: passes the call through the near cache and load shedding, and
// starts it in the core. It builds the parts in driver/, which step the core, batch reads, deliver results,
// make the first connection and close the client.

import { randomInt } from "node:crypto";
import type { CacheError } from "../base/errors.ts";
import type { Grants } from "../base/grants.ts";
import type { Hashes } from "../base/hash.ts";
import { Prng } from "../base/prng.ts";
import type { Now } from "../core/machine.ts";
import { readNow, wallMs } from "../io/clock.ts";
import { dialLink } from "../io/link-dial.ts";
import { shareSignal } from "../io/shared-signal.ts";
import { TickScheduler } from "../io/tick-scheduler.ts";
import { InFlight } from "./api/in-flight.ts";
import type { IncrementRequest } from "./api/increments.ts";
import type { ResolvedClientOptions } from "./api/options.ts";
import { ClientCore } from "./client-core.ts";
import type { CallReply, CallRequest, ClientInput, GetOptions } from "./client-machine.ts";
import { connectError } from "./connections/connect-errors.ts";
import { Connections, type Dial } from "./connections/connections.ts";
import { Batches, type ClientGets } from "./driver/batches.ts";
import { closedError } from "./driver/call-errors.ts";
import { FirstConnection } from "./driver/first-connection.ts";
import { PendingCalls } from "./driver/pending-calls.ts";
import { Shutdown } from "./driver/shutdown.ts";
import { Stepper } from "./driver/stepper.ts";
import type { NearCache } from "./near/near-cache.ts";
import { startNearCache } from "./near/near-wiring.ts";
import { SingleWaiter, type Waiter } from "./waiters.ts";

/** How one call is to be made. */
export interface CallLimits {
  /** Monotonic. */
  readonly deadlineMs: number;
  readonly signal?: AbortSignal | undefined;
  /** See {@link Waiter.isPart}. @default false */
  readonly isPart?: boolean;
  /** See {@link Waiter.isPatient}. @default false */
  readonly isPatient?: boolean;
}

/** Runs a client's core in real time, and starts its calls. */
export class ClientDriver {
  readonly options: ResolvedClientOptions;
  readonly hashes: Hashes;
  readonly core: ClientCore;
  /** The near cache; `undefined` unless enabled. */
  readonly near: NearCache | undefined;
  /** Loads and transactions; their requests are parts (`isPart`). */
  readonly inFlight = new InFlight();
  readonly #connections: Connections;
  readonly #firstConnection: FirstConnection;
  readonly #calls: PendingCalls;
  readonly #stepper: Stepper;
  readonly #batches: Batches;
  readonly #shutdown: Shutdown;

  constructor(options: ResolvedClientOptions, hashes: Hashes, dial: Dial = dialLink) {
    const connections = new Connections(options, dial, {
      feed: (input) => this.#stepper.feed(input),
      receive: (...frame) => this.#stepper.receive(...frame),
    });
    const core = new ClientCore(
      { seeds: options.seeds, clientId: connections.clientId },
      { hashes, prng: new Prng(randomInt(2 ** 32)) },
      readNow(),
    );
    const scheduler = new TickScheduler({
      nowMs: () => this.nowMs(),
      deadline: () => core.deadline(),
      tick: (lateMs) => this.#stepper.tick(lateMs),
    });
    if (options.isUnref) scheduler.keepAlive(false);
    const firstConnection = new FirstConnection(core, options, {
      tick: () => this.#stepper.feed({ kind: "tick" }),
      isOver: () => this.#stepper.isOver,
    });
    const calls = new PendingCalls(scheduler, firstConnection, options.isUnref);
    const stepper = new Stepper(core, { connections, scheduler, calls, firstConnection });
    const batches = new Batches(core, { stepper, calls, startWrite: (...call) => this.startWithin(...call) });
    const nearParts =
      options.near &&
      startNearCache(options.near, {
        core,
        hashes,
        wallMs: this.wallMs,
        call: (...call) => void this.start(...call),
      });
    const follower = nearParts?.follower;

    this.options = options;
    this.hashes = hashes;
    this.core = core;
    this.near = nearParts?.near;
    this.#connections = connections;
    this.#firstConnection = firstConnection;
    this.#calls = calls;
    this.#stepper = stepper;
    this.#batches = batches;
    this.#shutdown = new Shutdown({ batches, calls, stepper, follower, scheduler, connections });
  }

  /** The cluster's wall time. */
  readonly wallMs = (): number => this.core.clusterWallMs(wallMs());

  /**
   * The user's grants, as reported by the last node connected; `undefined` for unrestricted access, and
   * before the first connection.
   */
  get grants(): Grants | undefined {
    return this.#connections.grants;
  }

  /** Monotonic milliseconds. */
  nowMs(): number {
    return readNow().monoMs;
  }

  /** Starts connecting; see {@link FirstConnection.ready}. */
  ready(timeoutMs: number): Promise<boolean> {
    return this.#firstConnection.ready(timeoutMs);
  }

  /** Begins to connect for a lazy client. */
  connectInBackground(): void {
    this.#firstConnection.connectInBackground();
  }

  /** Resolves when a lazy client's first attempt to connect has ended; `undefined` from then on. */
  get firstAttempt(): Promise<void> | undefined {
    return this.#firstConnection.attempt;
  }

  /** ERR_UNAUTHORIZED if this client was refused from the start; see {@link FirstConnection.refusal}. */
  refusal(): CacheError | undefined {
    return this.#firstConnection.refusal();
  }

  /** When the first ring arrived, on the clock of {@link ClientDriver.nowMs}; minus infinity before. */
  get firstRingMs(): number {
    return this.#firstConnection.firstRingMs;
  }

  /** Why {@link ClientDriver.ready} was false: names each seed and what it said. */
  connectError(): CacheError {
    return connectError(this.core);
  }

  /** Makes one call. Rejects with its error, or with the signal's reason. */
  call(request: CallRequest, limits: CallLimits): Promise<CallReply> {
    const { signal } = limits;
    if (signal === undefined) {
      return new Promise((resolve, reject) => {
        this.start(request, limits.deadlineMs, new SingleWaiter(resolve, reject, limits));
      });
    }
    if (signal.aborted) return Promise.reject(signal.reason);
    let onAbort: (() => void) | undefined;
    const result = new Promise<CallReply>((resolve, reject) => {
      const waiter = new SingleWaiter(resolve, reject, limits);
      const callId = this.start(request, limits.deadlineMs, waiter);
      onAbort = () => {
        this.cancel([callId]);
        waiter.reject(signal.reason);
      };
      shareSignal(signal).addEventListener("abort", onAbort, { once: true });
    });
    return result.finally(() => {
      if (onAbort !== undefined) signal.removeEventListener("abort", onAbort);
    });
  }

  /**
   * Adds a read to the batch of the current task. The batch enters the core when the task ends, or before
   * another call does. Its timeout starts then, so that a long task does not use it up.
   */
  batchRead(key: string, get: GetOptions, timeoutMs: number, caller: Waiter): void {
    if (this.#shutdown.hasBegun) {
      this.start({ kind: "get", key, ...get }, this.nowMs() + timeoutMs, caller);
      return;
    }
    this.#batches.addRead(key, get, timeoutMs, this.near?.reading(key, get.want, caller) ?? caller);
  }

  /**
   * Starts one read per waiter, exempt from load shedding. Returns the first of their consecutive call IDs,
   * or 0 if the client is closed.
   */
  startGets(gets: Pick<ClientGets, "keys" | "get" | "deadlineMs">, callers: readonly Waiter[]): number {
    this.#batches.flush();
    const { near } = this;
    const waiters =
      near === undefined
        ? callers
        : callers.map((caller, index) => near.reading(gets.keys[index]!, gets.get.want, caller));
    if (!this.#stepper.isOver) return this.#batches.enterGets({ ...gets, isPatient: true }, waiters);
    for (const waiter of waiters) this.#calls.refuse(waiter, closedError());
    return 0;
  }

  /** Starts an increment, coalesced with those of the same key in the same task. */
  batchIncrement(request: IncrementRequest, timeoutMs: number, caller: Waiter): void {
    this.#batches.addIncrement(request, timeoutMs, caller);
  }

  /** As {@link ClientDriver.start} with a deadline `timeoutMs` from now. */
  startWithin(request: CallRequest, timeoutMs: number, caller: Waiter): void {
    this.#batches.flush();
    if (this.#shutdown.hasBegun || this.#stepper.isStepping) {
      this.start(request, this.nowMs() + timeoutMs, caller);
      return;
    }
    const waiter = this.near?.calling(request, caller) ?? caller;
    const now = readNow();
    const deadlineMs = now.monoMs + timeoutMs;
    const refusal =
      waiter.isPatient === true ? undefined : this.core.refusalOf(request, deadlineMs, now.monoMs);
    if (refusal !== undefined) {
      this.#calls.refuse(waiter, refusal);
      return;
    }
    const callId = this.#calls.enter(waiter);
    this.#stepper.run(
      { kind: "call", callId, request, deadlineMs, isPatient: waiter.isPatient === true },
      now,
    );
  }

  /** Makes one call on behalf of `waiter`; returns the call's id for {@link ClientDriver.cancel}. */
  start(request: CallRequest, deadlineMs: number, caller: Waiter): number {
    this.#batches.flush();
    const waiter = this.near?.calling(request, caller) ?? caller;
    if (this.#stepper.isOver || (this.#shutdown.hasBegun && waiter.isPart !== true)) {
      const isRead = request.kind === "get" || request.kind === "scan" || request.kind === "count";
      this.#calls.refuse(waiter, isRead ? closedError() : closedError("no"));
      return this.#calls.skipId();
    }
    const callId = this.#calls.enter(waiter);
    this.#stepper.feed({ kind: "call", callId, request, deadlineMs, isPatient: waiter.isPatient === true });
    return callId;
  }

  /** Cancels calls. Does nothing for those that have ended. */
  cancel(callIds: readonly number[]): void {
    const open = this.#calls.cancel(callIds);
    if (open.length === 0) return;
    this.#stepper.feed({ kind: "cancel", callIds: open });
    this.#calls.maybeIdle();
  }

  /** Gives calls more time. Does nothing for those that have ended. */
  extend(callIds: readonly number[], deadlineMs: number): void {
    this.#stepper.feed({ kind: "extend", callIds, deadlineMs });
  }

  /**
   * Begins a multi-part call: `close` waits for it, and its parts (`isPart`) may still start while closing.
   * Each part has a deadline, so the wait is bounded. Returns a function to call once, when the call ends.
   */
  hold(): () => void {
    return this.#calls.hold();
  }

  /** The task is run when `close` is called, which waits for it. Its calls are parts (`isPart`). */
  beforeClose(task: () => Promise<unknown>): void {
    this.#shutdown.addTask(task);
  }

  get isClosed(): boolean {
    return this.#shutdown.hasBegun;
  }

  /** Lets the calls in flight end, then closes the links. Idempotent: joins a close in progress. */
  close(): Promise<void> {
    return this.#shutdown.close();
  }

  /** Feeds one input to the core; see {@link Stepper.feed}. */
  feed(input: ClientInput, now?: Now): void {
    this.#stepper.feed(input, now);
  }
}
