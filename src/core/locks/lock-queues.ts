// In-memory wait queues for distributed locks: when a lock is free, only the first waiter is notified.
//
// The queue only provides fairness and saves polling. A waiter takes the lock by compare-and-set, so a wrong
// or lost queue never gives a lock two holders. Each request says when its client first asked for the lock,
// and the queue is sorted by that time. So if this node fails, waiters keep their order on another node.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { QueueReply } from "../messages/replies.ts";
import type { QueueRequest } from "../messages/requests.ts";
import { LEAVE_QUEUE_MS } from "../messages/special-values.ts";
import type { ClientHandle, Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";

/** Bound on lock waiters. Past it a new waiter is answered at once, and falls back to polling. */
const WAITERS_MAX = 50_000;
const WAIT_MS_MAX = 10_000;
/** How long a notified lock waiter keeps its place in the queue, so it can take the lock or ask again. */
const GRACE_MS = 1_000;

interface Waiter {
  readonly client: ClientHandle;
  readonly tag: number;
  readonly arrivedAt: number;
  /** The request to answer; `undefined` once it is answered. */
  requestId: number | undefined;
  /** When the request times out or, once the request is answered, when the waiter leaves the queue. */
  untilMs: number;
  /** Whether the waiter was told that the lock is free. */
  isOffered: boolean;
}

export class LockQueues {
  readonly #store: Pick<Store, "peek">;
  readonly #outbox: Outbox;
  /** The wait queue of each lock that has waiters. A client appears at most once in a queue. */
  readonly #queues = new Map<string, Waiter[]>();
  #count = 0;

  constructor(store: Pick<Store, "peek">, outbox: Outbox) {
    this.#store = store;
    this.#outbox = outbox;
  }

  request(client: ClientHandle, { id, key, tag, arrivedAt, waitMs }: QueueRequest, now: Now): void {
    this.#remove(key, (waiter) => waiter.client === client && waiter.tag === tag);
    if (waitMs === LEAVE_QUEUE_MS || this.#count >= WAITERS_MAX) {
      if (waitMs !== LEAVE_QUEUE_MS) this.#outbox.overflows.add("lockWaiters");
      this.#outbox.reply(client, { kind: "queued", id, status: "behind" });
    } else {
      const untilMs = now.monoMs + Math.min(waitMs, WAIT_MS_MAX);
      const queue = this.#queues.get(key) ?? [];
      const index = queue.findLastIndex((waiter) => waiter.arrivedAt <= arrivedAt) + 1;
      queue.splice(index, 0, { client, tag, arrivedAt, requestId: id, untilMs, isOffered: false });
      this.#queues.set(key, queue);
      this.#count++;
    }
    this.#maybeOffer(key, now);
  }

  /** Handles a stored write to a lock's key: if the lock is now free, notifies the first waiter. */
  stored(key: string, now: Now): void {
    if (this.#count === 0 || !this.#queues.has(key)) return;
    // Drop waiters that were told that the lock is free. One that failed to get it will queue again.
    this.#remove(key, ({ isOffered }) => isOffered);
    this.#maybeOffer(key, now);
  }

  /** Drops a disconnected client's waiters. The next tick notifies the first waiter of each free lock. */
  closed(client: ClientHandle): void {
    for (const key of this.#queues.keys()) this.#remove(key, (waiter) => waiter.client === client);
  }

  tick(now: Now): void {
    for (const key of this.#queues.keys()) {
      this.#remove(key, ({ requestId, untilMs }) => requestId === undefined && untilMs <= now.monoMs);
      this.#maybeOffer(key, now);
      for (const [index, waiter] of (this.#queues.get(key) ?? []).entries()) {
        if (waiter.untilMs > now.monoMs) continue;
        this.#answer(waiter, index === 0 ? "first" : "behind");
        waiter.untilMs = now.monoMs + GRACE_MS;
      }
    }
  }

  #maybeOffer(key: string, now: Now): void {
    const first = this.#queues.get(key)?.[0];
    if (first?.requestId === undefined || this.#store.peek(slotOfKey(key), key)?.value !== undefined) return;
    this.#answer(first, "free");
    first.isOffered = true;
    first.untilMs = now.monoMs + GRACE_MS;
  }

  #remove(key: string, isGone: (waiter: Waiter) => boolean): void {
    const queue = this.#queues.get(key);
    if (queue === undefined || !queue.some(isGone)) return;
    for (const waiter of queue.filter(isGone)) this.#answer(waiter, "behind");
    const rest = queue.filter((waiter) => !isGone(waiter));
    this.#count -= queue.length - rest.length;
    if (rest.length === 0) this.#queues.delete(key);
    else this.#queues.set(key, rest);
  }

  #answer(waiter: Waiter, status: QueueReply["status"]): void {
    if (waiter.requestId === undefined) return;
    this.#outbox.reply(waiter.client, { kind: "queued", id: waiter.requestId, status });
    waiter.requestId = undefined;
  }
}
