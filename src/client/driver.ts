// Runs a client's core in real time: feeds it messages, keeps one timer for its deadline, and turns calls
// into promises. connections.ts owns the sockets.
//
// Invariants: 1. Effects of a step are carried out before the next step, also when an effect causes an input.
// 2. After a stall of this process, waiting input goes in before overdue ticks: answers may lie unread while
// their timeouts are overdue, and Node runs expired timers before it polls.

import { randomInt } from "node:crypto";
import { assertNever } from "../base/assert.ts";
import { type Applied, CacheError, cacheErrorWithoutStack } from "../base/errors.ts";
import type { Grants } from "../base/grants.ts";
import { type Hashes, slotOfKey } from "../base/hash.ts";
import { NumberMap } from "../base/number-map.ts";
import { Prng } from "../base/prng.ts";
import type { Now } from "../core/machine.ts";
import type { ClientReply } from "../core/messages/replies.ts";
import { monotonicMs, quickMs, readNow, wallMs } from "../io/clock.ts";
import { dialLink } from "../io/link-dial.ts";
import { shareSignal } from "../io/shared-signal.ts";
import { TickScheduler } from "../io/tick-scheduler.ts";
import { clearTimeout, queueMicrotask, setImmediate, setTimeout } from "../io/timers.ts";
import { InFlight } from "./api/in-flight.ts";
import { type IncrementRequest, Increments } from "./api/increments.ts";
import type { ResolvedClientOptions } from "./api/options.ts";
import { ClientCore } from "./client-core.ts";
import type { CallReply, CallRequest, ClientEffect, ClientInput, GetOptions } from "./client-machine.ts";
import { connectError, hasFailedOnce, isRefusedByAll } from "./connections/connect-errors.ts";
import { Connections, type Dial } from "./connections/connections.ts";
import { RETRY_AFTER_MS } from "./flow-control/load-shedding.ts";
import { Follower } from "./near/follower.ts";
import { NearCache, type NearOptions } from "./near/near-cache.ts";
import { GROUP_READS_MAX } from "./requests/read-group.ts";
import { type CallResult, SingleWaiter, type Waiter } from "./waiters.ts";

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

/** Consecutive reads that enter the core as one batch. */
interface ReadBatch {
  readonly get: GetOptions;
  readonly timeoutMs: number;
  readonly keys: string[];
  readonly waiters: Waiter[];
}

type ClientGets = Extract<ClientInput, { kind: "gets" }>;

/** Inputs that effects of one step may cause: at most one per call and link. More is a loop, hence a bug. */
const PENDING_MAX = 1_000_000;
/** A timer this late means that the process was paused. */
const LATE_MS_MAX = 50;

export class ClientDriver {
  readonly options: ResolvedClientOptions;
  readonly hashes: Hashes;
  readonly core: ClientCore;
  /** The near cache; `undefined` unless enabled. */
  readonly near: NearCache | undefined;
  #follower: Follower | undefined;
  /** Loads and transactions; their requests are parts (`isPart`). */
  readonly inFlight = new InFlight();
  readonly #closeTasks: (() => Promise<unknown>)[] = [];
  #firstAttempt: Promise<void> | undefined;
  #hasWarned = false;
  readonly #connections: Connections;
  readonly #waiters = new NumberMap<Waiter>();
  readonly #inputs: ClientInput[] = [];
  readonly #scheduler: TickScheduler;
  #lastCallId = 0;
  /** The first of the calls that enter the core in this step. */
  #enteringId = Number.POSITIVE_INFINITY;
  /** Calls that were rejected at their start, and are settled in the next turn of the event loop. */
  #refused: { readonly waiter: Waiter; readonly refusal: CacheError }[] = [];
  #readBatch: ReadBatch | undefined;
  readonly #increments = new Increments((...call) => this.startWithin(...call));
  #isStepping = false;
  #closing: Promise<void> | undefined;
  /** Set just before the core's last step. */
  #isLeaving = false;
  #isOver = false;
  /** Multi-part calls in flight: see {@link ClientDriver.hold}. */
  #held = 0;
  #firstRingMs = Number.NEGATIVE_INFINITY;
  #onIdle: (() => void) | undefined;
  #onChange: (() => void) | undefined;

