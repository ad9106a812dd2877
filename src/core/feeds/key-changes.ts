// Key events: turns changes in this node's store into items in the subscribers' queues (feeds).
//
// For each subscriber, only one replica reports a key's changes. That *source* is the first replica in the
// key's preference list, apart from members that the subscriber skips as unhealthy or unreachable. A store
// accepts a key's versions in ascending order, so a key's events are in order.
//
// A subscriber gets either an event for each acknowledged write, or a *gap* (a notice of missed events):
// 1. The subscriber polls every replica that it has not skipped. It reports a gap if it loses a feed, or if
//    the skipped members or the ring change (`cluster-subscription.ts`).
// 2. A client that writes directly to the replicas waits for the first replica.
// 3. A coordinator is a replica too. If it acknowledges a write that the source may lack, it queues a gap in
//    its own feed.
// 4. A source that is still copying a slot's data reports a gap, because a copy omits overwritten writes.
//
// Concurrent writes may replace each other before they reach the source, and then share one event.
// Rejected alternative: reusing the near cache's change log. It has only key hashes, and every subscriber
// would have to scan the changes of all keys.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { MemberId, Slot } from "../../base/ids.ts";
import { isShortenedKey } from "../../base/keys/redis-key-encoding.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import { collectionKindOf, packRecords } from "../collections/collection-format.ts";
import { type FeedItem, GAP } from "../messages/subscriptions.ts";
import { type Content, type Entry, VALUE_FORMAT } from "../messages/values.ts";
import { FOUND_OWN_VALUE } from "../replica/compute-write-effect.ts";
import {
  appendixOf,
  bareValue,
  hasMetadata,
  isNegativeOrPlaceholder,
  withMetadata,
} from "../shared/entry-metadata.ts";
import { FOUND_NOTHING, isExpired, isPrepared } from "../store/entry.ts";
import type { KeyObserver, RemovalCause, Store, StoredChange } from "../store/store.ts";
import { isCommittedWrite, isSettledFrom, readPrepared } from "../store/write-intents.ts";
import type { Feed, SubscriberQueues } from "./subscriber-queues.ts";
import { effectsOf, withEffects } from "./write-effects.ts";

export interface KeyChangesParts {
  readonly view: ClusterView;
  readonly slots: SlotStates;
  readonly store: Store;
  readonly feeds: SubscriberQueues;
}

/** Queues an event for each change of a watched key. The store calls it only while keys are watched. */
export class KeyChanges implements KeyObserver {
  readonly #parts: KeyChangesParts;

  constructor(parts: KeyChangesParts) {
    this.#parts = parts;
  }

  wants(slot: Slot, key: string): boolean {
    return this.#sourcedHere(slot, key).length > 0;
  }

  stored(change: StoredChange): void {
    const { slot, entry, before, isCold } = change;
    const feeds = this.#sourcedHere(slot, entry.key);
    const types = isCold && this.#parts.slots.isWarming(slot) ? (["gap"] as const) : eventsOf(change);
    // An event needs the collection type and, for a very long key, the full key. Both are stored in the
    // value. A delete has no value, so use the value that it replaces.
    const visible = visibleOf(entry);
    const content = hasValue(visible) || before === undefined ? visible : visibleOf(before);
    const old = before && visibleOf(before);
    const live = old !== undefined && hasValue(old) && !isExpired(old, change.wallMs) ? old : undefined;
    for (const type of types) {
      const isNamed = type === "set" && feeds.some(({ plan }) => plan.type === "keyspace");
      const effects = isNamed ? effectsOf(entry, live) : 0;
      this.#parts.feeds.push(feeds, itemOf({ type, effects }, entry, content));
    }
  }

