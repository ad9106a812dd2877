// One Redis client connection: parses requests, runs them with pipelining, and writes the replies.
//
// Invariants:
// 1. Replies are sent in request order.
// 2. Requests take effect in the order that the mode promises (`order/command-claims.ts`). Nothing is parsed
//    behind a request that runs alone, because it may change how the next one is understood.
// 3. Backpressure on input: at most `RUNNING_MAX` requests run, fewer if replies are large. The next request
//    is parsed only when there is room, and the socket is paused while too much input waits
//    (`input-budget.ts`). A connection's memory is therefore bounded, whatever the client sends.
// 4. Backpressure on output: no request starts while the client is not reading its replies
//    (`pipelining/reply-budget.ts`). `push-backlog.ts` bounds the push messages that pile up.
// 5. When a request fails in an outage, the writes already received behind it fail without running.
//    Otherwise each would wait for its own deadline in turn, and could overtake the failed one.
// 6. After a stall of the node, nothing starts until the socket has been read, and then no write if the
//    client has closed it (`failover/stall-check.ts`).
// 7. Otherwise the requests that were read before the client closed still run, until one meets an outage.
//    Reads are skipped once no reply can be sent.

import type { Socket } from "node:net";
import type { ReadBarrier } from "../../io/flow-control/read-barrier.ts";
import { TimeShare } from "../../io/flow-control/time-share.ts";
import { OPEN_ACCESS } from "../../io/links/link.ts";
import { fastMonotonicMs } from "../../io/time/clock.ts";
import { clearTimeout, nextTurn, setTimeout } from "../../io/time/real-timers.ts";
import { BATCH_BYTES_MAX } from "../atomic/commit-writes.ts";
import type { Call, CallListener } from "../calls/command-call.ts";
import type { Context } from "../calls/command-context.ts";
import { runHandler } from "../calls/run-handler.ts";
import { mayWrite } from "../commands/transactions.ts";
import { ClientPresence } from "../failover/client-presence.ts";
import { ABANDONED, GuardedKeyspace } from "../failover/guarded-keyspace.ts";
import type { ReconnectPolicy } from "../failover/reconnect-policy.ts";
import type { Checked, StallCheck } from "../failover/stall-check.ts";
import { ReadWindow } from "../keyspace/concurrency-window.ts";
import { ALONE } from "../order/command-claims.ts";
import { CommandOrder } from "../order/command-order.ts";
import { HoldUpMeter } from "../order/hold-up-meter.ts";
import { commandsOf, type Step } from "../pipelining/backlog.ts";
import type { BacklogCommits } from "../pipelining/backlog-commits.ts";
import { LookupSequence } from "../pipelining/lookup-sequence.ts";
import { ReplyBudget } from "../pipelining/reply-budget.ts";
import { type LookupPorts, SharedLookups } from "../pipelining/shared-lookups.ts";
import { type CommandSpec, isOnData, isWrite } from "../protocol/command-table.ts";
import { errorOf, isOutageReply, notRunAfter } from "../protocol/errors.ts";
import { bytesOf, ErrorReply, PushReply, type Reply, ReplyWriter } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import { OVERSIZED, RequestError, type RequestLimits, RequestParser } from "../protocol/request-parser.ts";
import { newSession, type Queued, type Session, type SessionOutput } from "../session/session.ts";
import { endSocket } from "./graceful-close.ts";
import { INPUT_BYTES_HIGH, type InputBudget } from "./input-budget.ts";
import type { PushBacklog } from "./push-backlog.ts";
import { type IntakePorts, RequestIntake } from "./request-intake.ts";
import { writeParts } from "./write-parts.ts";

