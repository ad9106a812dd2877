// A batch (or group) of reads sent to one node together, with shared bookkeeping for their first attempts.
//
// Nearly every read is answered promptly by the first node asked. So each read stores only its key and IDs,
// and shares the connection, the timestamps and the timer with its batch. A read that is rejected, loses its
// connection or times out leaves the batch and becomes an ordinary call, which `retry-policy.ts` retries.
//
// Invariant: a read is pending in exactly one batch, or is a separate call, or has ended.

import type { Alarmed } from "../../../base/time/timer-wheel.ts";
import type { GetOptions, Priority } from "../contract/state-machine-types.ts";
import type { Charge } from "../flow-control/link-load.ts";
import type { NodeLink } from "../links/node-link.ts";

/** The most reads in one batch. It bounds the work when the batch times out and each read is retried. */
export const GROUP_READS_MAX = 256;

/** What the reads have in common. The charge is that of each one. */
export interface GroupPlan extends Charge {
  readonly link: NodeLink;
  readonly get: GetOptions;
  readonly priority: Priority;
  readonly deadlineMs: number;
  /** When the attempt of the group's first read times out. */
  readonly attemptEndsMs: number;
  /** When to send unanswered reads to a second replica as well (hedging); `Infinity` for never. */
  readonly hedgeAtMs: number;
}

export class ReadGroup implements Alarmed {
  readonly plan: GroupPlan;
  /** The number of reads in the group that are still unanswered. */
  size = 0;
  /** Whether some reads may have been sent here because their first replica was not connected. */
  mayHaveFailovers = false;
  /** When the group's timer fires: the earliest hedge, attempt timeout or deadline. */
  alarmMs = Number.POSITIVE_INFINITY;
  alarmPrevious: Alarmed | undefined;
  alarmNext: Alarmed | undefined;
  alarmOrder = 0;
  /** Parallel arrays with each read's request ID, key and call ID. A removed read has the call ID 0. */
  readonly #ids: number[] = [];
  readonly #keys: string[] = [];
  readonly #callIds: number[] = [];
  /** Where the next search for a request ID starts: after the last match, as most replies come in order. */
  #cursor = 0;

  constructor(plan: GroupPlan) {
    this.plan = plan;
  }

  get isFull(): boolean {
    return this.#ids.length >= GROUP_READS_MAX;
  }

  /** Adds a read. `callId` must be above 0. */
  add(id: number, key: string, callId: number): void {
    this.#ids.push(id);
    this.#keys.push(key);
    this.#callIds.push(callId);
    this.size++;
  }

  indexOf(id: number): number {
    const index = this.#ids[this.#cursor] === id ? this.#cursor : this.#ids.indexOf(id);
    this.#cursor = index + 1;
    return index;
  }

  keyAt(index: number): string {
    return this.#keys[index]!;
  }

  /** Removes an unanswered read from the group and returns its call ID. */
  take(index: number): number {
    const callId = this.#callIds[index]!;
    this.#callIds[index] = 0;
    this.size--;
    return callId;
  }

  /** The request IDs of the unanswered reads: all of them, or only those in `callIds`. */
  openIds(callIds?: ReadonlySet<number>): number[] {
    return this.#ids.filter((_, index) => {
      const callId = this.#callIds[index]!;
      return callId !== 0 && callIds?.has(callId) !== false;
    });
  }
}
