// The storage engine interface that replication uses. Nodes run `segment-store.ts`, whose tests compare it
// with a simple reference model.
//
// Rules:
// 1. A key has at most one entry: a value or a tombstone. The newest by (version, origin) wins, whatever the
//    order of arrival.
// 2. Dropping a tombstone or evicting a value *purges* the entry: the slot's floor rises to its version, and
//    an older version of an absent key is refused from then on. So a late write cannot bring back a deleted
//    value. The floor never removes an entry. `eviction/purge-log.ts` helps to tell whether an absent key
//    was purged or its write was missed.
// 3. Pinned entries, locks and the entries of running transactions are never evicted. With the policy
//    `volatile`, a value without a TTL counts as pinned. Values marked as evicted last outlast the others.
// 4. A value reads as a miss from the moment it expires. It is kept as a tombstone, without its bytes, so
//    that older writes of the key are still rejected.
// 5. Bytes, tombstones included, stay within the budget; tombstones within their share of it.
//    `unevictable-budget.ts` limits the entries of rule 3, and says which of them may overdraw the budget.
// 6. An invalidated entry (invalidation-table.ts) becomes a tombstone, even if it arrives after the rule.
//    Locks are never invalidated, and only the clear after a lost majority removes them.
// 7. The store owns its bytes. It copies its input, and a value that it returns stays unchanged for as long
//    as the caller holds it.

import type { Slot } from "../../base/ids.ts";
import type { OpenCollection } from "../collections/open-collection.ts";
import type { ValueSource } from "../collections/value-source.ts";
import type { SlotDigest } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { EntryVersion } from "./entry.ts";
import type { Fingerprints } from "./fingerprints.ts";
import type { InvalidationRules, InvalidationTable } from "./invalidation-table.ts";
import type { PackedEntry } from "./packed-entry.ts";
import type { StoreJournal } from "./store-journal.ts";
import type { UnevictableUsage } from "./unevictable-budget.ts";

/** The largest share of the memory budget that {@link Store.reserve} sets aside. */
export const RESERVED_SHARE_MAX = 0.25;

/** The largest share of the budget admitted for pinned entries (`quota/pinned-quota.ts`). */
export const PINNED_SHARE_MAX = 0.5;

export const EVICTION_POLICIES = ["all", "volatile"] as const;
/** Which entries a full node may evict: `all` that are not pinned, or only `volatile` ones (with a TTL). */
export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];

export interface MergeOptions {
  /** The entry comes from another replica, not from a client, so it does not count as a use for eviction. */
  readonly cold?: boolean;
  /** That replica also sends the key's use count, so the others need not be told that the key is idle. */
  readonly isCounted?: boolean;
  /**
   * Stores the entry even if a newer version was evicted from its hash slot. The caller must know that this
   * node missed the write, rather than evicted or deleted it.
   */
  readonly belowFloor?: boolean;
  /** The entry comes from this node's snapshot. If it is unevictable, it may overdraw the budget. */
  readonly isRestored?: boolean;
  /** The entry's value is only an outline. The result is `newer` unless the store holds the patch's base. */
  readonly patch?: Patch;
}

/**
 * The change from one version of a collection to the next (`collections/collection-patch.ts`). A write intent
 * in place and its outcome have no bytes here, because the intent contains them (`write-intents.ts`).
 */
export interface Patch {
  readonly base: EntryVersion;
  readonly bytes: Uint8Array;
}

/** A replica's refusal names a version without its origin. */
export type HeldVersion = Pick<EntryVersion, "version"> & Partial<EntryVersion>;

/** See {@link Store.changesSince}. */
export interface Changes {
  readonly entry: Entry;
  readonly delta: Uint8Array;
}

/** One version of a key, identified by the key's hash. */
export interface HashedVersion extends EntryVersion {
  readonly slot: Slot;
  /** The key's hash, from {@link Store.hashOf}. */
  readonly hash: number;
}

