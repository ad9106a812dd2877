// One in-flight request of a Redis client: its arguments, its keys and, once it has ended, its reply. The
// call also serves as the callback object (`Waiter`) for its own read, which saves an allocation per GET.

import type { Failure, GetReply } from "../core/messages/replies.ts";
import type { Change } from "../core/messages/values.ts";
import { fastMonotonicMs } from "../io/time/clock.ts";
import { setImmediate } from "../io/time/real-timers.ts";
import type { QueuedTransaction } from "./connection/session.ts";
import type { Answer, Keyspace, Waiter, Wanted } from "./keyspace/keyspace.ts";
import type { Ticket } from "./order/command-order.ts";
import { ReadWindow } from "./order/concurrency-window.ts";
import { type CommandSpec, isWrite } from "./protocol/command-table.ts";
import { CommandError, errorOf, replyToError } from "./protocol/errors.ts";
import { requireInt64 } from "./protocol/numbers.ts";
import { ErrorReply, type Reply } from "./protocol/reply.ts";
import type { Request } from "./protocol/request.ts";

export interface CallListener {
  /** Called once, when the call has its reply. */
  callDone(call: Call): void;
}

/** Converts a successful answer into the reply. May throw a {@link CommandError}. */
type Convert = (answer: Answer) => Reply;

/** Holds one Redis request while it runs, and turns the keyspace's answer into its reply. */
export class Call implements Waiter {
  readonly spec: CommandSpec;
  readonly request: Request;
  readonly keyspace: Keyspace;
  /** For EXEC. The connection takes it when it parses the request, because a later MULTI may start first. */
  transaction: QueuedTransaction | undefined;
  /** The call's place in its connection's order. */
  ticket: Ticket<unknown> | undefined;
  /** The offset in its connection's input at which the request ends. */
  inputEnd = 0;
  /** When the command started, on a monotonic clock; `undefined` if it was refused or only queued. */
  startMs: number | undefined;
  /** Size of the values read, which may exceed the reply's size. Used to adapt the concurrency limit. */
  valueBytes = 0;
  /** What the call counts in its connection's `ReplyBudget`. */
  heldBytes = 0;
  readonly #listener: CallListener;
  #reply: Reply | undefined;
  #convert: Convert | undefined;
  #outcome: ((outcome: boolean | number) => Reply) | undefined;
  #onWritten: (() => void)[] | undefined;

  constructor(spec: CommandSpec, request: Request, keyspace: Keyspace, listener: CallListener) {
    this.spec = spec;
    this.request = request;
    this.keyspace = keyspace;
    this.#listener = listener;
  }

  /** The call's reply; `undefined` while the call is in flight. */
  get reply(): Reply | undefined {
    return this.#reply;
  }

  get isDone(): boolean {
    return this.#reply !== undefined;
  }

  /** The request's arguments. Index 0 is the command name. */
  get args(): readonly Buffer[] {
    return this.request.all;
  }

  /** Number of arguments, including the command name. */
  get count(): number {
    return this.request.length;
  }

  /** An argument as Latin-1 text, for options and numbers. */
  word(index: number): string {
    return this.request.text(index);
  }

  /** An argument in lower case, for case-insensitive options such as NX. */
  option(index: number): string {
    return this.word(index).toLowerCase();
  }

  /** The arguments from index `from` on, in lower case. */
  optionsFrom(from: number): string[] {
    return this.args.slice(from).map((_arg, index) => this.option(from + index));
  }

  /** Parses an argument as a signed 64-bit integer. @throws {CommandError} for any other text */
  integer(index: number): bigint {
    return requireInt64(this.word(index));
  }

  /**
   * Decodes an argument as a key, and adds the internal prefix of the selected database.
   * @throws {CommandError} if the key is invalid
   */
  key(index: number): string {
    return this.request.key(index);
  }

  /** The {@link Call.key} of each argument from index `from` on, and before `to`. */
  keys(from: number, to: number = this.count): string[] {
    const keys: string[] = [];
    for (let index = from; index < to; index++) keys.push(this.request.key(index));
    return keys;
  }

