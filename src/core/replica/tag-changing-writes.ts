// The writes in flight on this node that may change a key's tags. If an invalidation of such a tag returned
// before the write had ended, its caller could see something that fits neither order of the two:
//
// - The write builds on a tagged value and drops the tag, like `SET XX`. The caller could find the key
//   absent, and the result would appear afterwards.
// - The write adds the tag. The caller could find the old value, which would then disappear.
//
// A node therefore acknowledges an invalidation only when those of these writes have ended that began
// earlier. Later ones see the invalidation. Quorum reads during the call are safe by `read/quorum-read.ts`.

import type { Now } from "../state-machine.ts";
import type { InvalidationRules } from "../store/invalidation-table.ts";

interface Waiter {
  readonly writes: Set<object>;
  readonly then: (now: Now) => void;
}

/** Bounded by the requests in flight, and by the invalidations that arrive within one request's time. */
export class TagChangingWrites {
  /** The hashes of the tags that each write may add or drop. */
  readonly #inFlight = new Map<object, readonly number[]>();
  readonly #waiters = new Set<Waiter>();

  began(write: object, tags: readonly number[]): void {
    if (tags.length > 0) this.#inFlight.set(write, this.#inFlight.get(write)?.concat(tags) ?? tags);
  }

  /** Does nothing for a write that has not begun. */
  ended(write: object, now: Now): void {
    if (this.#inFlight.size === 0 || !this.#inFlight.delete(write)) return;
    for (const waiter of this.#waiters) {
      waiter.writes.delete(write);
      if (waiter.writes.size > 0) continue;
      this.#waiters.delete(waiter);
      waiter.then(now);
    }
  }

  /** Calls `then` when the writes now in flight that change one of these tags have ended. */
  before({ tags }: Pick<InvalidationRules, "tags">, now: Now, then: (now: Now) => void): void {
    const hashes = new Set(tags.map(([hash]) => hash));
    const writes = new Set<object>();
    for (const [write, changed] of this.#inFlight)
      if (changed.some((hash) => hashes.has(hash))) writes.add(write);
    if (writes.size === 0) then(now);
    else this.#waiters.add({ writes, then });
  }
}