  removed(slot: Slot, entry: Entry, cause: RemovalCause): void {
    const content = visibleOf(entry);
    if (hasValue(content))
      this.#parts.feeds.push(
        this.#sourcedHere(slot, entry.key),
        itemOf({ type: cause, effects: 0 }, entry, content),
      );
  }

  cleared(slot: Slot): void {
    const { feeds } = this.#parts;
    const isAffected = ({ plan }: Feed): boolean => plan.type !== "key" || slotOfKey(plan.name) === slot;
    feeds.push([...feeds.index.watching].filter(isAffected), GAP);
  }

  /**
   * Called when this node, as the coordinator, acknowledges a write. If the replica that reports the key to a
   * subscriber may lack the write, this node tells that subscriber that it may have missed events.
   */
  acknowledged(
    slot: Slot,
    entry: Pick<Entry, "key" | "version">,
    round?: { hasStored(member: MemberId): boolean },
  ): void {
    const { feeds, store, view } = this.#parts;
    if (feeds.index.watching.size === 0) return;
    const missed = feeds.index.ofKey(entry.key).filter((feed) => {
      const source = this.#sourceOf(slot, feed);
      if (source !== undefined && round?.hasStored(source) === true) return false;
      return source !== view.self || (store.head(slot, entry.key)?.version ?? 0) < entry.version;
    });
    feeds.push(missed, GAP);
  }

  #sourcedHere(slot: Slot, key: string): readonly Feed[] {
    const { feeds, view } = this.#parts;
    return feeds.index.ofKey(key).filter((feed) => this.#sourceOf(slot, feed) === view.self);
  }

  #sourceOf(slot: Slot, { plan }: Feed): MemberId | undefined {
    return this.#parts.view.ring?.preferenceList(slot).find((member) => !plan.skipped.includes(member));
  }
}

/**
 * Builds the queue item for a key event. Its payload omits the value's data. It holds only what a Redis
 * keyspace notification needs: the collection type, the write's effects, and a long key in full.
 */
function itemOf(
  { type, effects }: Pick<FeedItem, "type"> & { readonly effects: number },
  { key, version }: Entry,
  content: Content,
): FeedItem {
  if (type === "gap") return GAP;
  const format = VALUE_FORMAT.msgpack;
  const kind = collectionKindOf(bareValue(content));
  let payload = withEffects(kind === undefined ? GAP.payload : packRecords(kind, []), effects);
  if (isShortenedKey(key) && hasMetadata(content.format, content.value))
    payload = withMetadata(payload, format, {
      staleMs: 0,
      loadMs: 0,
      tags: [],
      longKey: appendixOf(content.value),
    });
  return { type, key, version, format, payload };
}

/** The events that a subscriber gets when `entry` replaces `before` in the store, in order. */
function eventsOf({ entry, before, wallMs, isCold, isInvalidated }: StoredChange): FeedItem["type"][] {
  if (before !== undefined && isPrepared(before)) {
    // A transaction's uncommitted write was overwritten before this node learned whether it committed. Tell
    // the subscriber that it may have missed an event.
    if (!isSettledFrom(entry, before) && !isSameTransaction(entry, before)) return ["gap"];
    if (entry.value !== undefined && !isCommittedWrite(entry, before)) return [];
  }
  const old = before && visibleOf(before);
  const events: FeedItem["type"][] = [];
  const hadValue = old !== undefined && hasValue(old);
  // An expired value stays in the store until the background cleanup or a write removes it.
  const wasExpired = hadValue && isExpired(old, wallMs);
  if (isPrepared(entry)) return hadValue && !hasValue(visibleOf(entry)) ? ["expire"] : [];
  if (wasExpired) events.push("expire");
  if (hasValue(entry)) {
    events.push("set");
    if (isExpired(entry, wallMs)) events.push("expire");
    else if (isInvalidated) events.push("delete");
  } else if (hadValue ? !wasExpired : isDeleteOfMissedValue(entry, before, isCold)) {
    events.push("delete");
  }
  return events;
}

/**
 * Whether the entry is a client's delete of a value that this replica never received. Tombstones that only
 * clean up after a `getOrSet` load or a transaction do not count.
 */
function isDeleteOfMissedValue(entry: Entry, before: Entry | undefined, isCold: boolean): boolean {
  const isDelete = entry.value === undefined && entry.format !== FOUND_NOTHING;
  return isDelete && !isCold && (before?.value === undefined || entry.format === FOUND_OWN_VALUE);
}

/** Whether both entries are uncommitted writes of the same transaction. */
function isSameTransaction(entry: Entry, before: Entry): boolean {
  return isPrepared(entry) && readPrepared(entry.value).record === readPrepared(before.value).record;
}

/** The entry's content as clients see it. While a transaction is uncommitted, that is the old value. */
function visibleOf(entry: Entry): Content {
  return isPrepared(entry) ? readPrepared(entry.value).before : entry;
}

function hasValue(content: Content): boolean {
  return content.value !== undefined && !isNegativeOrPlaceholder(content);
}
