// The queue of calls that wait because a connection has too many requests in flight. Retries go first, so
// that a rejected call does not wait through the whole queue again. Other calls are first in, first out.
//
// The queue uses intrusive linked lists instead of a Set. Finding the first element of a Set is slow after
// many deletions, and an overloaded client does that thousands of times a second.

/** The fields of a `Call` that the send queue and load shedding use. */
export interface QueuedCall {
  readonly id: number;
  readonly attemptCount: number;
  readonly queuedSinceMs: number;
  readonly queuedAfter: number;
  queueList: List | undefined;
  queueBefore: QueuedCall | undefined;
  queueAfter: QueuedCall | undefined;
}

export class CallQueue {
  readonly #fresh = new List();
  readonly #repeated = new List();

  get size(): number {
    return this.#fresh.size + this.#repeated.size;
  }

  /** The next call to send; `undefined` when the queue is empty. */
  get next(): QueuedCall | undefined {
    return this.#repeated.first ?? this.#fresh.first;
  }

  /** The longest-waiting call that is not a retry; `undefined` if there is none. */
  get oldest(): QueuedCall | undefined {
    return this.#fresh.first;
  }

  get newest(): QueuedCall | undefined {
    return this.#fresh.last;
  }

  add(call: QueuedCall): void {
    (call.attemptCount > 0 ? this.#repeated : this.#fresh).add(call);
  }

  delete(call: QueuedCall): void {
    if (call.queueList === this.#fresh) this.#fresh.delete(call);
    else if (call.queueList === this.#repeated) this.#repeated.delete(call);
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
  size = 0;

  add(call: QueuedCall): void {
    if (call.queueList !== undefined) return;
    call.queueList = this;
    call.queueBefore = this.last;
    if (this.last === undefined) this.first = call;
    else this.last.queueAfter = call;
    this.last = call;
    this.size++;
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
    this.size--;
  }
}
