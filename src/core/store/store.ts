// What the replication layer needs from a store of entries. Nodes use `segment-store.ts`; its tests compare
// it with an obvious one.
//
// Rules:
// 1. A key has at most one entry: a value or a tombstone. The newest by (version, origin) wins, whatever the
//    order of arrival.
// 2. Dropping a tombstone or evicting a value *purges* the entry: the slot's floor rises to its version, and
//    an older version of an absent key is refused from then on. So a late write cannot bring back a deleted
//    value. The floor never removes an entry; `purge/purge-log.ts` decides what an absent key means.
// 3. Pinned entries, locks and the entries of running transactions are never evicted.
// 4. An expired entry is a miss from its instant on. It is kept as a tombstone, without its bytes, because
//    its version still has to win.
// 5. Bytes, tombstones included, stay within the budget; tombstones within their share of it.
// 6. What was invalidated (invalidations.ts) is as if it had expired, also when it comes later.
// 7. The store owns its bytes. It copies what it is given, and what it hands out stays as it is for as long
//    as somebody holds it.

import type { Slot } from "../../base/ids.ts";
import type { SlotDigest } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { EntryVersion } from "./entry.ts";
import type { InvalidationRules, Invalidations } from "./invalidations.ts";
import type { PackedEntry } from "./packed-entry.ts";

/** The most of the budget that {@link Store.reserve} leaves to others. */
export const RESERVED_SHARE_MAX = 0.25;

/** The most of the budget that is admitted for pinned entries (`eviction/pinned-quota.ts`). */
export const PINNED_SHARE_MAX = 0.5;

export interface MergeOptions {
  /** The entry is a copy (hint, repair, transfer), not a caller's write: storing it is no use of the key. */
  readonly cold?: boolean;
  /** Stores the entry although the floor covers it: the caller has checked that it is not stale. */
  readonly belowFloor?: boolean;
}

/** One version of a key, identified by the key's hash. */
export interface HashedVersion extends EntryVersion {
  readonly slot: Slot;
  /** {@link Store.hashOf} the key. */
  readonly hash: number;
}

/** The outcome of {@link Store.applyPurge}. */
export type PurgeResult =
  /** Nothing is held under the hash. */
  | { readonly status: "absent" }
  /** The version was removed, or a newer one is held. */
  | { readonly status: "done" }
  /** An older value, or the same version pinned, is still held under `key`. */
  | { readonly status: "disputed"; readonly key: string };

/**
 * Receives what the other replicas have to be told. Called within the store's calls: must not use the store.
 */
export interface StoreListener {
  /** An entry was evicted, or a tombstone dropped. */
  purged(purged: HashedVersion): void;
  /** A read raised an entry's use count, or was the first since {@link Store.reportNextRead}. */
  used(slot: Slot, hash: number): void;
  /** An entry is in the main queue with a use count of 0: it is evicted unless it is used before its turn. */
  idle(slot: Slot, hash: number): void;
}

/** The outcome of {@link Store.merge}. */
export type MergeResult =
  /** Held now; also when exactly this version was held already. */
  | { readonly status: "stored" }
  /**
   * Something newer is held, or the slot's floor or cleared version forbids it: `heldVersion` says how new.
   */
  | { readonly status: "newer"; readonly heldVersion: number }
  /** The entry alone is larger than the store's budget allows. */
  | { readonly status: "full" };

export interface StoreStats {
  /** Live values (expired ones not yet noticed included). */
  readonly entries: number;
  readonly tombstones: number;
  /** Bytes accounted for: keys, values, per-entry overhead. */
  readonly bytes: number;
  readonly bytesMax: number;
  /** Of `bytes`: pinned entries and locks. Nodes of 0.2.0 and before do not say. */
  readonly pinnedBytes?: number;
  readonly evictionsTotal: number;
  readonly expirationsTotal: number;
}

/** An entry without its bytes: what can be told at a cost that does not grow with the value. */
export interface EntryHead extends Omit<Entry, "value"> {
  /** Length of the value in bytes; `undefined` for a tombstone. */
  readonly size: number | undefined;
}

/**
 * Wants to know what changes in a store, so that what was read from it can be taken back. Called within the
 * store's calls, so it must not use the store.
 */
export interface StoreWatch {
  /** Whether anybody watches the slot. Asked before anything is told of it, once for each change. */
  watches(slot: Slot): boolean;
  /** The entry is held now, in place of whatever was. */
  changed(slot: Slot, entry: Entry): void;
  /** The value under the key expired or was evicted. */
  gone(slot: Slot, key: string): void;
  /** All of the slot up to some version was removed. */
  cleared(slot: Slot): void;
}

/** Nobody watches. */
export const NO_WATCH: StoreWatch = Object.freeze({
  watches: () => false,
  changed: () => {},
  gone: () => {},
  cleared: () => {},
});

/** Tells two of them. */
export function watchBoth(one: StoreWatch, other: StoreWatch): StoreWatch {
  return {
    watches: (slot) => one.watches(slot) || other.watches(slot),
    changed(slot, entry) {
      if (one.watches(slot)) one.changed(slot, entry);
      if (other.watches(slot)) other.changed(slot, entry);
    },
    gone(slot, key) {
      if (one.watches(slot)) one.gone(slot, key);
      if (other.watches(slot)) other.gone(slot, key);
    },
    cleared(slot) {
      if (one.watches(slot)) one.cleared(slot);
      if (other.watches(slot)) other.cleared(slot);
    },
  };
}

