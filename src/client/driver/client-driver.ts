// The entry point of every request of a client: passes it through the near cache, and
// starts it in the client's state machine (the core). Also closes the client. The files beside it run the
// core, batch reads, deliver results and make the first connection.

import { randomInt } from "node:crypto";
import type { Grants } from "../../base/connection/acl-grants.ts";
import { CacheError } from "../../base/errors.ts";
import type { Hashes } from "../../base/hashing/hash.ts";
import { Prng } from "../../base/hashing/prng.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { storesLongHeader } from "../../core/shared/entry-metadata.ts";
import type { Now } from "../../core/state-machine.ts";
import { dialLink } from "../../io/links/link-dial.ts";
import { listenForAbort } from "../../io/time/abort-signals.ts";
import { fastMonotonicMs, readNow, wallMs } from "../../io/time/clock.ts";
import { TickScheduler } from "../../io/time/tick-scheduler.ts";
import { ClientCore } from "../core/client-core.ts";
import type {
  CallReply,
  CallRequest,
  ClientInput,
  GetOptions,
} from "../core/contract/state-machine-types.ts";
import { scopeOf } from "../core/requests/call.ts";
import { Batches, type ClientGets } from "./batches.ts";
import { closedError } from "./call-errors.ts";
import type { ResolvedClientOptions } from "./client-settings.ts";
import { Connections, type Dial } from "./connections.ts";
import { CoreRunner, type InputGate } from "./core-runner.ts";
import { connectError, FirstConnection } from "./first-connection.ts";
import { InFlightWork } from "./in-flight-work.ts";
import type { KnownCluster } from "./known-cluster.ts";
import { distancesFrom } from "./member-distance.ts";
import type { NearLayer } from "./near-layer.ts";
import { PendingCalls } from "./pending-calls.ts";
import { type Scheduling, SingleWaiter, type Waiter } from "./waiters.ts";

export interface CallLimits extends Scheduling {
  /** The call's deadline on the monotonic clock. */
  readonly deadlineMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Receives the ID of each request, by which a burst extends its deadline. */
  started?(callId: number): void;
}

/** A dummy pending call that makes `close` wait for an operation that consists of several requests. */
const MULTI_PART_CALL: Waiter = { settle: () => {} };

/** Runs the client's state machine (`ClientCore`) with real timers and sockets, and starts its calls. */
export class ClientDriver {
  readonly options: ResolvedClientOptions;
  readonly hashes: Hashes;
  readonly core: ClientCore;
  /** Counts the loads and transactions in flight. `close` waits up to five seconds for them to finish. */
  readonly inFlight = new InFlightWork();
  readonly firstConnection: FirstConnection;
  /** Called before replies and timers are handled, which may find that a call has timed out. */
  beforeTimeouts: (() => void) | undefined;
  readonly #connections: Connections;
  readonly #calls: PendingCalls;
  readonly #runner: CoreRunner;
  readonly #batches: Batches;
  readonly #scheduler: TickScheduler;
  #near: NearLayer | undefined;
  #stopNear: (() => void) | undefined;
  readonly #closeTasks: (() => Promise<unknown>)[] = [];
  #closing: Promise<void> | undefined;

  constructor(options: ResolvedClientOptions, hashes: Hashes, dial: Dial = dialLink) {
    const connections = new Connections(options, dial, {
      feed: (input) => this.#runner.feed(input),
      receive: (address, replies) => {
        this.#batches.restartBlocked();
        this.beforeTimeouts?.();
        this.#runner.receive(address, replies);
      },
    });
    const distanceOf = distancesFrom({ zone: options.zone, nodeAddress: options.ownNode?.address ?? "" });
    const core = new ClientCore(
      { seeds: options.seeds, clientId: connections.clientId, timing: { dialMsMax: connections.dialMsMax } },
      { hashes, prng: new Prng(randomInt(2 ** 32)), distanceOf },
      readNow(),
    );
    const scheduler = new TickScheduler({
      nowMs: () => this.nowMs(),
      deadline: () => core.deadline(),
      tick: (lateMs) => {
        this.beforeTimeouts?.();
        this.#runner.tick(lateMs);
      },
    });
    if (options.isUnref) scheduler.keepAlive(false);
    const firstConnection = new FirstConnection(core, options, {
      tick: () => this.#runner.feed({ kind: "tick" }),
      isOver: () => this.#runner.isOver,
    });
    const calls = new PendingCalls(scheduler, firstConnection, options.isUnref);
    const runner = new CoreRunner(core, { connections, scheduler, calls, firstConnection });
    const batches = new Batches({ runner, calls });

    this.options = options;
    this.hashes = hashes;
    this.core = core;
    this.#connections = connections;
    this.firstConnection = firstConnection;
    this.#calls = calls;
    this.#runner = runner;
    this.#batches = batches;
    this.#scheduler = scheduler;
  }

