// One Redis client connection: parses requests, runs them with pipelining, and writes the replies.
//
// Invariants:
// 1. Replies are sent in request order.
// 2. Requests take effect in the order that the mode promises (`order/command-claims.ts`). Nothing is parsed
//    while a request runs alone, because it may change how the next one is understood.
// 3. Backpressure on input: at most `RUNNING_MAX` requests run, fewer if replies are large. The next request
//    is parsed only when there is room, and the socket is paused while unparsed input waits. A connection's
//    memory is therefore bounded, whatever the client sends.
// 4. Backpressure on output: no request starts while the client is not reading its replies
//    (`order/reply-budget.ts`). `push-backlog.ts` bounds the push messages that pile up.
// 5. When a request fails in an outage, the writes already received behind it fail without running.
//    Otherwise each would wait for its own deadline in turn, and could overtake the failed one.

import type { Socket } from "node:net";
import type { ReadBarrier } from "../../io/flow-control/read-barrier.ts";
import { type Access, OPEN_ACCESS } from "../../io/links/link.ts";
import { ignoreError } from "../../io/network/ignore-socket-error.ts";
import { fastMonotonicMs } from "../../io/time/clock.ts";
import { clearTimeout, nextTurn, setTimeout } from "../../io/time/real-timers.ts";
import { Call, type CallListener, STARTED_AT_ONCE } from "../command-call.ts";
import type { Context, Handler, Services } from "../command-context.ts";
import type { Command } from "../command-registry.ts";
import { runHandler } from "../commands/transactions.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import {
  ALONE,
  type ClaimRules,
  commandClaim,
  NO_KEYS,
  PLAIN_WRITE,
  transactionClaim,
} from "../order/command-claims.ts";
import { type Claim, CommandOrder } from "../order/command-order.ts";
import { ReadWindow } from "../order/concurrency-window.ts";
import { HoldUpMeter } from "../order/hold-up-meter.ts";
import { type BatchPolicy, isPlainWrite, OrderedWrites } from "../order/ordered-writes.ts";
import { ReplyBudget } from "../order/reply-budget.ts";
import { SharedLookups } from "../order/shared-lookups.ts";
import { findBatch, startBatch } from "../order/write-batching.ts";
import { maybeCoalesce, type Runnable } from "../order/write-coalescing.ts";
import { type CommandSpec, fitsArity, isOnData, isWrite } from "../protocol/command-table.ts";
import {
  errorOf,
  inNoDatabase,
  isOutageReply,
  NOT_AN_INTEGER,
  notRunAfter,
  selectError,
  unknownCommand,
  wrongArity,
} from "../protocol/errors.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import {
  bytesOf,
  ErrorReply,
  type Protocol,
  PushReply,
  QUEUED,
  type Reply,
  ReplyWriter,
} from "../protocol/reply.ts";
import { Request } from "../protocol/request.ts";
import { OVERSIZED, RequestError, type RequestLimits, RequestParser } from "../protocol/request-parser.ts";
import type { RequestMetrics } from "../server-dependencies.ts";
import { checkAccess } from "./authorization.ts";
import { endSocket } from "./graceful-close.ts";
import type { PushBacklog } from "./push-backlog.ts";
import { isSubscriber, type Queued, type Session, type Tracking, takeTransaction } from "./session.ts";

/** Concurrent requests per connection, if replies are small. Further requests wait. */
const RUNNING_MAX = 512;
/** With this many requests waiting for their keys, the connection counts as waiting. */
const WAITING_HIGH = 32;
/** Backpressure: with more unsent reply bytes than this, the connection starts no new requests. */
const OUTPUT_BYTES_HIGH = 1024 * 1024;
/** A push message of this size is shared among its receivers. Smaller ones are sent in such chunks. */
const PUSH_CHUNK_BYTES = 16 * 1024;
/** Backpressure: with more unparsed input bytes than this, the connection stops reading from its socket. */
const INPUT_BYTES_HIGH = 64 * 1024;
/** Limits on the number and total size of the commands queued between MULTI and EXEC. */
const QUEUE_MAX = 131_072;
const QUEUE_BYTES_MAX = 32 * 1024 * 1024;
/** Grace period for a closing connection. The socket is then destroyed, even if the client still sends. */
const ENDING_MS_MAX = 2_000;
/** How long a client may take to read a large reply that holds up other clients. */
const DRAIN_MS_MAX = 10_000;
/** Limits for an unauthenticated connection, the same as in Redis: 10 arguments of 16 KiB. */
const UNAUTHENTICATED_LIMITS: RequestLimits = {
  argumentsMax: 10,
  argumentBytesMax: 16 * 1024,
  requestBytesMax: 64 * 1024,
};
const NO_AUTH = new ErrorReply("NOAUTH Authentication required.");
const LOADING = new ErrorReply("LOADING Ringhold is joining its cluster");

