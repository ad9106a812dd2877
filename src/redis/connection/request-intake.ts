// Turns a connection's parsed requests into calls, according to the state of its session: checks each one,
// queues it inside MULTI, and chooses its keyspace and its claim in the order.

import { Call, type CallListener } from "../calls/command-call.ts";
import type { Handler, Services } from "../calls/command-context.ts";
import type { Command } from "../commands/command-registry.ts";
import type { GuardedKeyspace } from "../failover/guarded-keyspace.ts";
import type { Redirects } from "../failover/redirects.ts";
import { STARTED_AT_ONCE } from "../keyspace/fan-out.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { type ClaimRules, commandClaim, NO_KEYS, transactionClaim } from "../order/command-claims.ts";
import type { Claim } from "../order/command-order.ts";
import type { Step } from "../pipelining/backlog.ts";
import { ReadAllowance, type ReadAllowancePorts } from "../pipelining/read-allowance.ts";
import { type CommandSpec, fitsArity, isOnData } from "../protocol/command-table.ts";
import { inNoDatabase, NOT_AN_INTEGER, selectError, unknownCommand, wrongArity } from "../protocol/errors.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { ErrorReply, QUEUED, type Reply } from "../protocol/reply.ts";
import { Request } from "../protocol/request.ts";
import type { RequestLimits } from "../protocol/request-parser.ts";
import { checkAccess } from "../session/authorization.ts";
import { isSubscriber, type Session, takeTransaction } from "../session/session.ts";

/** Limits on the number and total size of the commands queued between MULTI and EXEC. */
const QUEUE_MAX = 131_072;
const QUEUE_BYTES_MAX = 32 * 1024 * 1024;
const NO_AUTH = new ErrorReply("NOAUTH Authentication required.");
const LOADING = new ErrorReply("LOADING Ringhold is joining its cluster");

export interface IntakePorts extends ReadAllowancePorts {
  readonly services: Services;
  readonly limits: RequestLimits;
  /** Whether requests on different keys may take effect in any order. */
  readonly isUnordered: boolean;
  /** `undefined` if the node never answers MOVED. */
  readonly redirects: Redirects | undefined;
  commandOf(request: Request): Command | undefined;
}

/** The connection's own keyspaces, and the receiver of its calls' replies. */
export interface IntakeParts {
  readonly keyspace: GuardedKeyspace;
  readonly lookups: Keyspace;
  readonly listener: CallListener;
}

export class RequestIntake {
  readonly #session: Session;
  readonly #parts: IntakeParts;
  readonly #ports: IntakePorts;
  readonly #rules: ClaimRules;

  constructor(session: Session, parts: IntakeParts, ports: IntakePorts) {
    this.#session = session;
    this.#parts = parts;
    this.#ports = ports;
    this.#rules = { isUnordered: ports.isUnordered, scripts: ports.services.scriptCache };
  }