/** A place in a slot's hash order (`slot-walk.ts`). With the key "", it is before all keys of that hash. */
export interface WalkPosition {
  /** The key's hash, unsigned. */
  readonly hash: number;
  readonly key: string;
}

/** Selects some of a slot's entries, in hash order: those beyond a position, or those with one key hash. */
export type SlotPart = WalkPosition | { readonly onlyHash: number };

export type DroppedTombstone = Omit<Entry, "key" | "value">;

/** The outcome of {@link Store.applyPurge}. */
export type PurgeResult =
  /** The store has no entry with this key hash. */
  | { readonly status: "absent" }
  /** The version was removed, or the store has a newer version. */
  | { readonly status: "done" }
  /** Nothing was removed: the store holds an older value under `key`, or the entry may not be evicted. */
  | { readonly status: "disputed"; readonly key: string };

/** Receives the eviction events that other replicas need. Must not call back into the store. */
export interface StoreListener {
  /** Called when a value was evicted, or when `tombstone` was dropped. */
  purged(purged: HashedVersion, tombstone?: DroppedTombstone): void;
  /** Called when a read raises an entry's use count, or is the first after {@link Store.reportNextRead}. */
  used(slot: Slot, hash: number): void;
  /** An entry in the main S3-FIFO queue has a use count of 0, so it will be evicted unless it is read. */
  idle(slot: Slot, hash: number): void;
}

/** The outcome of {@link Store.merge}. */
export type MergeResult =
  /** The entry was stored, or exactly this version was already held. */
  | { readonly status: "stored" }
  /** Rejected as too old. `heldVersion` is the key's stored version or, if absent, its slot's floor. */
  | { readonly status: "newer"; readonly heldVersion: number }
  /** The entry is too large for the store, or unevictable entries leave no room for it. */
  | { readonly status: "full" };

export interface StoreStats {
  /** The number of values, including expired values that the sweep has not reached yet. */
  readonly entries: number;
  readonly tombstones: number;
  /** Memory in use for keys, values and per-entry overhead. */
  readonly bytes: number;
  readonly bytesMax: number;
  /** How many of the used bytes belong to removed entries, and can be reused. */
  readonly reclaimableBytes?: number;
  /** How many of the used bytes belong to pinned entries and locks. */
  readonly pinnedBytes?: number;
  /** The eviction policy. */
  readonly eviction?: "all" | "volatile";
  readonly evictionsTotal: number;
  /** How many of the evicted entries were collections without a TTL. */
  readonly persistentCollectionEvictionsTotal?: number;
  /** Bytes of collections in use whose decoded form was dropped for lack of room. */
  readonly displacedCollectionBytesTotal?: number;
  readonly expirationsTotal: number;
}

/** The memory that a store's current entries need. A store reuses that of removed ones only when it must. */
export function liveBytesOf({ bytes, reclaimableBytes = 0 }: StoreStats): number {
  return bytes - reclaimableBytes;
}

/** An entry without its value: the fields that can be read at a cost independent of the value's size. */
export interface EntryHead extends Omit<Entry, "value"> {
  /** Length of the value in bytes; `undefined` for a tombstone. */
  readonly size: number | undefined;
}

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

/** Observes changes to a store, to invalidate client-side caches. Must not call back into the store. */
export interface StoreWatch {
  /** Whether the slot is watched. The store checks this before each notification. */
  watches(slot: Slot): boolean;
  /** The entry was stored, replacing any previous one. A collection may be only an outline. */
  changed(slot: Slot, entry: Entry): void;
  /** The value under the key expired or was evicted. */
  gone(slot: Slot, key: string): void;
  /** Called when a clear has removed the slot's entries up to some version. */
  cleared(slot: Slot): void;
  /** Called when at least one of these rules is new. They apply to all slots, watched or not. */
  invalidated(rules: InvalidationRules): void;
}