  /** The near cache; `undefined` until the client or one of its views has asked for it. */
  get near(): NearLayer | undefined {
    return this.#near;
  }

  /** Passes all later calls through a near cache. `close` calls `stop`. */
  useNear(near: NearLayer, stop: () => void): void {
    this.#batches.flush();
    // The near cache has not seen the calls in flight begin, so any of them may change any key.
    this.#calls.afterEachInFlight(() => near.clear());
    this.#near = near;
    this.#stopNear = stop;
  }

  /** The cluster's wall time. */
  readonly wallMs = (): number => this.core.clusterWallMs(wallMs());

  /** The user's ACL grants; `undefined` for unrestricted access, and before the first connection. */
  get grants(): Grants | undefined {
    return this.#connections.grants;
  }

  get cluster(): KnownCluster {
    return this.#connections.cluster;
  }

  nowMs(): number {
    return readNow().monoMs;
  }

  /** Starts connecting; see {@link FirstConnection.ready}. */
  ready(timeoutMs: number): Promise<boolean> {
    return this.firstConnection.ready(timeoutMs);
  }

  /** Builds the error to throw when {@link ClientDriver.ready} resolved to false. */
  connectError(): CacheError {
    return connectError(this.core);
  }

  /** Makes one call. Rejects with its error, or with the signal's reason. */
  call(request: CallRequest, limits: CallLimits): Promise<CallReply> {
    const { signal } = limits;
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    let stopListening: (() => void) | undefined;
    const result = new Promise<CallReply>((resolve, reject) => {
      const callId = this.start(request, limits.deadlineMs, new SingleWaiter(resolve, reject, limits));
      limits.started?.(callId);
      if (signal === undefined) return;
      stopListening = listenForAbort(signal, () => {
        this.cancel([callId]);
        reject(signal.reason);
      });
    });
    return signal === undefined ? result : result.finally(stopListening);
  }

  /**
   * Adds a read to the current batch. The batch is sent when the calling code returns or awaits, or before
   * any other call starts. The read's timeout starts then, so that long synchronous code does not use it up.
   * Returns the call ID, for {@link ClientDriver.extend}; 0 if the read has ended.
   */
  batchRead(key: string, get: GetOptions, timeoutMs: number, caller: Waiter): number {
    if (this.isClosed) return this.start({ kind: "get", key, ...get }, this.nowMs() + timeoutMs, caller);
    const own = this.readOwnReplica(key, get);
    if (own === undefined)
      return this.#batches.addRead(key, get, timeoutMs, this.#near?.reading(key, get, caller) ?? caller);
    caller.settle(own);
    return 0;
  }

  /** Turns single calls into parts of a bulk call, and sends them now: their turn may last for seconds. */
  makeBulk(callIds: readonly number[]): void {
    this.#batches.flush();
    this.#runner.feed({ kind: "bulk", callIds });
    this.#connections.flush();
  }

  /** With `readFrom: "nearest"`, reads the key from the node in this process; `undefined` if it cannot. */
  readOwnReplica(key: string, get: GetOptions): GetReply | undefined {
    const { ownNode } = this.options;
    if (ownNode === undefined || get.readFrom !== "nearest") return undefined;
    if (this.core.view.ring === undefined || scopeOf(get, this.core.view.defaultRead) !== "any")
      return undefined;
    return this.core.recentWrites.includes(key, fastMonotonicMs()) ? undefined : ownNode.read(key, get.want);
  }

