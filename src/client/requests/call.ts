// The state of one call: its request, its attempts so far, and whether it may have been applied.
//
// `applied` is "no" only when that is certain, that is, when every attempt ended in "no". After an attempt
// that is unanswered, was on a broken link, or ended in "maybe", the write may have happened, or may still
// happen until its `notAfter`.

import type { Alarmed } from "../../base/alarms.ts";
import {
  type Applied,
  CacheError,
  type CacheErrorOptions,
  cacheErrorWithoutStack,
} from "../../base/errors.ts";
import { slotOfKey } from "../../base/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { FOLLOW, INVALIDATE_UP_TO, LOADS, LOCK_QUEUES, PURGES } from "../../core/capabilities.ts";
import { capabilityOfChange } from "../../core/change-capability.ts";
import type { ClientReply, Failure } from "../../core/messages/replies.ts";
import type { ClientRequest } from "../../core/messages/requests.ts";
import type { ReadMode, ReadScope } from "../../core/messages/values.ts";
import { hasMetadata } from "../../core/metadata.ts";
import type { CallRequest, GetOptions } from "../client-machine.ts";
import type { NodeLink } from "../connections/node-link.ts";
import type { List, QueuedCall } from "../flow-control/call-queue.ts";

/** One request sent to one node, not answered yet. */
export interface Attempt {
  /** The request's id on the wire: unique among all unanswered ones of this client. */
  readonly id: number;
  readonly call: Call;
  /** Which attempt of its call it is, from 1. */
  readonly number: number;
  readonly link: NodeLink;
  readonly sentMs: number;
  readonly bytes: number;
}

/**
 * `waiting` for a link, `queued` for room on one, `sent` and within its attempt's time, or in `backoff`
 * between two rounds.
 */
export type CallPhase = "waiting" | "queued" | "sent" | "backoff";

/** Attempts remembered for the message of an error; more are only counted. */
const TRAIL_MAX = 8;

export class Call implements Alarmed, QueuedCall {
  readonly id: number;
  readonly request: CallRequest;
  readonly startMs: number;
  /** Changes only when the caller extends it. */
  deadlineMs: number;
  /** The key's slot, or the first one asked about. */
  readonly slot: Slot;
  /** The only address to ask; "" for any. */
  readonly target: string;
  readonly isWrite: boolean;
  /** The operation ID, by which nodes deduplicate retries of a write; the same for all attempts. */
  readonly opSeq: number;
  phase: CallPhase = "waiting";
  isSettled = false;
  /** When the call's timer fires. */
  alarmMs = Number.POSITIVE_INFINITY;
  alarmPrevious: Alarmed | undefined;
  alarmNext: Alarmed | undefined;
  alarmOrder = 0;
  /** The latest attempt, while it is unanswered and nothing else has become of the call. */
  current: Attempt | undefined;
  /** When that attempt times out. */
  attemptEndsMs = 0;
  /** The first of the unanswered attempts, and the later ones: most calls make one, and need no list. */
  #first: Attempt | undefined;
  #others: Attempt[] | undefined;
  /** The link whose queue it is in. */
  queuedOn: NodeLink | undefined;
  /** Its place there; kept by call-queue.ts. */
  queueList: List | undefined;
  queueBefore: QueuedCall | undefined;
  queueAfter: QueuedCall | undefined;
  /** When it was queued. `queuedMs` is when its wait was last checked. */
  queuedSinceMs = 0;
  /** The number of frames that had been received when it was queued. */
  queuedAfter = 0;
  queuedMs = 0;
  attemptCount = 0;
  /** Attempts in earlier rounds. */
  attemptsBefore = 0;
  /** Links tried in this round (the first apart, as above), and rounds finished. */
  #roundFirst: NodeLink | undefined;
  #roundOthers: NodeLink[] | undefined;
  rounds = 0;
  /** Exempt from load shedding: its caller limits its own concurrency. */
  isPatient = false;
  /** The last address that rejected it as overloaded; "" for none. */
  refusedBy = "";
  /** The retry budget has already been charged for the next round. */
  isPaid = false;
  lastFailure: Failure | undefined;
  #trail: AddressFailure[] | undefined;
  #mayBeApplied = false;