export const NO_WATCH: StoreWatch = Object.freeze({
  watches: () => false,
  changed: () => {},
  gone: () => {},
  cleared: () => {},
  invalidated: () => {},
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
    invalidated(rules) {
      one.invalidated(rules);
      other.invalidated(rules);
    },
  };
}

/** An entry that was stored, and what it replaced. Collections may be only outlines. */
export interface StoredChange {
  readonly slot: Slot;
  readonly entry: Entry;
  /** The key's previous entry, which may be a tombstone or an expired value. */
  readonly before: Entry | undefined;
  readonly wallMs: number;
  /** Whether the entry came from another replica (repair or transfer) rather than from a client. */
  readonly isCold: boolean;
  /** Whether an earlier invalidation by tag or prefix already applies to the entry. */
  readonly isInvalidated: boolean;
}

/** Why the store removed a value without a client's write. `delete`: it was invalidated or was stale. */
export type RemovalCause = "expire" | "evict" | "delete";

/** How a tombstone came about. Replicas do not exchange that, so one that is `copied` has lost it. */
export type TombstoneCause = "deleted" | "expired" | "invalidated" | "copied";

export interface Removal {
  readonly cause: TombstoneCause;
  /** When the value expired, or else when this store removed it, in wall-clock ms. */
  readonly atMs: number;
}

/** Is told when chosen keys are stored or removed, to emit key events. Must not call back into the store. */
export interface KeyObserver {
  /** Whether the key is observed. The store checks this before it copies an entry for a notification. */
  wants(slot: Slot, key: string): boolean;
  stored(change: StoredChange): void;
  removed(slot: Slot, entry: Entry, cause: RemovalCause): void;
  /** Called when a clear has removed the slot's entries up to some version. */
  cleared(slot: Slot): void;
}

/** Receives the entries of {@link Store.pack}. An argument is valid only during the call. */
export interface EntrySink {
  /** Whether the receiver accepts no more entries. */
  readonly isFull: boolean;
  packed(entry: PackedEntry): void;
  /** Receives an entry that has no zero-copy view: a value split into chunks, or a transaction's entry. */
  entry(entry: Entry): void;
  /** If present, receives the entries that {@link Store.stream} offers. */
  streamed?(streamed: StreamedEntry): void;
}

/** An entry whose value is yet to be encoded. */
export type StreamedEntry = Omit<Entry, "value"> & { readonly value: ValueSource };

export interface Store {
  readonly eviction: EvictionPolicy;
  /** Whether rule 3 protects the entry. */
  isUnevictable(entry: Entry): boolean;
  /**
   * The entry held under `key`, be it a value, an expired value or a tombstone. Does not count as a use.
   * With `select`, the value of a collection may be only that part of it (`collections/selection.ts`).
   */
  peek(slot: Slot, key: string, select?: Uint8Array): Entry | undefined;
  /** The key's decoded collection, unless it is small. The caller must undo any change to it at once. */
  openCollection(slot: Slot, key: string): OpenCollection | undefined;
  /** Like {@link Store.peek}, if the key has a collection to encode. Later writes do not affect it. */
  stream(slot: Slot, key: string): StreamedEntry | undefined;
  /**
   * For a replica that holds `held`: the outline of a large collection, and the delta that leads to it
   * (`patch-history.ts`). `undefined` if it needs the whole value; `later` if a transaction holds the key.
   */
  changesSince(slot: Slot, key: string, held: HeldVersion): Changes | "later" | undefined;
  /** Like {@link Store.peek}, without the value. */
  head(slot: Slot, key: string): EntryHead | undefined;
  /** Whether the key's value is so large that a write intent over it can be stored in place. */
  isChunked(slot: Slot, key: string): boolean;
  /** Why and when the key became a tombstone; `undefined` if it is none. */
  removalOf(slot: Slot, key: string): Removal | undefined;
  /** The version of the key's last change that an entry with `isNoChange` has recently replaced; or 0. */
  hiddenVersionOf(key: string): number;
  /** The key's unexpired, possibly stale value; never a tombstone. Counts as a use for eviction. */
  get(slot: Slot, key: string, wallMs: number, select?: Uint8Array): Entry | undefined;
  /** A buffer from the pool for large values. It may hold old data. */
  borrow(bytes: number): Uint8Array;
  /** Hands back a value from {@link Store.get} or `borrow` that is no longer needed, for reuse. */
  giveBack(value: Uint8Array): void;
  /** Stores `entry` if it is newer than the key's current entry (last write wins). */
  merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult;