  constructor(options: ResolvedClientOptions, hashes: Hashes, dial: Dial = dialLink) {
    this.options = options;
    this.hashes = hashes;
    this.#connections = new Connections(options, dial, {
      feed: (input) => this.feed(input),
      receive: (...frame) => this.#receive(...frame),
    });
    this.core = new ClientCore(
      { seeds: options.seeds, clientId: this.#connections.clientId },
      { hashes, prng: new Prng(randomInt(2 ** 32)) },
      readNow(),
    );
    this.#scheduler = new TickScheduler({
      nowMs: () => this.nowMs(),
      deadline: () => this.core.deadline(),
      tick: (lateMs) => this.#tick(lateMs),
    });
    if (options.isUnref) this.#scheduler.keepAlive(false);
    if (options.near !== undefined) this.near = this.#makeNear(options.near);
  }

  /** The cluster's wall time. */
  readonly wallMs = (): number => this.core.clusterWallMs(wallMs());

  #makeNear(options: NearOptions): NearCache {
    const { core, hashes } = this;
    const follower = new Follower(options.staleMs, {
      nowMs: monotonicMs,
      ringId: () => core.view.ringId,
      call: (...call) => void this.start(...call),
      wasUsed: () => near.wasUsed(),
      takeUsed: () => near.takeUsed(),
      changed: (changed) => near.changed(changed),
    });
    const near: NearCache = new NearCache(options, hashes.hash32, quickMs, {
      changes: follower.changes,
      firstOf(key) {
        const first = core.view.preferenceList(slotOfKey(key))[0];
        return first && core.view.member(first)?.address;
      },
      untilMs: (atMs) => monotonicMs() + atMs - this.wallMs(),
    });
    this.#follower = follower;
    follower.start();
    return near;
  }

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

  /**
   * Starts connecting. Resolves to `true` once the ring is known and a node accepts calls; to `false` as soon
   * as every seed has refused permanently, or after `timeoutMs`. The driver keeps trying either way.
   */
  async ready(timeoutMs: number): Promise<boolean> {
    let timer: NodeJS.Timeout | undefined;
    const isReady = await new Promise<boolean>((resolve) => {
      timer = setTimeout(() => resolve(false), timeoutMs);
      this.#onChange = () => {
        if (this.core.view.ring !== undefined && this.core.connected.length > 0) resolve(true);
        else if (this.#isOver || isRefusedByAll(this.core)) resolve(false);
        else if (this.options.isLazy && hasFailedOnce(this.core)) resolve(false);
      };
      this.feed({ kind: "tick" });
    });
    clearTimeout(timer);
    this.#onChange = undefined;
    return isReady;
  }

  /** Begins to connect for a lazy client. */
  connectInBackground(): void {
    this.#firstAttempt = this.ready(this.options.connectTimeoutMs).then(() => {
      this.#firstAttempt = undefined;
      this.refusal();
    });
  }

  /** Resolves when a lazy client's first attempt to connect has ended; `undefined` from then on. */
  get firstAttempt(): Promise<void> | undefined {
    return this.#firstAttempt;
  }

  /**
   * Returns ERR_UNAUTHORIZED if the nodes have refused this client from the start. The first time it also
   * emits a process warning, because `getOrSet` falls back to loading and would hide the error.
   */
  refusal(): CacheError | undefined {
    if (this.#firstRingMs >= 0 || !this.core.failures.some(({ code }) => code === "ERR_UNAUTHORIZED"))
      return undefined;
    const error = this.connectError();
    if (!this.#hasWarned) process.emitWarning(error.message, { type: "RingholdWarning", code: error.code });
    this.#hasWarned = true;
    return error;
  }

  /** When the first ring arrived, on the clock of {@link ClientDriver.nowMs}; minus infinity before. */
  get firstRingMs(): number {
    return this.#firstRingMs;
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
    if (this.#closing !== undefined) {
      this.start({ kind: "get", key, ...get }, this.nowMs() + timeoutMs, caller);
      return;
    }
    const waiter = this.near?.reading(key, get.want, caller) ?? caller;
    const last = this.#readBatch;
    const isAlike = last !== undefined && last.timeoutMs === timeoutMs && isSameRead(last.get, get);
    if (isAlike && last.keys.length < GROUP_READS_MAX) {
      last.keys.push(key);
      last.waiters.push(waiter);
      return;
    }
    this.#flushBatches();
    this.#readBatch = { get, timeoutMs, keys: [key], waiters: [waiter] };
    queueMicrotask(this.#flushBatches);
  }

  readonly #flushBatches = (): void => {
    this.#increments.flush();
    const batch = this.#readBatch;
    if (batch === undefined) return;
    this.#readBatch = undefined;
    const now = readNow();
    const { get, timeoutMs } = batch;
    const deadlineMs = now.monoMs + timeoutMs;
    const { keys, waiters } = this.core.mayRefuse ? this.#refuseSome(batch, deadlineMs, now) : batch;
    if (keys.length > 0) this.#enterGets({ keys, get, deadlineMs, isPatient: false }, waiters, now);
  };

  /** Sheds the reads that would be rejected, and returns the others. */
  #refuseSome(
    { get, keys, waiters }: ReadBatch,
    deadlineMs: number,
    now: Now,
  ): Pick<ReadBatch, "keys" | "waiters"> {
    const left = { keys: [] as string[], waiters: [] as Waiter[] };
    for (const [index, key] of keys.entries()) {
      const refusal = this.core.refusalOf({ kind: "get", key, ...get }, deadlineMs, now.monoMs);
      if (refusal !== undefined) {
        this.#refuse(waiters[index]!, refusal);
      } else {
        left.keys.push(key);
        left.waiters.push(waiters[index]!);
      }
    }
    return left;
  }

  /**
   * Starts one read per waiter, exempt from load shedding. Returns the first of their consecutive call IDs,
   * or 0 if the client is closed.
   */
  startGets(gets: Pick<ClientGets, "keys" | "get" | "deadlineMs">, callers: readonly Waiter[]): number {
    this.#flushBatches();
    const { near } = this;
    const waiters =
      near === undefined
        ? callers
        : callers.map((caller, index) => near.reading(gets.keys[index]!, gets.get.want, caller));
    if (!this.#isOver) return this.#enterGets({ ...gets, isPatient: true }, waiters);
    for (const waiter of waiters) this.#refuse(waiter, closedError());
    return 0;
  }

  #enterGets(gets: Omit<ClientGets, "kind" | "callId">, waiters: readonly Waiter[], now?: Now): number {
    const callId = this.#lastCallId + 1;
    for (const waiter of waiters) this.#enter(waiter);
    this.feed({ kind: "gets", callId, ...gets }, now);
    return callId;
  }

  /** Starts an increment, coalesced with those of the same key in the same task. */
  batchIncrement(request: IncrementRequest, timeoutMs: number, caller: Waiter): void {
    if (this.#readBatch !== undefined) this.#flushBatches();
    this.#increments.add(request, timeoutMs, caller);
  }

  /** As {@link ClientDriver.start} with a deadline `timeoutMs` from now. */
  startWithin(request: CallRequest, timeoutMs: number, caller: Waiter): void {
    this.#flushBatches();
    if (this.#closing !== undefined || this.#isStepping) {
      this.start(request, this.nowMs() + timeoutMs, caller);
      return;
    }
    const waiter = this.near?.calling(request, caller) ?? caller;
    const now = readNow();
    const deadlineMs = now.monoMs + timeoutMs;
    const refusal =
      waiter.isPatient === true ? undefined : this.core.refusalOf(request, deadlineMs, now.monoMs);
    if (refusal !== undefined) {
      this.#refuse(waiter, refusal);
      return;
    }
    const callId = this.#enter(waiter);
    this.#run({ kind: "call", callId, request, deadlineMs, isPatient: waiter.isPatient === true }, now);
  }

  /**
   * Rejects in the next turn of the event loop. Otherwise a caller that retries immediately would starve the
   * event loop, including the replies that it waits for.
   */
  #refuse(waiter: Waiter, refusal: CacheError): void {
    this.#refused.push({ waiter, refusal });
    if (this.#refused.length === 1) setImmediate(this.#settleRefused);
  }

  readonly #settleRefused = (): void => {
    const refused = this.#refused;
    this.#refused = [];
    for (const { waiter, refusal } of refused) waiter.settle(refusal);
  };

  #enter(waiter: Waiter): number {
    const callId = ++this.#lastCallId;
    this.#waiters.set(callId, waiter);
    this.#scheduler.keepAlive(true);
    return callId;
  }

  /** Makes one call on behalf of `waiter`; returns the call's id for {@link ClientDriver.cancel}. */
  start(request: CallRequest, deadlineMs: number, caller: Waiter): number {
    this.#flushBatches();
    const waiter = this.near?.calling(request, caller) ?? caller;
    if (this.#isOver || (this.#closing !== undefined && waiter.isPart !== true)) {
      const isRead = request.kind === "get" || request.kind === "scan" || request.kind === "count";
      this.#refuse(waiter, isRead ? closedError() : closedError("no"));
      return ++this.#lastCallId;
    }
    const callId = this.#enter(waiter);
    this.feed({ kind: "call", callId, request, deadlineMs, isPatient: waiter.isPatient === true });
    return callId;
  }

  /** Cancels calls. Does nothing for those that have ended. */
  cancel(callIds: readonly number[]): void {
    const open = callIds.filter((callId) => {
      const waiter = this.#waiters.take(callId);
      waiter?.cancelled?.();
      return waiter !== undefined;
    });
    if (open.length === 0) return;
    this.feed({ kind: "cancel", callIds: open });
    this.#maybeIdle();
  }

  /** Gives calls more time. Does nothing for those that have ended. */
  extend(callIds: readonly number[], deadlineMs: number): void {
    this.feed({ kind: "extend", callIds, deadlineMs });
  }

  /**
   * Begins a multi-part call: `close` waits for it, and its parts (`isPart`) may still start while closing.
   * Each part has a deadline, so the wait is bounded. Returns a function to call once, when the call ends.
   */
  hold(): () => void {
    this.#held += 1;
    return () => {
      this.#held -= 1;
      this.#maybeIdle();
    };
  }

  /** The task is run when `close` is called, which waits for it. Its calls are parts (`isPart`). */
  beforeClose(task: () => Promise<unknown>): void {
    this.#closeTasks.push(task);
  }

  get isClosed(): boolean {
    return this.#closing !== undefined;
  }

  /** Lets the calls in flight end, then closes the links. Idempotent: joins a close in progress. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#flushBatches();

    await Promise.all(this.#closeTasks.map((task) => task()));
    if (this.#waiters.size > 0 || this.#held > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    this.#isLeaving = true;
    this.feed({ kind: "close" });
    this.#isOver = true;
    this.#onChange?.();
    this.#follower?.stop();
    this.#scheduler.stop();
    await this.#connections.gone();
  }

  /**
   * Feeds one input to the core, at the current time unless `now` is given. An input caused by an effect is
   * queued until that step's effects are done.
   */
  feed(input: ClientInput, now?: Now): void {
    if (this.#isOver) return;
    if (!this.#isStepping) this.#run(input, now ?? readNow());
    else if (this.#inputs.push(input) > PENDING_MAX) throw new Error("Inputs cause inputs without end");
  }

  #run(first: ClientInput, firstNow: Now): void {
    this.#scheduler.enterTurn(firstNow.monoMs);
    this.#isStepping = true;
    this.#enteringId = "callId" in first ? first.callId : Number.POSITIVE_INFINITY;
    let now = firstNow;
    try {
      let input: ClientInput | undefined = first;
      while (input !== undefined) {
        for (const effect of this.core.step(input, now)) this.#carryOut(effect);
        input = this.#inputs.shift();
        if (input !== undefined) now = readNow();
      }
    } finally {
      this.#isStepping = false;
    }
    this.#onChange?.();
    this.#scheduler.arm(now.monoMs);
  }

  #carryOut(effect: ClientEffect): void {
    switch (effect.kind) {
      case "send":
        this.#connections.send(effect.address, effect.message);
        break;
      case "settle":
        this.#settle(effect.callId, effect.result, effect.address);
        break;
      case "dial":
        this.#connections.open(effect.address);
        break;
      case "drop":
        this.#connections.drop(effect.address, this.#isLeaving);
        break;
      case "topology":
        if (this.#firstRingMs < 0) this.#firstRingMs = this.nowMs();
        this.#connections.adoptLimits(this.core.view.valueBytesMax);
        break;
      default:
        assertNever(effect);
    }
  }

  #settle(callId: number, result: CallResult, address?: string): void {
    const waiter = this.#waiters.take(callId);
    if (waiter === undefined) return;
    if (!(result instanceof CacheError)) waiter.settle(result, address);
    else if (callId >= this.#enteringId) this.#refuse(waiter, this.#explained(result));
    else waiter.settle(this.#explained(result));
    this.#maybeIdle();
  }

  #explained(error: CacheError): CacheError {
    const refusal = error.code === "ERR_UNREACHABLE" ? this.refusal() : undefined;
    return refusal === undefined ? withRetryAfter(error) : withApplied(refusal, error.applied);
  }

  #maybeIdle(): void {
    if (this.#waiters.size > 0) return;
    if (this.options.isUnref) this.#scheduler.keepAlive(false);
    if (this.#held === 0) this.#onIdle?.();
  }

  #receive(address: string, replies: readonly ClientReply[]): void {
    const ownMs = this.#scheduler.ownMs(this.nowMs());
    if (replies.length === 1) this.feed({ kind: "message", address, message: replies[0]!, ownMs });
    else this.feed({ kind: "messages", address, messages: replies, ownMs });
  }

  // ---- time

  #tick(lateMs: number): void {
    if (lateMs > LATE_MS_MAX) this.#scheduler.hold();
    else this.feed({ kind: "tick" });
  }
}

/**
 * Callers rely on `retryAfterMs` in every ERR_OVERLOADED. This adds it where it is missing: in rejections by
 * this client itself, or by a node to which the request was forwarded.
 */
function withRetryAfter(error: CacheError): CacheError {
  const { code, message, details, cause, applied } = error;
  if (code !== "ERR_OVERLOADED" || details.retryAfterMs !== undefined) return error;
  const more = { details: { ...details, retryAfterMs: RETRY_AFTER_MS }, cause };
  return cacheErrorWithoutStack(code, message, applied === undefined ? more : { ...more, applied });
}

/** Returns the same error with `applied` set. */
export function withApplied(error: CacheError, applied: Applied | undefined): CacheError {
  const { code, message, details } = error;
  return applied === undefined ? error : new CacheError(code, message, { details, applied });
}

function isSameRead(a: GetOptions, b: GetOptions): boolean {
  return a === b || (a.want === b.want && a.read === b.read && a.readFrom === b.readFrom);
}

/** @param applied The error's `applied` field for a write; omitted for a read. */
export function closedError(applied?: Applied): CacheError {
  return new CacheError("ERR_CLOSED", "The cache is closed", applied === undefined ? {} : { applied });
}
