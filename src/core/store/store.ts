// The storage engine interface that replication uses. Nodes run `segment-store.ts`, whose tests compare it
// with a simple reference model.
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
// 6. An invalidated entry (invalidations.ts) is treated as expired, even if it arrives after the rule.
// 7. The store owns its bytes. It copies its input, and a value that it returns stays unchanged for as long
//    as the caller holds it.

import type { Slot } from "../../base/ids.ts";
import type { SlotDigest } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { EntryVersion } from "./entry.ts";
import type { InvalidationRules, Invalidations } from "./invalidations.ts";
import type { PackedEntry } from "./packed-entry.ts";

/** The largest share of the budget that {@link Store.reserve} sets aside. */
export const RESERVED_SHARE_MAX = 0.25;

/** The largest share of the budget admitted for pinned entries (`eviction/pinned-quota.ts`). */
export const PINNED_SHARE_MAX = 0.5;

export interface MergeOptions {
  /** The entry is a copy (hint, repair, transfer), not a client's write, so it does not count as a use. */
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
 * Receives the eviction events that other replicas need. Called synchronously: must not re-enter the store.
 */
export interface StoreListener {
  /** An entry was evicted, or a tombstone dropped. */
  purged(purged: HashedVersion): void;
  /** A read raised an entry's use count, or was the first since {@link Store.reportNextRead}. */
  used(slot: Slot, hash: number): void;
  /** An entry is in the main queue with a use count of 0: it will be evicted unless it is used first. */
  idle(slot: Slot, hash: number): void;
}

/** The outcome of {@link Store.merge}. */
export type MergeResult =
  /** The entry was stored, or exactly this version was already held. */
  | { readonly status: "stored" }
  /** Rejected: the held entry, or the slot's floor or cleared version, is at `heldVersion`. */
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
  /** The part of `bytes` in pinned entries and locks. Nodes up to 0.2.0 do not report it. */
  readonly pinnedBytes?: number;
  readonly evictionsTotal: number;
  readonly expirationsTotal: number;
}

/** An entry without its value: the fields that can be read at a cost independent of the value's size. */
export interface EntryHead extends Omit<Entry, "value"> {
  /** Length of the value in bytes; `undefined` for a tombstone. */
  readonly size: number | undefined;
}

/** The entry without its value. */
export function headOf(entry: Entry): EntryHead {
  return {
    key: entry.key,
    version: entry.version,
    origin: entry.origin,
    expiresAt: entry.expiresAt,
    format: entry.format,
    opClient: entry.opClient,
    opSeq: entry.opSeq,
    opAttempt: entry.opAttempt,
    size: entry.value?.length,
  };
}

/**
 * Observes changes to a store, so that cached copies can be invalidated. Called synchronously: must not
 * re-enter the store.
 */
export interface StoreWatch {
  /** Whether the slot is watched. The store checks this before each notification. */
  watches(slot: Slot): boolean;
  /** The entry was stored, replacing any previous one. */
  changed(slot: Slot, entry: Entry): void;
  /** The value under the key expired or was evicted. */
  gone(slot: Slot, key: string): void;
  /** All of the slot up to some version was removed. */
  cleared(slot: Slot): void;
}

/** Watches no slot. */
export const NO_WATCH: StoreWatch = Object.freeze({
  watches: () => false,
  changed: () => {},
  gone: () => {},
  cleared: () => {},
});

/** Combines two watches into one that notifies both. */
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

/** Receives the entries of {@link Store.pack}. An argument is valid only during the call. */
export interface EntryTaker {
  /** Whether it accepts no more entries. */
  readonly isFull: boolean;
  packed(entry: PackedEntry): void;
  /** Receives an entry that cannot be packed: a chunked value or a transaction entry. */
  entry(entry: Entry): void;
}