  /** Ends the call with this reply. Does nothing if the call has already ended. */
  done(reply: Reply): void {
    if (this.#reply !== undefined) return;
    this.#reply = reply;
    this.#listener.callDone(this);
  }

  /** Ends the call with an error. Anything other than a {@link CommandError} is a bug and goes to `onBug`. */
  fail(error: unknown, onBug: (error: unknown) => void): void {
    if (error instanceof CommandError) this.done(new ErrorReply(error.message));
    else {
      onBug(error);
      this.done(new ErrorReply("ERR internal error: see the node's log"));
    }
  }

  /** Registers `action` to run once the reply has been written. */
  onWritten(action: () => void): void {
    this.#onWritten ??= [];
    this.#onWritten.push(action);
  }

  /** Runs the {@link Call.onWritten} actions. The connection calls it after writing the reply. */
  written(): void {
    for (const action of this.#onWritten ?? []) action();
  }

  /** Copies the reply's bytes out of a reused buffer. Needed when the reply cannot be sent immediately. */
  keep(): void {
    if (this.#reply instanceof Uint8Array) this.#reply = Uint8Array.prototype.slice.call(this.#reply);
  }

  /** Reads a key, and ends the call with the reply that `convert` builds from the result. */
  get(key: string, want: Wanted, convert: (reply: GetReply) => Reply): undefined {
    this.#convert = convert as Convert;
    this.keyspace.get(key, want, this);
  }

  /** Writes a key, and ends the call with the reply that `convert` builds from the write's outcome. */
  write(key: string, change: Change, convert: (outcome: boolean | number) => Reply): undefined {
    this.#outcome = convert;
    this.keyspace.write(key, change, this);
  }

  settle(answer: Answer): void {
    if (answer.kind === "failed") {
      this.done(errorOf(answer, isWrite(this.spec)));
      return;
    }
    if (answer.kind === "got") this.valueBytes = answer.value.length;
    try {
      if (this.#outcome === undefined) this.done(this.#convert!(answer));
      else this.done(this.#outcome(answer.kind === "written" ? answer.outcome : false));
    } catch (error) {
      this.done(replyToError(error));
    }
  }
}

/** Limit on the in-flight key operations of one request. A node also limits the total over all clients. */
const IN_FLIGHT_MAX = 2_048;
/**
 * Maximum key operations that one request starts per event loop turn. Local reads complete synchronously, so
 * without this limit a huge MGET would block other clients.
 */
const STARTED_PER_TURN = 2_048;

/**
 * Slow start: a request begins with `PACE_FIRST` operations in flight. Each answer within `PROMPT_MS` allows
 * one more, and each later answer one fewer. Queueing thus stays below the replicas' timeout, beyond which
 * resends and repairs add to the load.
 */
const PACE_FIRST = 128;
const PACE_MIN = 16;
const PROMPT_MS = 40;
/** A request starts this many operations at once, whatever their answers. */
export const STARTED_AT_ONCE = 32;
/** How often {@link retryOnTimeout} runs an operation. */
const TRIES_MAX = 3;

interface FanOutOptions {
  readonly done: (answers: readonly Answer[]) => void;
  /** Selects the part of a result to keep until all results have arrived. Must copy any bytes it keeps. */
  readonly keep?: ((answer: Answer) => Answer) | undefined;
  /** Whether operations complete synchronously, as in a script. They then never yield to the event loop. */
  readonly isSynchronous?: boolean | undefined;
}

/**
 * Fan-out with bounded concurrency: runs the operations of one request, and delivers their answers in order
 * once all have arrived.
 */
class FanOut<T> {
  readonly #items: readonly T[];
  readonly #start: (item: T, waiter: Waiter) => void;
  readonly #done: (answers: readonly Answer[]) => void;
  readonly #keep: (answer: Answer) => Answer;
  readonly #perTurn: number;
  readonly #answers: Answer[] = [];
  readonly #window = new ReadWindow(IN_FLIGHT_MAX);
  #pace = PACE_FIRST;
  #started = 0;
  #settled = 0;
  /** Re-entrancy guard: true while `run` is starting operations, or has paused until the next loop turn. */
  #isStarting = false;
  #hasFailed = false;

  constructor(
    items: readonly T[],
    start: (item: T, waiter: Waiter) => void,
    { done, keep = copyOf, isSynchronous = false }: FanOutOptions,
  ) {
    this.#items = items;
    this.#start = start;
    this.#done = done;
    this.#keep = keep;
    this.#perTurn = isSynchronous ? Number.POSITIVE_INFINITY : STARTED_PER_TURN;
  }

  /** Starts as many operations as the concurrency limit allows; none after a failure. */
  run(): void {
    // Re-entrancy guard: an operation may be answered synchronously.
    if (this.#isStarting) return;
    this.#isStarting = true;
    const startedMax = this.#started + this.#perTurn;
    while (
      this.#started < this.#items.length &&
      (this.#started < STARTED_AT_ONCE ||
        this.#started - this.#settled < Math.min(this.#pace, this.#window.count)) &&
      !this.#hasFailed
    ) {
      if (this.#started === startedMax) {
        setImmediate(this.#nextTurn);
        return;
      }
      const index = this.#started++;
      const sinceMs = fastMonotonicMs();
      this.#start(this.#items[index]!, { settle: (answer) => this.#settle(index, answer, sinceMs) });
    }
    this.#isStarting = false;
    const isOver = this.#settled === this.#started;
    if (isOver && (this.#hasFailed || this.#started === this.#items.length)) this.#done(this.#answers);
  }

  readonly #nextTurn = (): void => {
    this.#isStarting = false;
    this.run();
  };

  #settle(index: number, answer: Answer, sinceMs: number): void {
    const isPrompt = fastMonotonicMs() - sinceMs < PROMPT_MS;
    this.#pace = isPrompt ? Math.min(IN_FLIGHT_MAX, this.#pace + 1) : Math.max(PACE_MIN, this.#pace - 1);
    this.#answers[index] = this.#keep(answer);
    this.#window.answered(answer.kind === "got" ? answer.value.length : 0);
    this.#settled++;
    if (answer.kind === "failed") this.#hasFailed = true;
    this.run();
  }
}

/** Copies a read result's value out of its reused buffer, so that the result can be kept for later. */
export function copyOf(answer: Answer): Answer {
  if (answer.kind !== "got" || answer.value.length === 0) return answer;
  return { ...answer, value: Uint8Array.prototype.slice.call(answer.value) };
}

/** Runs `start` for each item and ends the call with `combine` of all answers, or with the first failure. */
export function callAll<T>(
  call: Call,
  items: readonly T[],
  start: (item: T, waiter: Waiter) => void,
  combine: (answers: readonly Answer[]) => Reply,
): undefined {
  forAll(call, items, start, (answers) => {
    const failure = failureOf(answers);
    try {
      call.done(failure === undefined ? combine(answers) : errorOf(failure, isWrite(call.spec)));
    } catch (error) {
      call.done(replyToError(error));
    }
  });
}

/** Runs `start` for each item, then calls `done` with the answers. Starts no more items after a failure. */
export function forAll<T>(
  call: Call,
  items: readonly T[],
  start: (item: T, waiter: Waiter) => void,
  done: (answers: readonly Answer[]) => void,
): void {
  new FanOut(items, start, { done, isSynchronous: call.keyspace.isSynchronous }).run();
}

/**
 * Runs `start` for each item with bounded concurrency. After a failure the remaining items are not started
 * and have no answer.
 *
 * @param keep Selects what to keep of an answer until all have arrived. Must copy any bytes it keeps.
 */
export function askAll<T>(
  items: readonly T[],
  start: (item: T, waiter: Waiter) => void,
  keep?: (answer: Answer) => Answer,
): Promise<readonly Answer[]> {
  return new Promise((resolve) => new FanOut(items, start, { done: resolve, keep }).run());
}

/** Wraps an idempotent operation of a long job, so that one stall of a node does not fail the whole job. */
export function retryOnTimeout<T>(
  start: (item: T, waiter: Waiter) => void,
): (item: T, waiter: Waiter) => void {
  return (item, waiter) => {
    let tries = 1;
    let mayBeApplied = false;
    const settle = (answer: Answer): void => {
      mayBeApplied ||= mayHaveWritten(answer);
      if (answer.kind !== "failed") waiter.settle(answer);
      else if (answer.code === "ERR_TIMEOUT" && tries++ < TRIES_MAX) start(item, { settle });
      else waiter.settle(mayBeApplied ? asMaybeApplied(answer) : answer);
    };
    start(item, { settle });
  };
}

/** Returns the first failed answer, marked `applied: "maybe"` if any operation may have written. */
export function failureOf(answers: readonly Answer[]): Failure | undefined {
  const failure = answers.find((answer) => answer?.kind === "failed");
  return failure?.kind === "failed" && answers.some(mayHaveWritten) ? asMaybeApplied(failure) : failure;
}

/** Marks a failure as `applied: "maybe"`, because an earlier write of the same request has succeeded. */
export function asMaybeApplied(failure: Failure): Failure {
  return { ...failure, applied: "maybe" };
}

function mayHaveWritten(answer: Answer): boolean {
  if (answer?.kind === "failed") return answer.applied === "maybe";
  return answer?.kind === "cleared" || (answer?.kind === "written" && answer.outcome !== false);
}

/** Runs one keyspace operation and returns its answer as a promise. The hot path uses callbacks instead. */
export function ask(start: (waiter: Waiter) => void): Promise<Answer> {
  return new Promise((resolve) => {
    start({ settle: (answer) => resolve(copyOf(answer)) });
  });
}