  /** Sets the listener for eviction events, replacing any previous listener. */
  listen(listener: StoreListener): void;

  /** Sets or removes the observer of keys. */
  observe(observer: KeyObserver | undefined): void;

  /** Sets or removes the journal. */
  setJournal(journal: StoreJournal | undefined): void;

  /** The 32-bit hash, signed, by which replicas name the key to each other. */
  hashOf(key: string): number;

  /** Like {@link Store.countRead}, but does not call {@link StoreListener.used}. */
  countUse(slot: Slot, hash: number): void;

  /** Counts a read of the value with that key hash, as {@link Store.get} does, to delay its eviction. */
  countRead(slot: Slot, hash: number): void;

  /**
   * The next read of this key will call {@link StoreListener.used}, which reads of a hot key usually skip.
   */
  reportNextRead(slot: Slot, hash: number): void;

  /** Like {@link Store.reportNextRead}, for all keys. Constant cost. */
  reportNextReads(): void;

  /**
   * The key hashes of the slot's values, each listed as many times as its use count (0 to 3). `after` and
   * `last` select a part of the slot; `last` needs `after`.
   */
  usedHashes(slot: Slot, after?: WalkPosition, last?: WalkPosition): readonly number[];

  /**
   * Applies an eviction that another replica reported: removes exactly that version of the key. A pinned
   * entry is removed only if `isFinal` is set, meaning that a quorum read has confirmed the eviction. A
   * stored value that is older than `purged` is kept. That value may belong to another key with the same
   * hash, or may still be current because the evicted write was never acknowledged.
   */
  applyPurge(purged: HashedVersion, isFinal: boolean): PurgeResult;

  /** Removes an outdated entry, and raises the slot's floor to its version. Other replicas are not told. */
  discard(slot: Slot, key: string): void;