  constructor(
    id: number,
    request: CallRequest,
    opSeq: number,
    times: Record<"startMs" | "deadlineMs", number>,
  ) {
    this.id = id;
    this.request = request;
    this.opSeq = opSeq;
    this.startMs = times.startMs;
    this.deadlineMs = times.deadlineMs;
    const firstSlot = "slots" in request ? request.slots[0] : undefined;
    this.slot = "key" in request ? slotOfKey(request.key) : ((firstSlot ?? 0) as Slot);
    this.target = "target" in request ? request.target : "";
    this.isWrite = WRITES.has(request.kind);
  }

  /** Unanswered attempts, in order. */
  get attempts(): readonly Attempt[] {
    const first = this.#first === undefined ? [] : [this.#first];
    return this.#others === undefined ? first : [...first, ...this.#others];
  }

  get isUnanswered(): boolean {
    return this.#first !== undefined || (this.#others?.length ?? 0) > 0;
  }

  /** An attempt has been sent: its link counts as tried. */
  addAttempt(attempt: Attempt): void {
    this.tried(attempt.link);
    if (!this.isUnanswered) {
      this.#first = attempt;
    } else {
      this.#others ??= [];
      this.#others.push(attempt);
    }
  }

  /** An attempt needs no answer any more. */
  removeAttempt(attempt: Attempt): void {
    if (this.#first === attempt) this.#first = undefined;
    else this.#others?.splice(this.#others.indexOf(attempt), 1);
  }

  /** Any unanswered attempt. */
  anyAttempt(): Attempt | undefined {
    return this.#first ?? this.#others?.[0];
  }

  /** Links tried in this round. */
  get round(): readonly NodeLink[] {
    const first = this.#roundFirst === undefined ? [] : [this.#roundFirst];
    return this.#roundOthers === undefined ? first : [...first, ...this.#roundOthers];
  }

  /** Whether the link has been tried in this round. */
  hasTried(link: NodeLink): boolean {
    return this.#roundFirst === link || this.#roundOthers?.includes(link) === true;
  }

  /** Counts the link as tried in this round. */
  tried(link: NodeLink): void {
    if (this.#roundFirst === undefined) {
      this.#roundFirst = link;
    } else {
      this.#roundOthers ??= [];
      this.#roundOthers.push(link);
    }
  }

  /** Begins a round in which nothing has been tried. */
  beginRound(): void {
    this.#roundFirst = undefined;
    this.#roundOthers = undefined;
  }

  /** The call's time limit; 0 if this process was paused past the deadline before the call started. */
  get allowedMs(): number {
    return Math.max(0, this.deadlineMs - this.startMs);
  }

  /** `undefined` for reads. */
  get applied(): Applied | undefined {
    if (!this.isWrite) return undefined;
    return this.#mayBeApplied || this.isUnanswered ? "maybe" : "no";
  }

  /** An attempt ended without success. `applied` "maybe" sticks. */
  note(address: string, outcome: string, applied: Applied): void {
    if (applied === "maybe") this.#mayBeApplied = true;
    this.#trail ??= [];
    if (this.#trail.length < TRAIL_MAX) this.#trail.push({ address, reason: outcome });
  }

  /** The error for a node's final failure reply. */
  refused(failure: Failure): CacheError {
    return new CacheError(failure.code, failure.message, this.#facts({ elsewhere: failure.elsewhere }));
  }

  /** The error at the deadline, when nodes are connected. */
  timedOut(): CacheError {
    const failure = this.lastFailure;
    const isCertain = this.applied !== "maybe";
    if (failure?.code === "ERR_NO_QUORUM" && isCertain) return this.refused(failure);
    const outcomes = describeFailures(this.#outcomes().slice(0, TRAIL_MAX));
    return cacheErrorWithoutStack(
      "ERR_TIMEOUT",
      `No success within ${Math.round(this.allowedMs)} ms (${outcomes === "" ? "never sent" : outcomes})`,
      this.#facts({}),
    );
  }

  /** The error for an overloaded node. */
  overloaded(address: string, retryAfterMs: number): CacheError {
    return cacheErrorWithoutStack(
      "ERR_OVERLOADED",
      `${address} is overloaded; try again after ${retryAfterMs} ms`,
      this.#facts({ retryAfterMs }),
    );
  }

  /** The error when no node is connected. */
  unreachable(failures: readonly AddressFailure[]): CacheError {
    return new CacheError(
      "ERR_UNREACHABLE",
      `No node could be reached within ${Math.round(this.allowedMs)} ms (${describeFailures(failures)})`,
      this.#facts({ failures }),
    );
  }

  /** The recorded failures, followed by the attempts that are still unanswered. */
  #outcomes(): readonly AddressFailure[] {
    const unanswered = this.attempts.map(({ link }) => ({ address: link.address, reason: "no answer" }));
    return [...(this.#trail ?? []), ...unanswered];
  }

  #facts(more: Record<string, unknown>): CacheErrorOptions {
    const addresses = [...new Set(this.#outcomes().map(({ address }) => address))];
    const details = { slot: this.slot, attempts: this.attemptCount, addresses, ...more };
    return this.applied === undefined ? { details } : { details, applied: this.applied };
  }
}

const WRITES: ReadonlySet<CallRequest["kind"]> = new Set([
  "write",
  "clear",
  "command",
  "release",
  "invalidateAll",
  "invalidateUpTo",
]);

/** The capability that a node needs for the request; `undefined` if every node supports it. */
export function capabilityOf(request: CallRequest): string | undefined {
  switch (request.kind) {
    case "claim":
    case "release":
    case "invalidateAll":
      return LOADS;
    case "follow":
      return FOLLOW;
    case "use":
      return PURGES;
    case "queue":
      return LOCK_QUEUES;
    case "invalidateUpTo":
      return INVALIDATE_UP_TO;
    case "write": {
      const { change } = request;
      const needed = capabilityOfChange(change);
      if (needed !== undefined) return needed;
      const isValue = change.type === "set" || change.type === "put";
      return isValue && hasMetadata(change.format, change.value) ? LOADS : undefined;
    }
    default:
      return undefined;
  }
}

/** Which replicas a read is to be answered by. */
export function scopeOf({ read, readFrom }: GetOptions, defaultRead: ReadMode): ReadScope {
  const mode = read ?? defaultRead;
  return mode === "one" && readFrom === "any" ? "any" : mode;
}

/** What goes on the wire for one attempt. */
export function buildRequest(
  call: Call,
  id: number,
  context: {
    readonly notAfter: number;
    readonly begunAt: number;
    readonly clientId: number;
    readonly read: "one" | "quorum";
    readonly write: "async" | "quorum" | "all";
    /** Whether the receiving node must decide the write itself instead of forwarding it. */
    readonly isDecidedThere: boolean;
  },
): ClientRequest {
  const { request, opSeq, attemptCount: attempt } = call;
  const { notAfter, begunAt, clientId: opClient, isDecidedThere: isDecidedHere } = context;
  switch (request.kind) {
    case "get": {
      const { key, want } = request;
      return { kind: "get", id, key, read: scopeOf(request, context.read), want, notAfter };
    }
    case "write": {
      const { kind, key, change, write = context.write } = request;
      return { kind, id, key, change, write, opClient, opSeq, attempt, isDecidedHere, notAfter, begunAt };
    }
    case "scan": {
      const { slots, after, prefix, limit, isAlone } = request;
      return { kind: "scan", id, slots, after, prefix, limit, isAlone };
    }
    case "clear":
      return { kind: "clear", id, slots: request.slots, opClient, opSeq, attempt, notAfter, begunAt };
    case "count":
      return { kind: "count", id, slots: request.slots };
    case "command":
      return { kind: "command", id, command: request.command, member: request.member };
    case "claim":
    case "queue":
    case "invalidateUpTo":
    case "invalidateAll":
      return { id, notAfter, ...request };
    case "use":
      return { kind: "use", id, keys: request.keys };
    case "follow": {
      const { ringId, term, next } = request;
      return { kind: "follow", id, ringId, term, next };
    }
    case "release": {
      const { key, version, restMs } = request;
      return { kind: "release", id, key, version, restMs };
    }
  }
}

const REPLY_KINDS = {
  get: "got",
  write: "written",
  scan: "scanned",
  clear: "cleared",
  count: "counted",
  command: "commanded",
  follow: "followed",
  claim: "claimed",
  queue: "queued",
  invalidateUpTo: "written",
  release: "cleared",
  invalidateAll: "cleared",
  use: "cleared",
} as const satisfies Record<CallRequest["kind"], ClientReply["kind"]>;

/** Whether the message is the kind of answer that the request asks for. */
export function isReplyTo(request: CallRequest, message: ClientReply): boolean {
  return message.kind === REPLY_KINDS[request.kind];
}

/** Why an address could not be reached. */
export interface AddressFailure {
  readonly address: string;
  readonly reason: string;
}

/** What happened with each address, for a message. */
export function describeFailures(failures: readonly AddressFailure[]): string {
  return failures.map(({ address, reason }) => `${address}: ${reason}`).join("; ");
}