export interface Store {
  /** The entry held under `key`, be it a value, an expired value or a tombstone. Does not count as a use. */
  peek(slot: Slot, key: string): Entry | undefined;
  /** Like {@link Store.peek}, without the value. */
  head(slot: Slot, key: string): EntryHead | undefined;
  /**
   * The value under `key`: not a tombstone, not expired at `wallMs`; it may be stale. Counts as a use for
   * eviction.
   */
  get(slot: Slot, key: string, wallMs: number): Entry | undefined;
  /**
   * Returns a value from {@link Store.get} that is no longer referenced, so that its buffer can be reused.
   * Calling it is optional.
   */
  giveBack?(value: Uint8Array): void;
  /** Keeps `entry` if it is newer than what is held. */
  merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult;

  /** Sets the one listener. */
  listen(listener: StoreListener): void;

  /** The 32-bit hash, signed, by which replicas name the key to each other. */
  hashOf(key: string): number;

  /** Counts a use of the value with that hash, if there is one, without notifying the listener. */
  countUse(slot: Slot, hash: number): void;

  /** Counts a read of the value with that hash for eviction, as {@link Store.get} does. */
  countRead(slot: Slot, hash: number): void;

  /** Makes the next read of the value with that hash notify the listener. */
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
   * Removes a stale entry that the other replicas lack and raises the floor, without notifying the listener.
   */
  discard(slot: Slot, key: string): void;

  /** The slot's floor: a write to an absent key is rejected at or below this version. 0 for none. */
  floor(slot: Slot): number;
  /** Everything of the slot up to this version has been cleared; 0 for none. */
  clearedVersion(slot: Slot): number;
  /** At or above the version of everything the slot holds; 0 when it never held anything. Constant cost. */
  newest(slot: Slot): number;
  /** Raises the floor; lower values do nothing. */
  raiseFloor(slot: Slot, version: number): void;
  /**
   * Removes the slot's entries up to `version`, and raises the floor and the cleared version to it. Returns
   * the number of live values removed.
   */
  clear(slot: Slot, version: number): number;
  /**
   * Every entry of the slot, tombstones included, in no particular order; cost proportional to the slot. Not
   * to be interleaved with changes.
   */
  entries(slot: Slot): Iterable<Entry>;
  /**
   * Passes the slot's entries to `taker`, in the order of {@link Store.heads}, until it is full; returns how
   * many. Invalidation rules are not applied. An optional fast path, many times faster than
   * {@link Store.entries}.
   */
  pack?(slot: Slot, taker: EntryTaker): number;
  /** Presizes the slot for `count` entries that are about to arrive. */
  expect?(slot: Slot, count: number): void;
  /**
   * Fast path of {@link Store.merge} with `cold` and `belowFloor`, for a plain value under a new key. For any
   * other entry it stores nothing and returns false.
   */
  mergePacked?(slot: Slot, entry: PackedEntry, wallMs: number): boolean;
  /**
   * Like {@link Store.entries}, without values and as a reader sees them: `expiresAt` is the end of
   * freshness, and a negative-cache entry has no size.
   */
  heads(slot: Slot): Iterable<EntryHead>;
  /** Live values in the slot. */
  count(slot: Slot): number;
  /** Order-free digest of the slot's (key, version, origin), tombstones included. Constant cost. */
  digest(slot: Slot): SlotDigest;
  /** Removes the slot entirely, floors included, when this node is no longer one of its replicas. */
  drop(slot: Slot): void;
  /**
   * Does at most `budget` units of maintenance: turns expired values into tombstones and drops old ones.
   *
   * @returns When there is work again, in wall ms; `Infinity` for never. An engine that throttles its scans
   * may return a time later than the next expiry.
   */
  sweep(wallMs: number, budget: number): number;
  /** A read-only view of the invalidation rules; {@link Store.invalidate} adds to them. */
  readonly invalidations: Pick<Invalidations, "versionFor" | "since" | "seq">;
  /**
   * Invalidates the entries that match the rules, at a cost independent of their number. Returns whether any
   * rule was new.
   */
  invalidate(rules: InvalidationRules): boolean;
  /**
   * Sets aside `bytes` of the budget for the node's other data, replacing the previous reservation; later
   * writes free the space. Returns false, and changes nothing, above {@link RESERVED_SHARE_MAX} of the
   * budget.
   */
  reserve(bytes: number): boolean;
  stats(): StoreStats;
}
