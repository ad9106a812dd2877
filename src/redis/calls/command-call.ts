// One in-flight request of a Redis client: its arguments, its keys and, once it has ended, its reply. The
// call also serves as the callback object (`Waiter`) for its own read, which saves an allocation per GET.

import type { GetReply } from "../../core/messages/replies.ts";
import type { Change } from "../../core/messages/values.ts";
import type { ReadStamp } from "../../core/read/read-stamp.ts";
import { FanOut, failureOf } from "../keyspace/fan-out.ts";
import type { Answer, Keyspace, Waiter, Wanted } from "../keyspace/keyspace.ts";
import type { Ticket } from "../order/command-order.ts";
import { type CommandSpec, isWrite } from "../protocol/command-table.ts";
import { CommandError, errorOf, replyToError } from "../protocol/errors.ts";
import { requireInt64 } from "../protocol/numbers.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import type { QueuedTransaction } from "../session/session.ts";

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
  /** For `pipelining/lookup-sequence.ts`: whether several keys took a second pass, and what one key held. */
  hasReadAgain = false;
  stamp: Partial<ReadStamp> | undefined;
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
    if (error instanceof CommandError) this.done(replyToError(error));
    else {
      onBug(error);
      this.done(new ErrorReply("ERR internal error: see the node's log", { aborts: true }));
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
    if (answer.kind === "got") {
      this.valueBytes = answer.value.length;
      this.stamp = answer;
    }
    try {
      if (this.#outcome === undefined) this.done(this.#convert!(answer));
      else this.done(this.#outcome(answer.kind === "written" ? answer.outcome : false));
    } catch (error) {
      this.done(replyToError(error));
    }
  }
}

/** Runs `start` for each item and ends the call with `combine` of all answers, or with the first failure. */
export function callAll<T>(
  call: Call,
  items: readonly T[],
  start: (item: T, waiter: Waiter) => void,
  combine: (answers: readonly Answer[]) => Reply,
): undefined {
  forAll(call, items, start, (answers) => replyWith(call, answers, combine));
}

/** Ends the call with `combine` of the answers, or with their first failure. */
export function replyWith(
  call: Call,
  answers: readonly Answer[],
  combine: (answers: readonly Answer[]) => Reply,
): void {
  const failure = failureOf(answers);
  try {
    call.done(failure === undefined ? combine(answers) : errorOf(failure, isWrite(call.spec)));
  } catch (error) {
    call.done(replyToError(error));
  }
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
