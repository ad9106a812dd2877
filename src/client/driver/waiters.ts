// Waiters: callbacks that receive the result of a call and settle the caller's promise.

import type { CacheError } from "../../base/errors.ts";
import type { Outcome } from "../../core/messages/values.ts";
import type { CallReply, Priority } from "../core/contract/state-machine-types.ts";
import type { Decode } from "../values/value-codec.ts";

export type CallResult = CallReply | CacheError;

/** Receives the result of a call once, unless the call was cancelled. */
export interface Waiter {
  /** @default "single" */
  readonly priority?: Priority | undefined;
  /** Whether the timeout starts again while the call waits behind this client's other calls. */
  readonly isPatient?: boolean | undefined;
  /** Whether the call is part of a larger, running operation. Such a call may start during `close`. */
  readonly isSubCall?: boolean;
  /** @param address For a read: the node that answered. */
  settle(result: CallResult, address?: string): void;
  /** Called instead of `settle` when the call is cancelled. */
  cancelled?(): void;
  /** Called when a burst starts a call that it has held back. */
  launched?(): void;
}

/** How a call is scheduled. */
export type Scheduling = Pick<Waiter, "isSubCall" | "priority" | "isPatient">;

/** Settles a promise with the reply of one call. */
export class SingleWaiter implements Waiter {
  readonly isSubCall: boolean;
  readonly priority: Priority;
  readonly isPatient: boolean;
  readonly #resolve: (reply: CallReply) => void;
  readonly #reject: (error: unknown) => void;

  constructor(
    resolve: (reply: CallReply) => void,
    reject: (error: unknown) => void,
    { isSubCall = false, priority = "single", isPatient = false }: Scheduling = {},
  ) {
    this.isSubCall = isSubCall;
    this.priority = priority;
    this.isPatient = isPatient;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  settle(result: CallResult): void {
    if (result instanceof Error) this.#reject(result);
    else this.#resolve(result);
  }
}

export interface Reader {
  readonly stats: { read(isFound: boolean): void };
  readonly decode: Decode;
}

/** Settles a promise with the decoded value of one `get`. */
export class ValueWaiter implements Waiter {
  readonly #resolve: (value: unknown) => void;
  readonly #reject: (error: unknown) => void;
  readonly #reader: Reader;

  constructor(resolve: (value: unknown) => void, reject: (error: unknown) => void, reader: Reader) {
    this.#resolve = resolve;
    this.#reject = reject;
    this.#reader = reader;
  }

  settle(result: CallResult): void {
    if (result instanceof Error) {
      this.#reject(result);
      return;
    }
    this.#reader.stats.read(result.kind === "got" && result.found);
    try {
      this.#resolve(decodedValue(result, this.#reader.decode));
    } catch (error) {
      this.#reject(error);
    }
  }
}

/** Settles a promise with the outcome of one write, without the closure that a `SingleWaiter` would need. */
export class OutcomeWaiter implements Waiter {
  readonly #resolve: (outcome: Outcome) => void;
  readonly #reject: (error: unknown) => void;

  constructor(resolve: (outcome: Outcome) => void, reject: (error: unknown) => void) {
    this.#resolve = resolve;
    this.#reject = reject;
  }

  settle(result: CallResult): void {
    if (result instanceof Error) this.#reject(result);
    else this.#resolve(outcomeIn(result));
  }
}

/** Decodes the value in a `get` reply. @throws {CacheError} ERR_PROTOCOL for undecodable bytes */
export function decodedValue(reply: CallReply, decode: Decode): unknown {
  return reply.kind === "got" && reply.found ? decode(reply.format, reply.value) : undefined;
}

export function outcomeIn(reply: CallReply): Outcome {
  return reply.kind === "written" ? reply.outcome : false;
}