/** Concurrent requests per connection, if replies are small. Further requests wait. */
const RUNNING_MAX = 512;
/** A connection checks whether it has used its share of the node's time after this many steps. */
const STEPS_PER_CHECK = 32;
/** With this many requests waiting for their keys, the connection counts as waiting. */
const WAITING_HIGH = 32;
/** Backpressure: with more unsent reply bytes than this, the connection starts no new requests. */
const OUTPUT_BYTES_HIGH = 1024 * 1024;
/** A push message of this size is shared among its receivers. Smaller ones are sent in such chunks. */
const PUSH_CHUNK_BYTES = 16 * 1024;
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

export interface ConnectionPorts extends IntakePorts, LookupPorts {
  readonly backlog: PushBacklog;
  readonly input: InputBudget;
  readonly barrier: Pick<ReadBarrier, "pass">;
  /** Reports commands that have been read, and how long they waited for the connection's turn. */
  onRead(count: number, waitedMs: number): void;
  readonly stalls: StallCheck;
  readonly reconnects: ReconnectPolicy;
  readonly batches: BacklogCommits;
  nowMs(): number;
  /** Schedules {@link Connection.resume} and {@link Connection.flush} for the end of the event loop turn. */
  wake(connection: Connection): void;
  /** Calls {@link Connection.wake} on a paused connection once the node has fewer operations in flight. */
  hold(connection: Connection): void;
  /** Reports a period in which the connection's requests nearly always waited for earlier ones. */
  onHeldUp(connection: Connection, ms: number): void;
  onClose(connection: Connection): void;
}

/** Runs the requests of one client socket and writes their replies in order. */
export class Connection implements SessionOutput, CallListener, Checked {
  readonly session: Session;
  readonly #socket: Socket;
  readonly #ports: ConnectionPorts;
  readonly #context: Context;
  readonly #parser: RequestParser;
  readonly #writer = new ReplyWriter();
  /** The requests that are in the order or have ended, as sent. A reply waits for earlier ones. */
  readonly #running: Call[] = [];
  /** How many of them the node's budget knows of. */
  #parsedCount = 0;
  readonly #window = new ReadWindow(RUNNING_MAX);
  readonly #order = new CommandOrder<Step>();
  readonly #budget: ReplyBudget;
  readonly #intake: RequestIntake;
  readonly #presence: ClientPresence;
  readonly #keyspace: GuardedKeyspace;
  /** When the connection opened, or the node last woke from a stall. */
  #sinceMs: number;
  readonly #lookups: SharedLookups;
  readonly #sequence: LookupSequence;
  readonly #holdUps: HoldUpMeter;
  readonly #share: TimeShare;
  /** Bytes received so far, and how many had been received at the latest outage (invariant 5). */
  #receivedBytes = 0;
  #outageBytes = 0;
  #outageReply: unknown;
  /** Whether `#writer` holds a push message. */
  #hasPush = false;
  /** The parsed requests that the order has not admitted yet. Only a write has others behind it at first. */
  readonly #waiting: Step[] = [];
  /** Whether the running batch has taken all the writes that had arrived. */
  #hasCaughtUp = false;
  /** A request that waits for the node's start. Nothing is parsed after it. */
  #early: Request | undefined;
  #isAwake = false;
  #isPaused = false;
  /** Whether this connection is paused because the node has too many operations in flight (backpressure). */
  #isHeld = false;
  /** Whether the client is being sent away, because this node is cut off. Its writes then fail at once. */
  #isDismissed = false;
  /** Whether no more input counts, as after a half-close. The connection ends once it has answered. */
  #isInputOver = false;
  /** Whether the client has reset the connection. Its remaining requests run without replies. */
  #isReset = false;
  #isEnding = false;
  #isClosed = false;

