// What can be said of one entry alone: its order among versions of the same key, and whether it is live. Pure
// helpers, shared by the store engines and by replication, so that every replica decides the same.

import type { Entry } from "../messages/values.ts";
import { freshUntil, isBound, standsForNothing } from "../metadata.ts";
import type { EntryHead } from "./store.ts";

/** The part of an entry that orders it among the versions of its key. */
export type EntryVersion = Pick<Entry, "version" | "origin">;

/**
 * The `expiresAt` of what is prepared for a transaction (`replica/prepared.ts`): a ttl has at most 2^48
 * milliseconds.
 */
export const PREPARED_UNTIL = Number.MAX_SAFE_INTEGER - 1;

/** Whether the entry is prepared for a transaction. */
export function isPrepared({ expiresAt }: Pick<Entry, "expiresAt">): boolean {
  return expiresAt === PREPARED_UNTIL;
}

/** Keys of transactions' records begin with it. They are in no list of keys, and stores do not count them. */
export const RECORD_PREFIX = "\0tx:";

export function isRecordKey(key: string): boolean {
  return key.charCodeAt(0) === 0 && key.startsWith(RECORD_PREFIX);
}

/** Whether the entry may go only by delete or expiry: it is pinned, a lock, or part of a transaction. */
export function isUnevictable(entry: Pick<Entry, "key" | "format" | "value" | "expiresAt">): boolean {
  return isBound(entry) || isPrepared(entry) || isRecordKey(entry.key);
}

/**
 * Sequence numbers from here on are of versions that stand for several operations: a node gives them to
 * itself. Clients count from 1.
 */
export const SEVERAL_FROM = 2 ** 52;

/** Whether the entry stands for several operations, whose list goes beside it. */
export function isOfSeveral(entry: Pick<Entry, "opSeq">): boolean {
  return entry.opSeq >= SEVERAL_FROM;
}

/**
 * Below 0 when `a` is older than `b`, above 0 when it is newer, 0 when both are the same write. A total
 * order: by version, then by origin.
 */
export function compareVersions(a: EntryVersion, b: EntryVersion): number {
  return a.version === b.version ? a.origin - b.origin : a.version < b.version ? -1 : 1;
}

/** Whether both are the same write. */
export function isSameVersion(a: EntryVersion, b: EntryVersion): boolean {
  return a.version === b.version && a.origin === b.origin;
}

/** What tells one operation of a client from all others. */
type OperationId = Pick<Entry, "opClient" | "opSeq">;

/** Whether the entry was written by the operation. */
export function isOf(entry: OperationId | undefined, { opClient, opSeq }: OperationId): boolean {
  return entry !== undefined && entry.opClient === opClient && entry.opSeq === opSeq;
}

/** Whether the entry is a remembered delete or expiry. An empty value is a value. */
export function isTombstone(entry: Pick<Entry, "value">): boolean {
  return entry.value === undefined;
}

/**
 * Whether the entry's time is over at `wallMs`: from `expiresAt` on, that instant included. Never for
 * tombstones.
 */
export function isExpired(entry: Pick<Entry, "expiresAt">, wallMs: number): boolean {
  return entry.expiresAt !== 0 && wallMs >= entry.expiresAt;
}

/** Whether there is a value, be it stale or none that a reader may see. */
export function isKept(entry: Pick<Entry, "value" | "expiresAt">, wallMs: number): boolean {
  return entry.value !== undefined && !isExpired(entry, wallMs);
}

/**
 * Whether the entry is a value that a reader may see at `wallMs`: one that is stale (`metadata.ts`) only
 * whoever asks for such.
 */
export function isLive(entry: Pick<Entry, "value" | "expiresAt" | "format">, wallMs: number): boolean {
  return entry.value !== undefined && isFresh(entry, wallMs) && !standsForNothing(entry);
}

/**
 * Whether the value is not past its time: then whoever could load it need not, although it may say that there
 * is none.
 */
export function isFresh(entry: Pick<Entry, "value" | "expiresAt" | "format">, wallMs: number): boolean {
  return !isExpired({ expiresAt: freshUntil(entry) }, wallMs);
}

/** The entry without its bytes. */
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
 * The same version of the same key as a tombstone: without its bytes, and with no expiry of its own. A
 * delete's keeps what its format says.
 */
export function tombstoneOf(entry: Entry): Entry {
  return {
    key: entry.key,
    version: entry.version,
    origin: entry.origin,
    expiresAt: 0,
    format: entry.value === undefined ? entry.format : 0,
    value: undefined,
    opClient: entry.opClient,
    opSeq: entry.opSeq,
    opAttempt: entry.opAttempt,
  };
}
