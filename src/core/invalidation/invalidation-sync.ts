// Tells the other nodes what was invalidated while they were not told: before anything that may make them
// answer alone.
//
// Whoever connects is told everything at once. Whoever asks whether it has missed something, or for copies of
// slots, is told first what it has not confirmed yet. So a node that was away, has restarted or has just
// joined counts for nothing before it knows what those know that it learns from; and every quorum of a slot
// includes one that knows (invalidate-task.ts).

import type { MemberId } from "../../base/ids.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { Store } from "../store/store.ts";

/** Rules in one message. */
const BATCH_MAX = 1_000;
/** Messages that wait to be confirmed. The oldest are forgotten: what they said is then told again. */
const UNCONFIRMED_MAX = 10_000;

export interface InvalidationSyncParts {
  readonly store: Store;
  readonly outbox: Outbox;
  readonly nextId: () => number;
}

/** See the top of the file. */
export class InvalidationSync {
  readonly #parts: InvalidationSyncParts;
  /** The last change that the member has confirmed, and all before it. */
  readonly #confirmed = new Map<MemberId, number>();
  readonly #unconfirmed = new Map<number, { readonly member: MemberId; readonly seq: number }>();

  constructor(parts: InvalidationSyncParts) {
    this.#parts = parts;
  }

  /** Tells the member what it may not know. Nothing where nothing was ever invalidated. */
  tell(member: MemberId): void {
    const { store, outbox, nextId } = this.#parts;
    const { seq } = store.invalidations;
    const confirmed = this.#confirmed.get(member) ?? 0;
    if (confirmed >= seq) return;
    let id = 0;
    for (const rules of store.invalidations.since(confirmed, BATCH_MAX)) {
      id = nextId();
      outbox.peer(member, { kind: "invalidate", id, ...rules });
    }
    // Messages arrive in order: who has the last one has them all.
    this.#unconfirmed.set(id, { member, seq });
    if (this.#unconfirmed.size > UNCONFIRMED_MAX) {
      const [oldest] = this.#unconfirmed.keys();
      this.#unconfirmed.delete(oldest!);
    }
  }

  /** Returns whether the answer was to something told here. */
  confirmed(member: MemberId, id: number): boolean {
    const told = this.#unconfirmed.get(id);
    if (told?.member !== member) return false;
    this.#unconfirmed.delete(id);
    this.#confirmed.set(member, Math.max(this.#confirmed.get(member) ?? 0, told.seq));
    return true;
  }

  /**
   * A link to the member opened. What was said on the one before may be lost in part, so that nothing said
   * there counts.
   */
  linked(member: MemberId): void {
    this.#forget(member);
    this.tell(member);
  }

  /** The member is another process now, and knows nothing. */
  restarted(member: MemberId): void {
    this.#forget(member);
    this.#confirmed.delete(member);
  }

  #forget(member: MemberId): void {
    for (const [id, told] of this.#unconfirmed) if (told.member === member) this.#unconfirmed.delete(id);
  }
}