  /** The highest version evicted or cleared from the hash slot, or 0. A new key needs a higher version. */
  floor(slot: Slot): number;
  /** The version up to which `clear` has removed the slot's entries; 0 for none. */
  clearedVersion(slot: Slot): number;
  /** The latest such version that followed a lost majority; 0 for none. Later clears leave it. */
  forgottenVersion(slot: Slot): number;
  /** An upper bound on the versions in the slot; 0 if the slot never had an entry. Constant cost. */
  newest(slot: Slot): number;
  /** Raises the slot's floor to at least `version`. A write of an absent key must be newer than the floor. */
  raiseFloor(slot: Slot, version: number): void;
  /**
   * Removes the slot's entries up to `version`, and rejects writes up to `version` from now on. Returns the
   * number of values removed.
   */
  clear(slot: Slot, version: number): number;
  /**
   * Iterates over the slot's values and tombstones: unordered, or a `part` of them in hash order. The
   * store must not change meanwhile.
   */
  entries(slot: Slot, part?: SlotPart): Iterable<Entry>;
  /**
   * Fast zero-copy alternative to {@link Store.entries}. Passes entries to `taker` until `taker` is full, in
   * the order of {@link Store.heads}, and returns their number. Includes invalidated entries.
   */
  pack(slot: Slot, taker: EntrySink): number;
  /**
   * Like {@link Store.pack}, for the entries that {@link Store.entries} lists beyond `after`. `taker` must
   * have room for one. Returns the key after which to resume; "" if the slot is complete.
   */
  packAfter(slot: Slot, after: WalkPosition, taker: EntrySink): string;
  /** Presizes the slot for `count` entries that are about to arrive. */
  expect(slot: Slot, count: number): void;
  /**
   * Fast path of {@link Store.merge} for snapshots and copied slots. It handles only a plain value whose key
   * is not in the store, and returns false for any other entry. It skips the check against evicted versions.
   */
  mergePacked(slot: Slot, entry: PackedEntry, wallMs: number): boolean;
  /**
   * Like {@link Store.entries}, without the values and as a reader sees them: `expiresAt` is when the value
   * becomes stale, and a negative-cache entry has no `size`. It may omit the keys without `prefix`.
   */
  heads(slot: Slot, part?: SlotPart, prefix?: string): Iterable<EntryHead>;
  /**
   * The fingerprints of the slot's entries beyond `after`, in hash order, and in batches that divide no key
   * hash. Like the digest, they ignore invalidation rules. A batch is valid until the next is read, and the
   * store must not change meanwhile.
   */
  fingerprints(slot: Slot, after: WalkPosition, wallMs: number): Iterable<Fingerprints>;
  /** The keys and versions of the slot's entries that are newer than `version`. Decodes no other entry. */
  versionsAbove(slot: Slot, version: number): Iterable<readonly [key: string, version: number]>;
  /** Like {@link Store.heads}, for the largest values in these slots (`largest-values.ts`). Bounded cost. */
  largestHeads(slots: ReadonlySet<Slot>): readonly EntryHead[];
  /** `false` until the store has held a value that takes several chunks. */
  readonly hadLargeValues?: boolean;
  /** The number of values in the slot. */
  count(slot: Slot): number;
  /** The number of values in a numbered database: in one hash slot, or in all. Constant cost. */
  countIn(database: number, slot?: Slot): number;
  /** Like {@link Store.countIn}, for values with a TTL. 0 unless the store was created to count them. */
  countExpiring(database: number, slot?: Slot): number;
  /** An order-independent digest of the slot's keys and versions, for anti-entropy. Constant cost. */
  digest(slot: Slot): SlotDigest;
  /** Like {@link digest}, but tells a value from a tombstone of the same version. */
  strictDigest(slot: Slot): SlotDigest;
  /** Removes a hash slot's entries and its eviction history, when this node stops being its replica. */
  drop(slot: Slot): void;
  /**
   * Names all slots that this node has lost, and keeps only as a source for their new replicas. Their later
   * changes go unseen, so neither a snapshot nor its journal may bring their entries back.
   */
  setFormerSlots(slots: readonly Slot[]): void;
  isFormer(slot: Slot): boolean;
  /**
   * Does at most `budget` units of maintenance: turns expired values into tombstones, drops old tombstones.
   *
   * @param versionMax The highest version that a correct clock can have issued by now.
   * @returns When to call again, in wall-clock ms; `Infinity` for never. This may be later than the next
   * expiry, because the store limits the CPU time of its scans.
   */
  sweep(wallMs: number, budget: number, versionMax?: number): number;
  /** A read-only view of the invalidation rules; {@link Store.invalidate} adds to them. */
  readonly invalidations: Omit<InvalidationTable, "add" | "scanBegan" | "maybeHold" | "scanEnded">;
  /**
   * The cutoff version that covers the entry: that of a rule, or `cleared`, that of its slot. 0 if neither
   * does, and for a tombstone. A write intent is covered if all its values are.
   */
  cutoffOf(entry: Entry, cleared: number): number;
  /** Adds invalidation rules, at a cost independent of the entries matched. Returns whether any was new. */
  invalidate(rules: InvalidationRules): boolean;
  /**
   * Sets aside `bytes` of the memory budget for data outside the store, replacing the previous amount. The
   * store frees that memory during later writes. Returns false, and changes nothing, if `bytes` exceeds
   * {@link RESERVED_SHARE_MAX} of the budget, or needs memory that unevictable entries hold.
   */
  reserve(bytes: number): boolean;
  /** Constant cost. */
  unevictableUsage(): UnevictableUsage;
  stats(): StoreStats;
}
