// One call between the moment that it is made and its result (`ordered-calls.ts`).

import type { Priority } from "../core/contract/state-machine-types.ts";
import { Ticket } from "../core/order/call-order.ts";
import { type Step, subjectOf } from "../core/order/step.ts";
import type { CallLimits } from "../driver/client-driver.ts";
import type { CallResult, Waiter } from "../driver/waiters.ts";

/** The time that a call has. The calls of a set share this object, whose deadline moves. */
export interface TimeLimit {
  /** When the call was made. */
  readonly startMs: number;
  readonly deadlineMs: number;
}

/** The bulk call or burst that a call belongs to (`paced-calls.ts`). */
export interface CallSet extends TimeLimit {
  /** @param result `undefined` for a cancelled call. */
  ended(call: OrderedCall, result: CallResult | undefined): void;
}

/** Makes the requests of a call that needs several. The call keeps its turn until the promise settles. */
export type Task = (limits: CallLimits) => Promise<CallResult>;

/** The result of a task that has none. */
export const DONE: CallResult = Object.freeze({ kind: "cleared", id: 0 });

type OnResult = (call: OrderedCall, result: CallResult, address: string | undefined) => void;

/**
 * A call is `waiting` for its turn, `checking` its entry against earlier removals, `sent` by itself, or
 * `combined` with others in one list. A removal is `failing` for a moment before it reports its error.
 */
export type Phase = "waiting" | "checking" | "sent" | "combined" | "failing";

export class OrderedCall implements Waiter {
  /** The call was made before `close`, so its requests may start during it. */
  readonly isSubCall = true;
  readonly step: Step;
  readonly ticket: Ticket<OrderedCall>;
  readonly caller: Waiter;
  readonly timeoutMs: number;
  readonly #onResult: OnResult;
  phase: Phase = "waiting";
  /** Whether the caller has its result, or has cancelled the call. */
  isSettled = false;
  /** Whether the user has set no timeout, so that an idle timeout may take its place. */
  hasDefaultTimeout = false;
  set: CallSet | undefined;
  /** Whether its set holds it back, or has done so. A `stalled` call has started, and waits for a quorum. */
  pacing: "none" | "held" | "launched" | "stalled" = "none";
  /** Whether it is a removal that timed out behind a write which may yet store a value. */
  mayBeOvertaken = false;
  /** When a removal got its turn. It is to remove what was stored until then. */
  turnMs: number | undefined;
  /** Whether its list has failed for a reason that may not be this call's. */
  mustRunAlone = false;
  /** Whether its entry has been cleared of what a failed removal left. */
  isRepaired = false;
  /** The ID of its last request; 0 if it has none. */
  callId = 0;
  /** Whether an earlier call has used up some of its timeout. */
  hasWaited = false;
  /** Whether the call before it has waited for its key, and then timed out. */
  followsTimeout = false;
  /** Its place in `WaitingCalls`; -1 if it is not there. */
  waitingIndex = -1;
  /** `undefined` for a read that has not waited: its timeout starts with its batch. */
  limit: TimeLimit | undefined;
  task: Task | undefined;
  /** While `checking`: the invalidations that were open when it began. */
  suspects: readonly Ticket<OrderedCall>[] | undefined;

  constructor(step: Step, caller: Waiter, timeoutMs: number, onResult: OnResult) {
    this.timeoutMs = timeoutMs;
    this.step = step;
    this.ticket = new Ticket<OrderedCall>(subjectOf(step), this);
    this.caller = caller;
    this.#onResult = onResult;
  }

  get priority(): Priority | undefined {
    return this.set === undefined || this.caller.priority === "urgent" ? this.caller.priority : "bulk";
  }

  get isPatient(): boolean | undefined {
    return this.set === undefined ? this.caller.isPatient : this.hasDefaultTimeout;
  }

  get isWrite(): boolean {
    const { access } = this.ticket;
    return access !== "read" && access !== "list";
  }

  /** Receives the result of the call's request. */
  settle(result: CallResult, address?: string): void {
    this.#onResult(this, result, address);
  }
}
