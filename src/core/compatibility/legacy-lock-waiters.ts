// Notifies 0.2.0 clients that wait for a distributed lock. Later clients use `locks/lock-queues.ts`. A 0.2.0
// client keeps the wait queue inside the lock's cache entry. Each waiter has its own tag, and it is a
// waiter's turn when the entry's metadata carries that tag.
//
// Notifications only reduce polling. This node's copy of the entry may be outdated, so a notified client
// still checks the lock. Clients also poll occasionally, because this node may fail or learn of a write late.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { AwaitRequest } from "../messages/requests.ts";
import type { Entry } from "../messages/values.ts";
import { bareValue, hasMetadata, tagHashesOf } from "../shared/entry-metadata.ts";
import type { ClientHandle, Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";

/** Bound on waiting lock requests. Past it a new request is answered at once. */
const WAITS_MAX = 50_000;
const WAIT_MS_MAX = 10_000;

interface Wait {
  readonly client: ClientHandle;
  readonly request: AwaitRequest;
  readonly untilMs: number;
}

/** Delays the reply to a lock waiter until it is next in line, the lock is deleted, or the wait times out. */
export class LegacyLockWaiters {
  readonly #store: Store;
  readonly #outbox: Outbox;
  /** Waiting requests by lock key, in arrival order. */
  readonly #waits = new Map<string, Wait[]>();
  #count = 0;

  constructor(store: Store, outbox: Outbox) {
    this.#store = store;
    this.#outbox = outbox;
  }

  wait(client: ClientHandle, request: AwaitRequest, now: Now): void {
    const { key, tag, waitMs } = request;
    const entry = this.#store.peek(slotOfKey(key), key);
    if (entry?.value === undefined || isTagged(entry, tag) || this.#count >= WAITS_MAX) {
      if (this.#count >= WAITS_MAX) this.#outbox.overflows.add("lockWaiters");
      this.#answer(client, request, entry);
      return;
    }
    const untilMs = now.monoMs + Math.min(waitMs, WAIT_MS_MAX);
    const waits = this.#waits.get(key) ?? [];
    waits.push({ client, request, untilMs });
    this.#waits.set(key, waits);
    this.#count++;
  }

  /** Handles a stored write to a lock's key: answers the waiter whose turn it is, or all after a delete. */
  stored(entry: Entry): void {
    if (this.#count === 0 || !this.#waits.has(entry.key)) return;
    const isOver = ({ request }: Wait) => entry.value === undefined || isTagged(entry, request.tag);
    for (const { client, request } of this.#end(entry.key, isOver)) this.#answer(client, request, entry);
  }

  closed(client: ClientHandle): void {
    for (const key of [...this.#waits.keys()]) this.#end(key, (wait) => wait.client === client);
  }

  /** Times out expired waits. Called periodically. */
  tick({ monoMs }: Now): void {
    for (const key of [...this.#waits.keys()])
      for (const { client, request } of this.#end(key, ({ untilMs }) => untilMs <= monoMs))
        this.#answer(client, request, undefined);
  }

  /** Removes and returns the waiting requests of this lock for which `isOver` is true. */
  #end(key: string, isOver: (wait: Wait) => boolean): readonly Wait[] {
    const waits = this.#waits.get(key) ?? [];
    const over = waits.filter(isOver);
    if (over.length === 0) return over;
    this.#count -= over.length;
    const rest = waits.filter((wait) => !isOver(wait));
    if (rest.length === 0) this.#waits.delete(key);
    else this.#waits.set(key, rest);
    return over;
  }

  #answer(client: ClientHandle, { id, tag }: AwaitRequest, entry: Entry | undefined): void {
    const isTurn = entry !== undefined && isTagged(entry, tag);
    const { format, value = NOTHING.value } = isTurn ? bareValue(entry) : NOTHING;
    const version = isTurn ? entry.version : 0;
    this.#outbox.reply(client, { kind: "awaited", id, isTurn, format, value, version });
  }
}

const NOTHING = Object.freeze({ format: 0, value: new Uint8Array(0) } as const);

function isTagged({ format, value }: Entry, tag: number): boolean {
  return hasMetadata(format, value) && tagHashesOf(value).includes(tag);
}
