// Change log for near-cache invalidation (`client/features/near`). Each client polls for the changes since
// its previous poll. So nodes keep no per-client state, the cost of a write does not depend on the number of
// clients, and a slow client does not delay the others.
//
// A change is logged as the hash of its key, and only for slots whose first replica is this node. An
// invalidation is logged as its tag or prefix. An event that the log cannot express starts a new *term*
// (epoch): a ring change, a cleared slot, or an overflow between two polls. A client cannot trust values that
// it read in an earlier term.

import type { Hashes } from "../../base/hashing/hash.ts";
import type { RingId, Slot } from "../../base/ids.ts";
import { FOLLOWED_MAX, RULES_MAX } from "../messages/limits.ts";
import type { FollowReply } from "../messages/replies.ts";
import type { FollowRequest } from "../messages/requests.ts";
import type { InvalidationRules } from "./invalidation-table.ts";
import type { StoreWatch } from "./store.ts";

/** Capacity of the log. After this many changes without a poll, logging stops and the buffer is freed. */
const CHANGES_MAX = 65_536;
/** Invalidations in the log. A client that has missed more starts over. One reply holds them all. */
const LOGGED_RULES_MAX = RULES_MAX;

/** If this node's data may be staler than this, it answers a near cache's poll with `behind`. */
const AGE_MS_MAX = 60_000;

/** What a node must know, besides its change log, to answer a near cache's poll for changed keys. */
export interface PollState {
  readonly ringId: RingId | "";
  /** How stale this node's data may be: the time since it last knew that it had missed no write. */
  readonly ageMs: number;
  /** Keys of in-flight transactions, which may have changed without this node knowing yet. */
  readonly unsettled: readonly string[];
  /** Whether this node is the slot's first replica. */
  isFirst(slot: Slot): boolean;
}

/** Records the hashes of changed keys in a circular buffer and answers the polls of near caches. */
export class ChangeLog implements StoreWatch {
  /** How many polls found more changes than fit in a reply. */
  overflowsTotal = 0;
  readonly #hashes: Hashes;
  #term: number;
  /** Whether a client has been told the current term. */
  #isTermKnown = false;
  /** Circular buffer of key hashes; empty while no client polls. */
  #changes = new Uint32Array(0);
  /** The total number of changes logged, which is also the position of the next change. */
  #count = 0;
  /** Invalidated tags (as hashes) and prefixes by their position in the log, oldest first. */
  readonly #rules = new Map<number, number | string>();
  /** The position from which {@link #rules} is complete. */
  #rulesFrom = 0;
  #polledAt = 0;
  #isFirst: PollState["isFirst"] = () => false;

  /** @param term The log's first epoch number. It must differ from the one used before a restart. */
  constructor(hashes: Hashes, term: number) {
    this.#hashes = hashes;
    this.#term = term;
  }

  answer({ id, ringId, term, next }: FollowRequest, standing: PollState): FollowReply {
    if (this.#changes.length === 0) this.#changes = new Uint32Array(CHANGES_MAX);
    this.#isFirst = standing.isFirst;
    this.#polledAt = this.#count;
    this.#isTermKnown = true;
    const missed = this.#count - next;
    const { unsettled } = standing;
    const reply = { kind: "followed", id, term: this.#term, next: this.#count } as const;
    const isOverflow =
      term === this.#term && (missed + unsettled.length > FOLLOWED_MAX || next < this.#rulesFrom);
    if (isOverflow) this.overflowsTotal++;
    if (term !== this.#term || missed < 0 || isOverflow)
      return { status: "lost", ageMs: 0, changed: [], ...reply };
    const changes = this.#changesFrom(next, unsettled);
    const { ageMs } = standing;
    if (ageMs > AGE_MS_MAX || ringId !== standing.ringId)
      return { status: "behind", ageMs: 0, ...changes, ...reply };
    return { status: "current", ageMs: Math.ceil(ageMs), ...changes, ...reply };
  }

  /** Starts a new term (epoch) of the log, so that clients discard their near caches. */
  restart(): void {
    // A clear calls this once for each slot, and a term has 32 bits on the wire. 0 means none.
    if (this.#isTermKnown) this.#term = (this.#term % 0xffff_ffff) + 1;
    this.#isTermKnown = false;
  }

  watches(slot: Slot): boolean {
    return this.#changes.length > 0 && this.#isFirst(slot);
  }

  changed(_slot: Slot, { key }: { readonly key: string }): void {
    this.gone(_slot, key);
  }

  gone(_slot: Slot, key: string): void {
    this.#changes[this.#count % CHANGES_MAX] = this.#hashes.hash32(key);
    this.#advance();
  }

  cleared(): void {
    this.restart();
  }

  invalidated({ tags, prefixes, taggedVersion }: InvalidationRules): void {
    if (this.#changes.length === 0) return;
    if (taggedVersion > 0) this.restart();
    for (const [name] of [...tags, ...prefixes]) {
      this.#rules.set(this.#count, name);
      this.#advance();
    }
    for (const position of this.#rules.keys()) {
      if (this.#rules.size <= LOGGED_RULES_MAX) return;
      this.#rules.delete(position);
      this.#rulesFrom = position + 1;
    }
  }

  #advance(): void {
    if (++this.#count - this.#polledAt < CHANGES_MAX) return;
    this.#changes = new Uint32Array(0);
    this.restart();
  }

  #changesFrom(next: number, unsettled: readonly string[]): Pick<FollowReply, "changed" | "invalidated"> {
    const changed = unsettled.map((key) => this.#hashes.hash32(key));
    const tags: number[] = [];
    const prefixes: string[] = [];
    for (let position = next; position < this.#count; position++) {
      const rule = this.#rules.get(position);
      if (rule === undefined) changed.push(this.#changes[position % CHANGES_MAX]!);
      else if (typeof rule === "number") tags.push(rule);
      else prefixes.push(rule);
    }
    return tags.length + prefixes.length === 0 ? { changed } : { changed, invalidated: { tags, prefixes } };
  }
}