/** A parsed request. Its call has already ended if the request was refused or only queued. */
interface Step extends Runnable {
  readonly claim: Claim;
}

export interface ConnectionPorts {
  readonly services: Services;
  readonly limits: RequestLimits;
  readonly backlog: PushBacklog;
  readonly barrier: Pick<ReadBarrier, "pass">;
  /** Whether requests on different keys may take effect in any order. */
  readonly isUnordered: boolean;
  readonly batches: BatchPolicy;
  readonly metrics: RequestMetrics;
  nowMs(): number;
  /** Returns the size of a key's value; `undefined` if this node is not a replica of the key. */
  localSize(key: string): number | undefined;
  commandOf(request: Request): Command | undefined;
  /** Schedules {@link Connection.resume} and {@link Connection.flush} for the end of the event loop turn. */
  wake(connection: Connection): void;
  /** Calls {@link Connection.wake} on a paused connection once the node has fewer operations in flight. */
  hold(connection: Connection): void;
  /** Reports a period in which the connection's requests nearly always waited for earlier ones. */
  onHeldUp(connection: Connection, ms: number): void;
  onClose(connection: Connection): void;
}

/** Runs the requests of one client socket and writes their replies in order. */
export class Connection implements Session, CallListener {
  readonly id: number;
  readonly address: string;
  readonly localAddress: string;
  readonly sinceMs: number;
  lastMs: number;
  lastCommand = "";
  protocol: Protocol = 2;
  database = 0;
  name = "";
  libraryName = "";
  libraryVersion = "";
  queue: Queued[] | undefined;
  queueBytes = 0;
  isQueueBroken = false;
  readonly watched = new Map<string, number>();
  readonly channels = new Set<string>();
  readonly patterns = new Set<string>();
  readonly shardChannels = new Set<string>();
  patternsBytes = 0;
  replies: Session["replies"] = "on";
  tracking: Tracking | undefined;
  readonly #socket: Socket;
  readonly #ports: ConnectionPorts;
  readonly #context: Context;
  readonly #parser: RequestParser;
  readonly #writer = new ReplyWriter();
  /** The requests that are in the order or have ended, as sent. A reply waits for earlier ones. */
  readonly #running: Call[] = [];
  readonly #window = new ReadWindow(RUNNING_MAX);
  readonly #order = new CommandOrder<Step>();
  readonly #budget = new ReplyBudget({
    oldest: () => this.#running[0],
    isClientReading: () => this.#isClientReading(),
  });
  readonly #rules: ClaimRules;
  readonly #writes: OrderedWrites;
  readonly #lookups: SharedLookups;
  readonly #holdUps: HoldUpMeter;
  /** Bytes received so far, and how many had been received at the latest outage (invariant 5). */
  #receivedBytes = 0;
  #outageBytes = 0;
  #outageReply: unknown;
  /** Whether `#writer` holds a push message. */
  #hasPush = false;
  /** The next parsed request, until the order admits it. */
  #next: Step | undefined;
  #access: Access | undefined;
  #isAwake = false;
  #isPaused = false;
  /** Whether this connection is paused because the node has too many operations in flight (backpressure). */
  #isHeld = false;
  /** Whether the client has half-closed. The connection ends once its requests are answered. */
  #isInputOver = false;
  #isEnding = false;
  #isClosed = false;

  constructor(id: number, socket: Socket, ports: ConnectionPorts) {
    this.id = id;
    this.#socket = socket;
    this.#ports = ports;
    this.#writes = this.#newOrderedWrites();
    this.#lookups = new SharedLookups(ports.services.keyspace, this.#budget, ports.metrics);
    this.#rules = { isUnordered: ports.isUnordered, scripts: ports.services.scriptCache };
    this.#holdUps = new HoldUpMeter(ports.nowMs, (ms) => ports.onHeldUp(this, ms));
    this.#context = { session: this, services: ports.services };
    this.#access = ports.services.isSecured ? undefined : OPEN_ACCESS;
    this.#parser = new RequestParser(this.#access === undefined ? UNAUTHENTICATED_LIMITS : ports.limits);
    this.address = `${socket.remoteAddress ?? ""}:${socket.remotePort ?? 0}`;
    this.localAddress = `${socket.localAddress ?? ""}:${socket.localPort ?? 0}`;
    this.sinceMs = ports.services.wallMs();
    this.lastMs = this.sinceMs;
    const { barrier } = ports;
    const endInput = (): void => {
      this.#isInputOver = true;
      this.wake();
    };
    socket.on("data", (chunk: Buffer) => barrier.pass(() => this.#receive(chunk), chunk.length));
    socket.on("end", () => barrier.pass(endInput));
    socket.on("drain", () => this.wake());
    socket.on("error", ignoreError);
    socket.on("close", () => barrier.pass(() => this.#closed()));
  }

  get access(): Access | undefined {
    return this.#access;
  }

  set access(access: Access | undefined) {
    this.#access = access;
    this.#parser.limits = access === undefined ? UNAUTHENTICATED_LIMITS : this.#ports.limits;
  }

  /** Number of requests accepted and not yet answered. */
  get pending(): number {
    return this.#running.length + (this.#next === undefined ? 0 : 1);
  }

  push(reply: Reply): void {
    if (this.#isClosed || this.#isEnding || this.#socket.destroyed) return;
    if (reply instanceof PushReply && bytesOf(reply) >= PUSH_CHUNK_BYTES) {
      const { backlog } = this.#ports;
      this.flush();
      backlog.write(this.#socket, backlog.shared(reply, this.protocol));
      return;
    }
    this.#writer.write(reply, this.protocol);
    this.#hasPush = true;
    if (this.#writer.length >= PUSH_CHUNK_BYTES) this.flush();
    this.wake();
  }

  afterRunning(action: () => void): void {
    const last = this.#running.at(-1);
    if (last === undefined) action();
    else last.onWritten(action);
  }

  async drained(): Promise<void> {
    await nextTurn();
    this.resume();
    this.flush();
    if (this.#isClosed || this.#socket.writableLength <= OUTPUT_BYTES_HIGH) return;
    const timer = setTimeout(() => {
      this.#ports.services.counters.slowReadersTotal++;
      this.destroy();
    }, DRAIN_MS_MAX);
    // The callback also runs when the socket is destroyed.
    await new Promise((resolve) => this.#socket.write("", resolve));
    clearTimeout(timer);
  }

  close(): void {
    this.#isEnding = true;
    this.wake();
  }

  /** Destroys the socket without waiting for in-flight requests. */
  destroy(): void {
    this.#socket.destroy();
  }

  callDone(call: Call): void {
    if (call.startMs !== undefined) {
      this.#ports.services.statistics.ended(call, fastMonotonicMs() - call.startMs, this);
      if (!isOutageReply(call.reply)) this.#holdUps.countCommand();
      else if (!this.#ports.isUnordered) {
        this.#outageBytes = this.#receivedBytes;
        this.#outageReply = call.reply;
      }
    }
    // Without a ticket, the call has ended within `#admit`, which takes care of the reply.
    if (call.ticket === undefined) return;
    this.#order.leave(call.ticket);
    // A lookup has been charged for its values already.
    if (call.heldBytes === 0) this.#budget.charge(call, bytesOf(call.reply!));
    // The buffer of a value reply is reused after this method returns, so write the value or copy it now.
    if (call === this.#running[0] && call.reply instanceof Uint8Array) this.#writeEnded();
    else call.keep();
    this.wake();
  }

  /** Schedules the connection to resume at the end of the event loop turn. */
  wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    this.#ports.wake(this);
  }

  /** Writes finished replies and starts the requests that can now run. */
  resume(): void {
    this.#isAwake = false;
    this.#isHeld = false;
    if (this.#isClosed) return;
    this.#writeEnded();
    this.#process();
  }

  #receive(chunk: Buffer): void {
    if (this.#isClosed || this.#isEnding) return;
    this.#parser.push(chunk);
    this.#lookups.noteArrival();
    this.#receivedBytes += chunk.length;
    this.lastMs = this.#ports.services.wallMs();
    this.#process();
    this.wake();
  }

  #process(): void {
    this.#lookups.resume();
    while (!this.#isClosed) {
      const hasProgressed = this.#order.hasReady ? this.#maybeStartReady() : this.#maybeAdmitNext();
      if (!hasProgressed) break;
    }
    this.#holdUps.update(this.#isWaitingForOrder());
    this.#readOrPause();
  }

  #maybeStartReady(): boolean {
    const ready = this.#order.takeReady(({ call }) => this.#budget.allows(call));
    if (ready === undefined) return false;
    // Client-side caching must record each read and write.
    if (this.tracking === undefined) this.#groupWrites(ready);
    this.#start(ready);
    return true;
  }

  /** Lets the plain writes that wait in one lane share their rounds. */
  #groupWrites(first: Step): void {
    const ticket = first.call.ticket!; // it has entered
    maybeCoalesce(first, this.#order.followersOf(ticket), this.#context);
    const batch = findBatch(first, this.#order.followersOf(ticket));
    if (batch !== undefined) startBatch(batch, this.#newOrderedWrites(), this.#context);
  }

  #newOrderedWrites(): OrderedWrites {
    const { services, batches, localSize } = this.#ports;
    return new OrderedWrites(services.keyspace, batches, localSize);
  }

  #maybeAdmitNext(): boolean {
    if (this.#isEnding || (this.#next === undefined && !this.#parseNext())) return false;
    const next = this.#next!; // parsed above or before
    // A request such as HELLO changes how replies are written, so the earlier ones must be written first.
    if (next.claim === ALONE ? this.#running.length > 0 : !this.#order.admits(next.claim)) return false;
    this.#next = undefined;
    this.#admit(next);
    return true;
  }

  #isWaitingForOrder(): boolean {
    if (this.#order.isExclusive) return this.#parser.pendingBytes > 0;
    return (
      this.#next !== undefined || this.#order.waitingCount >= Math.min(WAITING_HIGH, this.#window.count / 2)
    );
  }

  /** Parses one more request into `#next`, and returns whether there was one. */
  #parseNext(): boolean {
    if (this.#order.isExclusive || this.#running.length >= this.#window.count) return false;
    if (this.#ports.services.keyspace.isFull) {
      this.#isHeld = true;
      this.#ports.hold(this);
      return false;
    }
    if (!this.#budget.allows()) return false;
    const request = this.#parser.next();
    if (request === undefined) {
      this.#isEnding = this.#isInputOver;
      return false;
    }
    if (request instanceof RequestError) {
      // Report the protocol error only after the replies to all earlier requests.
      if (this.#running.length > 0) return false;
      this.#writer.write(new ErrorReply(`ERR Protocol error: ${request.message}`), this.protocol);
      this.#isEnding = true;
      return false;
    }
    this.#ports.services.counters.commandsTotal++;
    this.#next = request === OVERSIZED ? this.#refuseOversized() : this.#take(request);
    return true;
  }

  #refuseOversized(): Step {
    const { limits } = this.#ports;
    const bounds = `a value may have ${limits.argumentBytesMax} bytes, a request ${limits.requestBytesMax}`;
    const count = `a command may have ${limits.argumentsMax} arguments`;
    return this.#answered(
      new ErrorReply(`ERR request too large: ${bounds} (--value-bytes-max raises both); ${count}`),
    );
  }

  #take(request: Request): Step {
    const command = this.#ports.commandOf(request);
    const spec = command?.spec ?? NO_SPEC;
    const tracked = this.#trackedKeyspace(spec);
    this.lastCommand = spec.name;
    const problem = this.#validate(command, request);
    if (command === undefined || problem !== undefined) {
      if (command !== undefined) this.#ports.services.statistics.rejected(spec);
      return this.#answered(problem ?? unknownCommand(request.all));
    }
    if (this.queue !== undefined && !OUTSIDE_QUEUE.has(spec.name))
      return this.#answered(this.#enqueue(spec, request));
    const call = new Call(spec, request, tracked ?? this.#keyspaceFor(command, request), this);
    if (spec.name === "exec") call.transaction = takeTransaction(this);
    return { call, handler: command.handler, claim: this.#claimOf(call) };
  }

  /** The step of a request that does not run. An error inside MULTI makes EXEC fail. */
  #answered(reply: Reply): Step {
    if (this.queue !== undefined && reply instanceof ErrorReply) this.isQueueBroken = true;
    const call = new Call(NO_SPEC, NO_REQUEST, this.#ports.services.keyspace, NO_LISTENER);
    call.done(reply);
    return { call, handler: NO_HANDLER, claim: NO_KEYS };
  }

  #keyspaceFor({ spec, isLookup }: Command, request: Request): Keyspace {
    if (isLookup && (spec.hasOneKey || request.length - 1 <= STARTED_AT_ONCE)) return this.#lookups;
    const { services, isUnordered } = this.#ports;
    return !isUnordered && isPlainWrite(spec, request) ? this.#writes : services.keyspace;
  }

  /** The keyspace of a connection with client-side caching; `undefined` for any other. */
  #trackedKeyspace(spec: CommandSpec): Keyspace | undefined {
    const { tracking } = this;
    if (tracking === undefined) return undefined;
    const keyspace = this.#ports.services.tracker.keyspaceOf(this, spec.isReadOnly || spec.name === "exec");
    // CLIENT CACHING applies to the next command, or to a whole transaction.
    const isKept = spec.container === "client" || spec.name === "multi" || this.queue !== undefined;
    if (!isKept || spec.name === "exec" || spec.name === "discard") tracking.isExcepted = false;
    return keyspace;
  }

  #claimOf(call: Call): Claim {
    if (call.keyspace === this.#writes) return PLAIN_WRITE;
    if (call.transaction !== undefined) return transactionClaim(call.transaction, this.#rules);
    return commandClaim(call, call.keyspace === this.#lookups, this.#rules);
  }

  /** Returns the error reply if the request may not run, and otherwise `undefined`. */
  #validate(command: Command | undefined, request: Request): Reply | undefined {
    const access = this.#access;
    if (access === undefined && !command?.spec.flags.includes("no_auth")) {
      // Close the connection after this reply. If it stayed open, an unauthenticated client could fill this
      // node's memory with NOAUTH replies that it never reads (CVE-2025-21605).
      this.#isEnding = true;
      return NO_AUTH;
    }
    if (command === undefined) return unknownCommand(request.all);
    const { spec } = command;
    if (!fitsArity(spec, request.length)) return wrongArity(spec.name);
    if (this.database !== 0 && this.#selectError(this.database) !== undefined && isOnData(spec))
      return inNoDatabase(this.database);
    const denial = access?.grants === undefined ? undefined : checkAccess(spec, request, access);
    if (denial !== undefined) {
      this.#ports.services.onDenied(this, denial.text);
      return denial;
    }
    if (isSubscriber(this) && !FOR_SUBSCRIBERS.has(spec.name)) {
      return new ErrorReply(
        `ERR Can't execute '${spec.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      );
    }
    const isLoading = this.#ports.services.keyspace.view.ring === undefined;
    if (isLoading && !spec.flags.includes("loading") && !FOR_LOADING.has(spec.container)) return LOADING;
    return undefined;
  }

  #enqueue(spec: CommandSpec, request: Request): Reply {
    const queue = this.queue!;
    const bytes = request.bytes + 32 * request.length;
    if (NOT_IN_QUEUE.has(spec.name)) return new ErrorReply("ERR Command not allowed inside a transaction");
    if (spec.name === "select") {
      // Refuse an invalid SELECT here: the commands queued after it would run on the wrong database.
      const index = parseInt64(request.text(1));
      const error = index === undefined ? NOT_AN_INTEGER : this.#selectError(Number(index));
      if (error !== undefined) return new ErrorReply(error);
    }
    if (queue.length >= QUEUE_MAX || this.queueBytes + bytes > QUEUE_BYTES_MAX)
      return new ErrorReply(
        `ERR a transaction may hold at most ${QUEUE_MAX} commands and ${QUEUE_BYTES_MAX} bytes`,
      );
    // Copy the arguments, so that a long-lived transaction does not keep whole input chunks in memory.
    queue.push({ spec, request: Request.of(request.all) });
    this.queueBytes += bytes;
    return QUEUED;
  }

  #selectError(index: number): string | undefined {
    return selectError(index, this.#ports.services.isCluster);
  }

  #admit(step: Step): void {
    const { call, claim } = step;
    const isBehindOutage = this.#receivedBytes - this.#parser.pendingBytes <= this.#outageBytes;
    if (isBehindOutage && isWrite(call.spec)) call.done(errorOf(notRunAfter(this.#outageReply), true));
    // Fast path: a lone request that ends at once, such as a local read, never enters the order.
    const isLone = this.#running.length === 0;
    if (isLone && !call.isDone) this.#start(step);
    if (isLone && call.isDone) {
      this.#writeReply(call);
      return;
    }
    this.#running.push(call);
    if (call.isDone) return;
    call.ticket = this.#order.enter(step, claim);
    if (!isLone && call.ticket.blockers === 0) this.#start(step);
  }

  #start({ call, handler }: Step): void {
    call.startMs = fastMonotonicMs();
    call.request.database = this.database;
    this.#lookups.reader = call;
    runHandler(handler, call, this.#context);
    this.#lookups.reader = undefined;
  }

  #writeEnded(): void {
    let ended = 0;
    while (ended < this.#running.length && this.#running[ended]!.isDone) {
      const call = this.#running[ended]!;
      this.#writeReply(call);
      call.written();
      ended++;
    }
    this.#running.splice(0, ended);
  }

  #writeReply(call: Call): void {
    this.#budget.release(call);
    const { replies } = this;
    // CLIENT REPLY SKIP suppresses its own reply and the reply to the next request.
    if (replies === "skip next") this.replies = "skip";
    else if (replies === "skip") this.replies = "on";
    const before = this.#writer.length;
    if (replies === "on") this.#writer.write(call.reply!, this.protocol);
    this.#window.answered(Math.max(call.valueBytes, this.#writer.length - before));
  }

  #readOrPause(): void {
    const isWaiting = this.#isHeld || this.pending > 0 || this.#isOutputBackedUp();
    const isFull = this.#parser.pendingBytes > INPUT_BYTES_HIGH && isWaiting;
    if (isFull === this.#isPaused) return;
    this.#isPaused = isFull;
    if (isFull) this.#socket.pause();
    else this.#socket.resume();
  }

  #isClientReading(): boolean {
    // The client cannot read replies that are still in `#writer`, so flush them before waiting for it.
    if (this.#isOutputBackedUp()) this.flush();
    return !this.#isOutputBackedUp();
  }

  #isOutputBackedUp(): boolean {
    return this.#writer.length + this.#socket.writableLength > OUTPUT_BYTES_HIGH;
  }

  /** Writes the buffered replies to the socket, and ends a closing connection that has no requests left. */
  flush(): void {
    if (this.#isClosed) return;
    if (this.#hasPush) this.#ports.backlog.write(this.#socket, this.#writer.take());
    else if (this.#writer.length > 0) this.#socket.write(this.#writer.take());
    this.#hasPush = false;
    if (this.#isEnding && this.#running.length === 0) {
      this.#isClosed = true;
      endSocket(this.#socket, ENDING_MS_MAX);
      this.#socket.unref();
      this.#forget();
    }
  }

  #closed(): void {
    this.#isClosed = true;
    this.#forget();
  }

  #forget(): void {
    const { pubSub, tracker } = this.#ports.services;
    pubSub.forget(this);
    if (this.tracking !== undefined) tracker.turnOff(this);
    this.#ports.onClose(this);
  }
}

/** A dummy command specification, for requests that are rejected or queued by MULTI instead of being run. */
const NO_SPEC: CommandSpec = {
  ...{ name: "", container: "", arity: 0, flags: [] },
  ...{ firstKey: 0, lastKey: 0, keyStep: 0, keyCountAt: 0, keyAccess: [], tips: [] },
  ...{ group: "", since: "", summary: "", subcommands: new Map() },
  ...{ isReadOnly: false, hasOneKey: false },
};
const NO_REQUEST = Request.of([]);
const NO_HANDLER: Handler = () => undefined;
const NO_LISTENER: CallListener = { callDone: () => {} };

/** Commands that run immediately inside MULTI instead of being queued. */
const OUTSIDE_QUEUE = new Set(["exec", "discard", "multi", "watch", "reset", "quit"]);
const SUBSCRIBING = ["subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe"];
const NOT_IN_QUEUE = new Set([...SUBSCRIBING, "hello", "auth"]);
const FOR_SUBSCRIBERS = new Set([...SUBSCRIBING, "ping", "quit", "reset"]);
/** Commands that work before the node has joined the ring, in addition to those flagged `loading`. */
const FOR_LOADING = new Set(["ping", "readonly", "readwrite", "asking", "cluster", "config", "client"]);