  constructor(id: number, socket: Socket, ports: ConnectionPorts) {
    this.session = newSession(this, {
      id,
      address: `${socket.remoteAddress ?? ""}:${socket.remotePort ?? 0}`,
      localAddress: `${socket.localAddress ?? ""}:${socket.localPort ?? 0}`,
      sinceMs: ports.services.wallMs(),
      access: ports.services.isSecured ? undefined : OPEN_ACCESS,
    });
    this.#socket = socket;
    this.#ports = ports;
    this.#sinceMs = ports.nowMs();
    this.#presence = new ClientPresence(ports.stalls);
    this.#keyspace = new GuardedKeyspace(ports.services.keyspace, {
      stalls: ports.stalls,
      isAbandoned: () => this.#presence.isAbandoned,
    });
    this.#budget = this.#newBudget();
    const { keyspace, tracker } = ports.services;
    const source = () => (this.session.tracking ? tracker.keyspaceOf(this.session, true) : keyspace);
    this.#lookups = new SharedLookups(source, this.#budget, ports);
    const parts = { keyspace: this.#keyspace, lookups: this.#lookups, listener: this };
    this.#intake = new RequestIntake(this.session, parts, ports);
    this.#holdUps = new HoldUpMeter(ports.nowMs, (ms) => ports.onHeldUp(this, ms));
    this.#share = new TimeShare(ports.turns, { serve: (isTurn) => this.#serve(isTurn) });
    this.#context = { session: this.session, services: ports.services };
    this.#sequence = new LookupSequence(this.#lookups, this.#context);
    this.#parser = new RequestParser(ports.limits);
    this.#listen(socket);
  }

  #newBudget(): ReplyBudget {
    return new ReplyBudget({
      unread: this.#ports.unread,
      turns: this.#ports.turns,
      oldest: () => this.#running[0],
      isClientReading: () => this.#isClientReading(),
      startReads: () => {
        this.#lookups.resume();
        this.#process();
        this.flush();
        this.wake();
      },
      // No public property of a socket shows the progress of one write.
      writingBytes: () =>
        (this.#socket as { _handle?: { writeQueueSize?: number } })._handle?.writeQueueSize ?? 0,
      closeSlowReader: () => this.#closeSlowReader(),
    });
  }

  #closeSlowReader(): void {
    this.#ports.services.counters.slowReadersTotal++;
    this.destroy();
  }

  #listen(socket: Socket): void {
    const { barrier, stalls } = this.#ports;
    const onClose = (handle: () => void) => (): void => {
      this.#presence.noteClose();
      barrier.pass(handle);
    };
    socket.on("data", (chunk: Buffer) => {
      stalls.noteInput(chunk.length);
      this.#presence.noteInput(chunk.length);
      barrier.pass(() => this.#receive(chunk), chunk.length);
    });
    socket.on(
      "end",
      onClose(() => this.#endInput()),
    );
    socket.on(
      "close",
      onClose(() => this.#closed()),
    );
    socket.on("drain", () => {
      this.#budget.noteSocket({ addedBytes: 0, bufferedBytes: 0 });
      this.wake();
    });
    socket.on("error", () => this.#presence.noteClose());
  }

  get unparsedBytes(): number {
    return this.#parser.pendingBytes;
  }

  /** Number of requests accepted and not yet answered. */
  get pending(): number {
    return this.#running.length + this.#waiting.length;
  }

  push(reply: Reply): void {
    if (this.#isClosed || this.#isEnding || this.#socket.destroyed) return;
    if (reply instanceof PushReply && bytesOf(reply) >= PUSH_CHUNK_BYTES) {
      const { backlog } = this.#ports;
      this.flush();
      backlog.write(this.#socket, backlog.shared(reply, this.session.protocol));
      return;
    }
    this.#writer.write(reply, this.session.protocol);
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
    if (this.#isClosed || !this.#isOutputBackedUp()) return;
    const timer = setTimeout(() => this.#closeSlowReader(), DRAIN_MS_MAX);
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
    if (this.#isReset) this.#forget();
    else this.#socket.destroy();
  }

  callDone(call: Call): void {
    if (call.keyspace instanceof GuardedKeyspace) call.keyspace.gate?.end();
    if (call.startMs !== undefined) {
      this.#ports.services.statistics.ended(call, fastMonotonicMs() - call.startMs, this.session);
      if (!isOutageReply(call.reply)) this.#holdUps.countCommand();
      else this.#noteOutage(call);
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

  #noteOutage(call: Call): void {
    const { isUnordered, reconnects, stalls, nowMs } = this.#ports;
    this.#outageReply = call.reply;
    // The client may have repeated its requests elsewhere, and each would take seconds to fail.
    if (this.#isReset) this.close();
    // Input that was read ahead would otherwise still be in the socket, and must not fail.
    const readAheadBytes = Math.max(0, this.#parser.pendingBytes - 2 * INPUT_BYTES_HIGH);
    if (!isUnordered) this.#outageBytes = this.#receivedBytes - readAheadBytes;
    if (this.#isDismissed || stalls.isRunning()) return;
    this.#isDismissed = reconnects.maybeAdmit({ sinceMs: this.#sinceMs, nowMs: nowMs() });
    if (this.#isDismissed) this.afterRunning(() => this.#endInput());
  }

  endStallCheck(): void {
    this.#presence.endStallCheck();
    this.#sinceMs = this.#ports.nowMs();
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
    if (this.#isClosed || this.#isEnding || this.#isInputOver) return;
    this.#parser.push(chunk);
    this.#receivedBytes += chunk.length;
    this.session.lastMs = this.#ports.services.wallMs();
    this.#process();
    this.wake();
  }

  #endInput(): void {
    this.#isInputOver = true;
    this.wake();
  }

  #process(): void {
    this.#share.request();
    if (this.#share.isWaiting) this.#readOrPause(!this.#ports.stalls.isReadingAhead);
  }

  #serve(isTurn: boolean): void {
    const { stalls, services } = this.#ports;
    if (isTurn) this.wake();
    if (stalls.isRunning() && (!stalls.isStarting || this.#early !== undefined)) {
      this.#readOrPause(!stalls.isReadingAhead);
      return;
    }
    this.#lookups.closeRounds();
    this.#lookups.resume();
    const commandsBefore = services.counters.commandsTotal;
    let hasTime = true;
    for (let steps = 1; hasTime && !this.#isClosed; steps++) {
      const hasProgressed = this.#order.hasReady ? this.#maybeStartReady() : this.#maybeAdmitNext();
      if (!hasProgressed) break;
      hasTime = steps % STEPS_PER_CHECK !== 0 || this.#share.hasTime();
    }
    const count = services.counters.commandsTotal - commandsBefore;
    if (count > 0) this.#ports.onRead(count, this.#share.waitedMs);
    this.#holdUps.update(this.#isWaitingForOrder());
    this.#readOrPause(!hasTime || this.#isHeld || this.pending > 0 || this.#isOutputBackedUp());
  }

  #maybeStartReady(): boolean {
    const ready = this.#order.takeReady(({ call }) => this.#budget.allows(call));
    if (ready === undefined) return false;
    if (this.#mayLeadBatch(ready))
      this.#ports.batches.maybeBatch(ready, this.#order.followersOf(ready.call.ticket!), this.#context);
    this.#start(ready);
    return true;
  }

  /** Client-side caching must record each read and write. */
  #mayLeadBatch({ call, claim, isBatched, runsAlone }: Step): boolean {
    if (claim === ALONE || isBatched || runsAlone || call.inputEnd <= this.#outageBytes) return false;
    if (this.#isDismissed || this.#presence.isAbandoned) return false;
    return this.session.tracking === undefined && commandsOf(call).some(mayWrite);
  }

  #maybeAdmitNext(): boolean {
    const waiting = this.#waiting;
    // The replies of a batch are in memory already, and its client must learn what it has written.
    if (!waiting[0]?.isBatched) {
      if (this.#isEnding || this.#order.isExclusive) return false;
      if (waiting.length === 0 ? !this.#parseNext() : !this.#budget.allows()) return false;
    }
    const next = waiting[0]!; // parsed above or before
    if (!this.#order.admits(next.claim)) return false;
    if (this.#running.length > 0 && next.claim === ALONE && mayChangeReplies(next.call.spec)) return false;
    this.#hasCaughtUp = next.claim.kind === "exclusive" && this.#maybeBatch(next);
    waiting.shift();
    this.#admit(next);
    return true;
  }

  /** Lets the next write take its backlog along. Returns whether that leaves none. */
  #maybeBatch(first: Step): boolean {
    const waiting = this.#waiting;
    const isLone = waiting.length === 1 && this.#parser.pendingBytes === 0;
    if ((isLone && this.#ports.batches.isIdle) || !this.#mayLeadBatch(first)) return false;
    const mayParse = ({ claim, call }: Step): boolean =>
      claim !== ALONE && call.inputEnd - first.call.inputEnd < BATCH_BYTES_MAX;
    while (mayParse(waiting.at(-1)!) && this.#parseNext());
    const batch = this.#ports.batches.maybeBatch(first, waiting.slice(1), this.#context);
    return batch !== undefined && this.#parser.pendingBytes === 0 && 2 * batch.steps.length > waiting.length;
  }

  #isWaitingForOrder(): boolean {
    if (this.#hasCaughtUp) return false;
    if (this.#order.isExclusive && this.#parser.pendingBytes > 0) return true;
    return (
      this.#waiting.length > 0 || this.#order.waitingCount >= Math.min(WAITING_HIGH, this.#window.count / 2)
    );
  }

  /** Parses one more request into `#waiting`, and returns whether there was one. */
  #parseNext(): boolean {
    if (this.pending >= this.#window.count || !this.#ports.input.mayParse(this.pending)) return false;
    if (this.#ports.services.keyspace.isFull) {
      this.#isHeld = true;
      this.#ports.hold(this);
      return false;
    }
    if (!this.#budget.allows()) return false;
    this.#parser.limits = this.session.access === undefined ? UNAUTHENTICATED_LIMITS : this.#ports.limits;
    const request = this.#early ?? this.#parser.next();
    if (request === undefined) {
      this.#isEnding = this.#isInputOver && this.#waiting.length === 0;
      return false;
    }
    if (request instanceof RequestError) {
      // Report the protocol error only after the replies to all earlier requests.
      if (this.pending > 0) return false;
      this.#writer.write(new ErrorReply(`ERR Protocol error: ${request.message}`), this.session.protocol);
      this.#isEnding = true;
      return false;
    }
    const isEarly = this.#ports.stalls.isStarting && request !== OVERSIZED && this.#intake.needsRing(request);
    this.#early = isEarly ? request : undefined;
    if (isEarly) return false;
    this.#ports.services.counters.commandsTotal++;
    const step = request === OVERSIZED ? this.#intake.refuseOversized() : this.#intake.take(request);
    step.call.inputEnd = this.#receivedBytes - this.#parser.pendingBytes;
    this.#waiting.push(step);
    // MULTI only changes how the next requests are parsed.
    if (step.call.spec.name === "multi") this.#start(step);
    return true;
  }

  #admit(step: Step): void {
    const { call, claim } = step;
    const isBehindOutage = !step.isBatched && call.inputEnd <= this.#outageBytes;
    if (isBehindOutage && isWrite(call.spec)) call.done(errorOf(notRunAfter(this.#outageReply), true));
    if (call.keyspace === this.#lookups && !step.isBatched) this.#sequence.add(call);
    // Fast path: a lone request that ends at once, such as a local read, never enters the order.
    const isLone = this.#running.length === 0;
    if (isLone && !call.isDone) this.#start(step);
    if (isLone && call.isDone) {
      this.#writeReply(call);
      if (this.#parsedCount > 0) this.#countParsed();
      return;
    }
    this.#running.push(call);
    this.#countParsed();
    if (call.isDone) return;
    call.ticket = this.#order.enter(step, claim);
    if (!isLone && call.ticket.blockers === 0) this.#start(step);
  }

  #start({ call, handler, isBatched }: Step): void {
    // The write of a batched command may be stored already.
    if (!isBatched && this.#isRefused(call)) {
      call.done(errorOf(this.#isDismissed ? notRunAfter(this.#outageReply) : ABANDONED, true));
      return;
    }
    // Nobody would get the value, and reading it would take the room of other clients.
    const run = this.#isReset && call.spec.isReadOnly ? () => null : handler;
    call.startMs = fastMonotonicMs();
    call.request.database = this.session.database;
    if (call.keyspace === this.#lookups && !isBatched) this.#sequence.start(call, run);
    else runHandler(run, call, this.#context);
  }

  #isRefused(call: Call): boolean {
    if (this.#presence.isAbandoned) return commandsOf(call).some(hasEffects);
    // Publishing needs no quorum, and all subscribers may be on this node.
    return this.#isDismissed && commandsOf(call).some(mayWrite);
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
    this.#countParsed();
  }

  #countParsed(): void {
    const count = this.#isClosed ? 0 : this.pending;
    this.#ports.input.parsedCount += count - this.#parsedCount;
    this.#parsedCount = count;
  }

  #writeReply(call: Call): void {
    this.#budget.release(call);
    this.#presence.noteAnswer(call.inputEnd);
    const { replies } = this.session;
    // CLIENT REPLY SKIP suppresses its own reply and the reply to the next request.
    if (replies === "skip next") this.session.replies = "skip";
    else if (replies === "skip") this.session.replies = "on";
    const before = this.#writer.length;
    if (replies === "on" && !this.#isReset) this.#writer.write(call.reply!, this.session.protocol);
    this.#window.answered(Math.max(call.valueBytes, this.#writer.length - before));
  }

  #readOrPause(isWaiting: boolean): void {
    if (this.#isReset || this.#isClosed) return;
    const isFull = !this.#ports.input.mayRead(this, isWaiting ? this.#parser.pendingBytes : 0);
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
    return this.#writer.length + (this.#isReset ? 0 : this.#socket.writableLength) > OUTPUT_BYTES_HIGH;
  }

  /** Writes the buffered replies to the socket, and ends a closing connection that has no requests left. */
  flush(): void {
    if (this.#isClosed) return;
    const addedBytes = this.#hasPush ? 0 : this.#writer.length;
    if (this.#isReset) this.#writer.takeParts();
    else if (this.#hasPush) this.#ports.backlog.write(this.#socket, this.#writer.take());
    else if (this.#writer.length > 0) writeParts(this.#socket, this.#writer.takeParts());
    this.#hasPush = false;
    this.#budget.noteSocket({ addedBytes, bufferedBytes: this.#isReset ? 0 : this.#socket.writableLength });
    if (!this.#isEnding || this.#running.length > 0 || this.#waiting[0]?.isBatched) return;
    if (!this.#isReset) {
      endSocket(this.#socket, ENDING_MS_MAX);
      this.#socket.unref();
    }
    this.#forget();
  }

  #closed(): void {
    // A client that closes without reading resets the connection. Without an error, this node has closed it.
    const isByClient = this.#socket.errored !== null && !this.#isClosed;
    this.#isReset = isByClient && this.#ports.input.mayKeep(this, this.#parser.pendingBytes);
    if (this.#isReset) this.#endInput();
    else this.#forget();
  }

  #forget(): void {
    const { pubSub, tracker } = this.#ports.services;
    this.#isClosed = true;
    this.#countParsed();
    this.#ports.input.release(this);
    this.#share.leave();
    this.#budget.close();
    pubSub.forget(this.session);
    if (this.session.tracking !== undefined) tracker.turnOff(this.session);
    this.#ports.onClose(this);
  }
}

/** A request such as HELLO changes how replies are written, so the earlier ones must be written first. */
function mayChangeReplies(spec: CommandSpec): boolean {
  return !isOnData(spec) && spec.name !== "ping" && spec.name !== "echo";
}

function hasEffects(command: Queued): boolean {
  return mayWrite(command) || command.spec.name.endsWith("publish");
}