/** Takes entries out of a store. What it is handed is good until it returns. */
export interface EntryTaker {
  /** Whether it takes no more. */
  readonly isFull: boolean;
  packed(entry: PackedEntry): void;
  /** One that does not lie in one piece, or is about a transaction. */
  entry(entry: Entry): void;
}

export interface Store {
  /** The entry held under `key`, be it a value, an expired value or a tombstone. Does not count as a use. */
  peek(slot: Slot, key: string): Entry | undefined;
  /** What {@link Store.peek} answers, without the bytes. */
  head(slot: Slot, key: string): EntryHead | undefined;
  /**
   * The value under `key`: not a tombstone, not expired at `wallMs`; it may be stale. Counts as a use for
   * eviction.
   */
  get(slot: Slot, key: string, wallMs: number): Entry | undefined;
  /**
   * Takes back a value that {@link Store.get} answered and nobody holds any more. Its memory may serve for
   * the next one. Need not be called.
   */
  giveBack?(value: Uint8Array): void;
  /** Keeps `entry` if it is newer than what is held. */
  merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult;

  /** Sets the one listener. */
  listen(listener: StoreListener): void;

  /** The 32-bit hash, signed, by which replicas name the key to each other. */
  hashOf(key: string): number;

  /** Counts a use of the value with that hash, if there is one. The listener is not told. */
  countUse(slot: Slot, hash: number): void;

  /** Does what {@link Store.get} does for eviction, for the value with that hash. */
  countRead(slot: Slot, hash: number): void;

  /** The listener is told of the next read of the value with that hash. */
  reportNextRead(slot: Slot, hash: number): void;

  /** The same for all values. Constant cost. */
  reportNextReads(): void;

  /** The hashes of the slot's values, each as often as its use count. */
  usedHashes(slot: Slot): readonly number[];

  /**
   * Applies another replica's purge: exactly that version is purged here too. An older value stays, because
   * the hash may be another key's and the purged version may never have been acknowledged.
   *
   * @param isFinal Whether the version is purged even if it is pinned
   */
  applyPurge(purged: HashedVersion, isFinal: boolean): PurgeResult;

  /**
   * Removes a stale entry that the other replicas do not have, and raises the floor. The listener is not
   * told.
   */
  discard(slot: Slot, key: string): void;

  /** The highest version that an absent key of the slot may not be at or below; 0 for none. */
  floor(slot: Slot): number;
  /** Everything of the slot up to this version has been cleared; 0 for none. */
  clearedVersion(slot: Slot): number;
  /** At or above the version of everything the slot holds; 0 when it never held anything. Constant cost. */
  newest(slot: Slot): number;
  /** Raises the floor; lower values do nothing. */
  raiseFloor(slot: Slot, version: number): void;
  /**
   * Removes everything of the slot up to `version`, raises the floor to it and remembers it as cleared.
   * Returns how many live values went.
   */
  clear(slot: Slot, version: number): number;
  /**
   * Every entry of the slot, tombstones included, in no particular order; cost proportional to the slot. Not
   * to be interleaved with changes.
   */
  entries(slot: Slot): Iterable<Entry>;
  /**
   * Hands over the entries of the slot, in the order of {@link Store.heads}, until the taker is full; returns
   * how many. What was invalidated is as it was. Many times as fast as {@link Store.entries}, where there is
   * such a way.
   */
  pack?(slot: Slot, taker: EntryTaker): number;
  /** So many entries are about to come to the slot: what they need is got ready at once. */
  expect?(slot: Slot, count: number): void;
  /**
   * Does as {@link Store.merge} with `cold` and `belowFloor`, for a value that is new to the store and simple
   * to store. Returns false for others, and has done nothing then.
   */
  mergePacked?(slot: Slot, entry: PackedEntry, wallMs: number): boolean;
  /**
   * What {@link Store.entries} yields, without the bytes, and as a reader finds it: until when it is fresh,
   * and no size where it stands for nothing.
   */
  heads(slot: Slot): Iterable<EntryHead>;
  /** Live values in the slot. */
  count(slot: Slot): number;
  /** Order-free digest of the slot's (key, version, origin), tombstones included. Constant cost. */
  digest(slot: Slot): SlotDigest;
  /** Forgets the slot altogether, floors included: this node is no replica of it any more. */
  drop(slot: Slot): void;
  /**
   * Does at most `budget` units of upkeep: turns expired values into tombstones, and drops old tombstones.
   *
   * @returns When there is work again, in wall ms; `Infinity` for never. An engine that rests between two
   * looks may name a later time than something falls due.
   */
  sweep(wallMs: number, budget: number): number;
  /** What was invalidated, to be looked at; {@link Store.invalidate} adds to it. */
  readonly invalidations: Pick<Invalidations, "versionFor" | "since" | "seq">;
  /**
   * From now on the entries that the rules name are over. Costs the same for one entry and for a million.
   * Returns whether that was news.
   */
  invalidate(rules: InvalidationRules): boolean;
  /**
   * Leaves `bytes` of the budget to what the node keeps beside its entries, instead of what it left before;
   * the writes that follow make the room. Returns false, and changes nothing, for more than
   * {@link RESERVED_SHARE_MAX} of the budget.
   */
  reserve(bytes: number): boolean;
  stats(): StoreStats;
}