  /** Starts the reads of a bulk call. Returns the first call ID; 0 if the client is closed. */
  startGets(
    gets: Pick<ClientGets, "keys" | "get" | "deadlineMs" | "isPatient">,
    callers: readonly Waiter[],
  ): number {
    this.#batches.flush();
    const { near } = this;
    const waiters =
      near === undefined
        ? callers
        : callers.map((caller, index) => near.reading(gets.keys[index]!, gets.get, caller));
    if (!this.#runner.isOver) return this.#batches.enterGets({ ...gets, priority: "bulk" }, waiters);
    for (const waiter of waiters) this.#calls.refuse(waiter, closedError());
    return 0;
  }

  /** Fails a call that does not start. `caller` gets the error in the next turn of the event loop. */
  refuse(caller: Waiter, refusal: CacheError): void {
    this.#calls.refuse(caller, refusal);
  }

  /** Starts a call whose result goes to `caller`. Returns its ID, for {@link ClientDriver.cancel}. */
  start(request: CallRequest, deadlineMs: number, caller: Waiter, now?: Now): number {
    this.#batches.flush();
    const waiter = this.#near?.calling(request, caller) ?? caller;
    const refusal = this.#refusalOf(request, waiter);
    if (refusal !== undefined) {
      this.#calls.refuse(waiter, refusal);
      return this.#calls.skipId();
    }
    const callId = this.#calls.enter(waiter);
    const { priority, isPatient } = caller;
    this.#runner.feed({ kind: "call", callId, request, deadlineMs, priority, isPatient }, now);
    return callId;
  }

  #refusalOf(request: CallRequest, { isSubCall }: Waiter): CacheError | undefined {
    if (this.#runner.isOver || (this.isClosed && isSubCall !== true)) {
      const isRead = request.kind === "get" || request.kind === "scan" || request.kind === "count";
      return isRead ? closedError() : closedError("no");
    }
    if (request.kind !== "write" || !storesLongHeader(request.change) || this.core.allSpeak(PROTOCOL_3))
      return undefined;
    const message = "Cannot store over 255 tags, or over 16 KiB of tags, until all nodes run 0.12.0 or later";
    return new CacheError("ERR_UNSUPPORTED", message, { applied: "no" });
  }

  /** Cancels calls. Ignores calls that have ended. */
  cancel(callIds: readonly number[]): void {
    const open = this.#calls.cancel(callIds);
    if (open.length === 0) return;
    this.#runner.feed({ kind: "cancel", callIds: open });
    this.#calls.maybeIdle();
  }

  /** Moves the deadline of calls. Ignores calls that have ended. */
  extend(callIds: readonly number[], deadlineMs: number): void {
    this.#runner.feed({ kind: "extend", callIds, deadlineMs });
  }

  /**
   * Begins a call made of several requests. `close` waits for it, and its requests (marked `isSubCall`) may
   * still start while the client closes. Returns a function to call once, when the whole call ends.
   */
  hold(): () => void {
    const callId = this.#calls.enter(MULTI_PART_CALL);
    return () => {
      this.#calls.cancel([callId]);
      this.#calls.maybeIdle();
    };
  }

  /** Installs the gate that delays calls while a `watch` or `subscribe` is starting. */
  useGate(gate: InputGate): void {
    this.#runner.gate = gate;
  }

  /** Registers a task that `close` runs and awaits. The task must mark its calls with `isSubCall`. */
  beforeClose(task: () => Promise<unknown>): void {
    this.#closeTasks.push(task);
  }

  /** True once `close()` has sent the pending batches. Until then it is false, so those calls can start. */
  get isClosed(): boolean {
    return this.#closing !== undefined;
  }

  /** Lets the calls in flight end, then closes the links. Idempotent: joins a close in progress. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#batches.flush();
    await Promise.all(this.#closeTasks.map((task) => task()));
    if (!this.#calls.isIdle) await this.#calls.untilIdle();
    this.#runner.close();
    this.#stopNear?.();
    this.#scheduler.stop();
    await this.#connections.gone();
  }

  feed(input: ClientInput): void {
    this.#runner.feed(input);
  }
}
