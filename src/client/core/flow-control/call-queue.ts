// The calls that wait for room in a link's window, in three lanes. Urgent and retried calls go first, but let
// a single call pass now and then. Single calls take turns with those of earlier bulk calls, so that they do
// not wait behind a bulk call's backlog. A bulk call never overtakes a single call.
//
// The queue uses intrusive linked lists instead of a Set. Finding the first element of a Set is slow after
// many deletions, and an overloaded client does that thousands of times a second.

import type { Priority } from "../contract/state-machine-types.ts";

/** After this many urgent calls in a row, a single call goes. Thousands of locks may be released at once. */
const URGENT_RUN_MAX = 4;

/** The fields of a `Call` that the send queue and load shedding use. */
export interface QueuedCall {
  readonly id: number;
  readonly priority: Priority;
  readonly attemptCount: number;
  readonly queuedSinceMs: number;
  readonly timeoutMs: number;
  readonly deadlineMs: number;
  queueList: List | undefined;
  queueBefore: QueuedCall | undefined;
  queueAfter: QueuedCall | undefined;
}

export class CallQueue {
  size = 0;
  readonly #lanes = { urgent: new List(), single: new List(), bulk: new List() };
  #isBulkNext = false;
  #urgentRun = 0;

  /** The next call to send; `undefined` when the queue is empty. */
  get next(): QueuedCall | undefined {
    const { urgent, single, bulk } = this.#lanes;
    if (urgent.first !== undefined)
      return this.#urgentRun < URGENT_RUN_MAX ? urgent.first : (single.first ?? urgent.first);
    if (single.first === undefined || bulk.first === undefined) return single.first ?? bulk.first;
    return this.#isBulkNext && bulk.first.id < single.first.id ? bulk.first : single.first;
  }

  get oldestSingle(): QueuedCall | undefined {
    return this.#lanes.single.first;
  }

  get newestSingle(): QueuedCall | undefined {
    return this.#lanes.single.last;
  }

  add(call: QueuedCall): void {
    if (call.queueList !== undefined) return;
    this.#lanes[call.attemptCount > 0 && call.priority === "single" ? "urgent" : call.priority].add(call);
    this.size++;
  }

  /** Does nothing for a call that is not queued. */
  delete(call: QueuedCall): void {
    const { urgent, single, bulk } = this.#lanes;
    const lane = call.queueList;
    if (lane !== single && lane !== bulk && lane !== urgent) return;
    if (lane !== urgent) this.#isBulkNext = lane === single;
    this.#urgentRun = lane === urgent ? this.#urgentRun + 1 : 0;
    lane.delete(call);
    this.size--;
  }

  takeAll(): readonly QueuedCall[] {
    const calls: QueuedCall[] = [];
    for (let call = this.next; call !== undefined; call = this.next) {
      calls.push(call);
      this.delete(call);
    }
    return calls;
  }
}

/** An intrusive doubly linked list. A call is in at most one, which its `queueList` points to. */
export class List {
  first: QueuedCall | undefined;
  last: QueuedCall | undefined;

  add(call: QueuedCall): void {
    call.queueList = this;
    call.queueBefore = this.last;
    if (this.last === undefined) this.first = call;
    else this.last.queueAfter = call;
    this.last = call;
  }

  delete(call: QueuedCall): void {
    const { queueBefore: before, queueAfter: after } = call;
    if (before === undefined) this.first = after;
    else before.queueAfter = after;
    if (after === undefined) this.last = before;
    else after.queueBefore = before;
    call.queueList = undefined;
    call.queueBefore = undefined;
    call.queueAfter = undefined;
  }
}
