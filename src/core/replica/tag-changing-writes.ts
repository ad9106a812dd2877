// The proposals in flight on this node that build on a tagged value and drop one of its tags, such as a
// `SET XX`. No invalidation of that tag removes their result, so they must come before it. If the
// invalidation returned first, its caller could find the key absent, and the result would appear afterwards.
// Proposals that add a tag are listed too: the caller could find the old value, which would then disappear.
//
// A node therefore acknowledges an invalidation of tags only when those of its proposals have ended that
// began earlier. Later ones see the invalidation. Quorum reads during the call are safe by
// `read/quorum-read.ts`.

import type { Now } from "../state-machine.ts";

interface Waiter {
  readonly proposals: Set<object>;
  readonly then: (now: Now) => void;
}

/** Bounded by the requests in flight, and by the invalidations that arrive within one request's time. */
export class TagChangingWrites {
  readonly #inFlight = new Set<object>();
  readonly #waiters = new Set<Waiter>();

  began(proposal: object): void {
    this.#inFlight.add(proposal);
  }

  /** Does nothing for a proposal that has not begun. */
  ended(proposal: object, now: Now): void {
    if (this.#inFlight.size === 0 || !this.#inFlight.delete(proposal)) return;
    for (const waiter of this.#waiters) {
      waiter.proposals.delete(proposal);
      if (waiter.proposals.size > 0) continue;
      this.#waiters.delete(waiter);
      waiter.then(now);
    }
  }

  /** Calls `then` when the proposals now in flight have ended: at once if there are none, or no tags. */
  before({ tags }: { readonly tags: readonly unknown[] }, now: Now, then: (now: Now) => void): void {
    if (tags.length === 0 || this.#inFlight.size === 0) then(now);
    else this.#waiters.add({ proposals: new Set(this.#inFlight), then });
  }
}
