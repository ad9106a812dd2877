// The one budget for everything that cannot be evicted: pinned entries, locks, write intents and commit
// records, whether a write, a slot copy or a snapshot brings them. Each kind may grow until their sum reaches
// its share of the memory. The shares are staggered, so that:
//
// 1. A replica stores what a coordinator has admitted, although each sees a slightly different sum.
// 2. Transactions leave room for pinned entries, and both leave room for locks.
// 3. A store that copies have filled still runs small transactions, which may be the ones that delete.
// 4. The rest of the memory serves evictable entries, load placeholders and tombstones.
//
// Three things are *owed*, because refusing them loses data or keeps memory from being freed: a commit
// record, a new version of an unevictable entry, and what the node's snapshot holds. They are stored beyond
// those shares. If no segment can be freed for them, the store overdraws its memory, and repays that later.

/** What the index and the ghost queue take for each record, on average. */
export const INDEX_BYTES = 20;

/** A coordinator refuses a write that would take the sum beyond this share (`core/quota`). */
export const ADMITTED_SHARES = Object.freeze({ transaction: 0.8, pinned: 0.85, lock: 0.9 });
/** A store refuses an entry that would take the sum beyond this share. */
const STORED_SHARE = 0.93;
/** The same for pinned entries alone. A limit on the sum would depend on the order of copies. */
const STORED_PINNED_SHARE = 0.88;
/** The limit for owed entries. It exceeds 1 because {@link INDEX_BYTES} may be too high. */
const OWED_SHARE = 1.1;
/** Transactions are admitted like locks while they take less than this share. */
const SMALL_TRANSACTIONS_SHARE = 0.02;

/** The largest overdraft, as a share of the memory. Beyond it the store refuses even an owed entry. */
export const OVERDRAFT_SHARE_MAX = 0.25;

export type AdmittedKind = keyof typeof ADMITTED_SHARES;
export type StoredKind = AdmittedKind | "owed";

export interface UnevictableUsage {
  /** The store's whole memory. */
  readonly bytesMax: number;
  /** All unevictable records, with {@link INDEX_BYTES} for each. */
  readonly bytes: number;
  /** The part of `bytes` for pinned entries, without locks. */
  readonly pinnedBytes: number;
  /** The part of `bytes` for write intents and commit records. */
  readonly transactionBytes: number;
  /** Memory that hints take from the store. */
  readonly reservedBytes: number;
}

/** How many more bytes of this kind a coordinator may admit; never negative. */
export function admittedRoom(kind: AdmittedKind, usage: UnevictableUsage): number {
  const { bytesMax, bytes, transactionBytes, reservedBytes } = usage;
  const room = Math.floor(bytesMax * ADMITTED_SHARES[kind]) - bytes;
  if (kind !== "transaction") return Math.max(0, room);
  const smallRoom = Math.floor(bytesMax * SMALL_TRANSACTIONS_SHARE) - transactionBytes;
  return Math.max(0, room - reservedBytes, Math.min(smallRoom, admittedRoom("lock", usage)));
}

/** How many more bytes of this kind the store accepts; may be negative. */
export function storedRoom(kind: StoredKind, { bytesMax, bytes, pinnedBytes }: UnevictableUsage): number {
  const room = bytesMax * (kind === "owed" ? OWED_SHARE : STORED_SHARE) - bytes;
  return kind === "pinned" ? Math.min(room, bytesMax * STORED_PINNED_SHARE - pinnedBytes) : room;
}

/** A size of the store at which `growth` more bytes of this kind are admitted. */
export function memoryNeeded(kind: AdmittedKind, growth: number, usage: UnevictableUsage): number {
  return Math.ceil((usage.bytes + usage.reservedBytes + growth) / ADMITTED_SHARES[kind]);
}