  refuseOversized(): Step {
    const { limits } = this.#ports;
    const bounds = `a value may have ${limits.argumentBytesMax} bytes, a request ${limits.requestBytesMax}`;
    const count = `a command may have ${limits.argumentsMax} arguments`;
    return this.#answered(
      new ErrorReply(`ERR request too large: ${bounds} (--value-bytes-max raises both); ${count}`),
    );
  }

  /** Whether the request would fail with LOADING on a node without a ring. */
  needsRing(request: Request): boolean {
    const spec = this.#ports.commandOf(request)?.spec;
    return this.#session.access !== undefined && spec !== undefined && needsRing(spec);
  }

  take(request: Request): Step {
    const command = this.#ports.commandOf(request);
    const spec = command?.spec ?? NO_SPEC;
    const isExcepted = this.#session.tracking?.isExcepted === true;
    const tracked = this.#trackedKeyspace(spec);
    this.#session.lastCommand = spec.name;
    const problem = this.#validate(command, request);
    if (command === undefined || problem !== undefined) {
      if (command !== undefined) this.#ports.services.statistics.rejected(spec);
      return this.#answered(problem ?? unknownCommand(request.all));
    }
    if (this.#session.queue !== undefined && !OUTSIDE_QUEUE.has(spec.name))
      return this.#answered(this.#enqueue(spec, request));
    const transaction = spec.name === "exec" ? takeTransaction(this.#session) : undefined;
    // The shared lookups track reads as the connection does, without the exception of CLIENT CACHING.
    const isShared = command.isLookup && (spec.hasOneKey || request.length - 1 <= STARTED_AT_ONCE);
    const keyspace =
      isShared && !isExcepted
        ? this.#parts.lookups
        : this.#parts.keyspace.forCommand(new ReadAllowance(this.#ports, transaction?.queue), tracked);
    const call = new Call(spec, request, keyspace, this.#parts.listener);
    call.transaction = transaction;
    return { call, handler: command.handler, claim: this.#claimOf(call) };
  }

  /** The step of a request that does not run. An error inside MULTI makes EXEC fail. */
  #answered(reply: Reply): Step {
    if (this.#session.queue !== undefined && reply instanceof ErrorReply) this.#session.isQueueBroken = true;
    const call = new Call(NO_SPEC, NO_REQUEST, this.#ports.services.keyspace, NO_LISTENER);
    call.done(reply);
    return { call, handler: NO_HANDLER, claim: NO_KEYS };
  }

  /** The keyspace of a connection with client-side caching; `undefined` for any other. */
  #trackedKeyspace(spec: CommandSpec): Keyspace | undefined {
    const { tracking } = this.#session;
    if (tracking === undefined) return undefined;
    const keyspace = this.#ports.services.tracker.keyspaceOf(
      this.#session,
      spec.isReadOnly || spec.name === "exec",
    );
    // CLIENT CACHING applies to the next command, or to a whole transaction.
    const isKept = spec.container === "client" || spec.name === "multi" || this.#session.queue !== undefined;
    if (!isKept || spec.name === "exec" || spec.name === "discard") tracking.isExcepted = false;
    return keyspace;
  }

  #claimOf(call: Call): Claim {
    if (call.transaction !== undefined) return transactionClaim(call.transaction, this.#rules);
    return commandClaim(call, call.keyspace === this.#parts.lookups, this.#rules);
  }

  /** Returns the error reply if the request may not run, and otherwise `undefined`. */
  #validate(command: Command | undefined, request: Request): Reply | undefined {
    const access = this.#session.access;
    if (access === undefined && !command?.spec.flags.includes("no_auth")) {
      // Close the connection after this reply. If it stayed open, an unauthenticated client could fill this
      // node's memory with NOAUTH replies that it never reads (CVE-2025-21605).
      this.#session.close();
      return NO_AUTH;
    }
    if (command === undefined) return unknownCommand(request.all);
    const { spec } = command;
    if (!fitsArity(spec, request.length)) return wrongArity(spec.name);
    if (
      this.#session.database !== 0 &&
      this.#selectError(this.#session.database) !== undefined &&
      isOnData(spec)
    )
      return inNoDatabase(this.#session.database);
    const denial = access?.grants === undefined ? undefined : checkAccess(spec, request, access);
    if (denial !== undefined) {
      this.#ports.services.onDenied(this.#session, denial.text);
      return denial;
    }
    if (isSubscriber(this.#session) && !FOR_SUBSCRIBERS.has(spec.name)) {
      return new ErrorReply(
        `ERR Can't execute '${spec.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      );
    }
    if (this.#ports.services.isLoading() && needsRing(spec)) return LOADING;
    return this.#ports.redirects?.replyTo(spec, request);
  }

  #enqueue(spec: CommandSpec, request: Request): Reply {
    const queue = this.#session.queue!;
    const bytes = request.bytes + 32 * request.length;
    if (NOT_IN_QUEUE.has(spec.name)) return new ErrorReply("ERR Command not allowed inside a transaction");
    if (spec.name === "select") {
      // Refuse an invalid SELECT here: the commands queued after it would run on the wrong database.
      const index = parseInt64(request.text(1));
      const error = index === undefined ? NOT_AN_INTEGER : this.#selectError(Number(index));
      if (error !== undefined) return new ErrorReply(error);
    }
    if (queue.length >= QUEUE_MAX || this.#session.queueBytes + bytes > QUEUE_BYTES_MAX)
      return new ErrorReply(
        `ERR a transaction may hold at most ${QUEUE_MAX} commands and ${QUEUE_BYTES_MAX} bytes`,
      );
    // Copy the arguments, so that a long-lived transaction does not keep whole input chunks in memory.
    queue.push({ spec, request: Request.of(request.all) });
    this.#session.queueBytes += bytes;
    return QUEUED;
  }

  #selectError(index: number): string | undefined {
    return selectError(index, this.#ports.services.isCluster);
  }
}

function needsRing({ name, flags, container }: CommandSpec): boolean {
  return SLOT_MAPS.has(name) || (!flags.includes("loading") && !FOR_LOADING.has(container));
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
/** Without a ring the map is empty, and a client that has taken such a map never asks again. */
const SLOT_MAPS = new Set(["cluster|slots", "cluster|shards", "cluster|nodes"]);
/** Commands that work before the node has joined the ring, in addition to those flagged `loading`. */
const FOR_LOADING = new Set(["ping", "readonly", "readwrite", "asking", "cluster", "config", "client"]);
