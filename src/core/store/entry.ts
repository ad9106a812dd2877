// Pure functions on a single entry: its order among the versions of its key, and whether it is live. The
// store and the replication code share them, so that all replicas decide alike.

import { codeUnitAt } from "../../base/text/code-units.ts";
import { emptyAtOf } from "../collections/collection-format.ts";
import { NO_CLIENT } from "../messages/special-values.ts";
import type { Change, Entry, ValueFormat } from "../messages/values.ts";
import { freshUntil, isEvictionExempt, isNegativeOrPlaceholder } from "../shared/entry-metadata.ts";

/** The part of an entry that orders it among the versions of its key. */
export type EntryVersion = Pick<Entry, "version" | "origin">;

/**
 * A special `expiresAt` that marks an entry as a transaction's write intent (`write-intents.ts`). No
 * real expiry time is this large, because a TTL is at most 2^48 milliseconds.
 */
export const PREPARED_UNTIL = Number.MAX_SAFE_INTEGER - 1;

export function isPrepared({ expiresAt }: Pick<Entry, "expiresAt">): boolean {
  return expiresAt === PREPARED_UNTIL;
}

/** Whether the write is the prepare step of a transaction's two-phase commit. */
export function isPreparing({ change }: { readonly change: Change }): boolean {
  return change.type === "put" && isPrepared(change);
}

/** Key prefix of transaction records. Key listings and entry counts exclude these keys. */
export const RECORD_PREFIX = "\0tx:";

export function isRecordKey(key: string): boolean {
  return codeUnitAt(key, 0) === 0 && key.startsWith(RECORD_PREFIX);
}

/** Whether the entry is exempt from eviction: it is pinned, a lock, or part of a transaction. */
export function isUnevictable(entry: Pick<Entry, "key" | "format" | "value" | "expiresAt">): boolean {
  return isEvictionExempt(entry) || isPrepared(entry) || isRecordKey(entry.key);
}

/** Operation sequence numbers from this value up identify batches of writes. Clients use lower ones. */
export const BATCH_SEQ_MIN = 2 ** 52;

/** Whether the entry is the result of several client operations that were batched into one write. */
export function isBatched(entry: Pick<Entry, "opSeq">): boolean {
  return entry.opSeq >= BATCH_SEQ_MIN;
}

/** Orders writes by version, then origin: negative if `a` is older, 0 for the same write, else positive. */
export function compareVersions(a: EntryVersion, b: EntryVersion): number {
  return a.version === b.version ? a.origin - b.origin : a.version < b.version ? -1 : 1;
}

/** Whether both versions identify the same write. */
export function isSameVersion(a: EntryVersion, b: EntryVersion): boolean {
  return a.version === b.version && a.origin === b.origin;
}

type OperationId = Pick<Entry, "opClient" | "opSeq">;

/** Whether this client operation wrote the entry. */
export function isWrittenBy(entry: OperationId | undefined, { opClient, opSeq }: OperationId): boolean {
  return entry !== undefined && entry.opClient === opClient && entry.opSeq === opSeq;
}

/** Whether the entry records a delete or an expiry. An empty value is not a tombstone. */
export function isTombstone(entry: Pick<Entry, "value">): boolean {
  return entry.value === undefined;
}

/** Marks a tombstone (in its `format` field) whose delete found no value, so a retry also returns false. */
export const FOUND_NOTHING: ValueFormat = 1;

/** Whether the entry changes nothing for a reader: it is a delete that found no value, or a write intent. */
export function isNoChange(entry: Pick<Entry, "format" | "expiresAt">, isTombstone: boolean): boolean {
  return isTombstone ? entry.format === FOUND_NOTHING : isPrepared(entry);
}

/** Whether the entry has expired at `wallMs`: from `expiresAt` on, inclusive. Tombstones never expire. */
export function isExpired(entry: Pick<Entry, "expiresAt">, wallMs: number): boolean {
  return entry.expiresAt !== 0 && wallMs >= entry.expiresAt;
}

/** Whether the entry has an unexpired value, even a stale value, a cached miss or a load placeholder. */
export function isKept(entry: Pick<Entry, "value" | "expiresAt">, wallMs: number): boolean {
  return entry.value !== undefined && !isExpired(entry, wallMs);
}

/** Whether an ordinary read at `wallMs` returns the entry: it has a value that is not stale or expired. */
export function isLive(entry: Pick<Entry, "value" | "expiresAt" | "format">, wallMs: number): boolean {
  if (entry.value === undefined || wallMs >= emptyAtOf(entry)) return false;
  return isFresh(entry, wallMs) && !isNegativeOrPlaceholder(entry);
}

/** Whether the entry is not stale yet, so that it needs no reload. Also applies to negative-cache entries. */
export function isFresh(entry: Pick<Entry, "value" | "expiresAt" | "format">, wallMs: number): boolean {
  return !isExpired({ expiresAt: freshUntil(entry) }, wallMs);
}

/** Above the steps by which the end of a transaction raises an origin (`write-intents.ts`). */
const INVALIDATED_ORIGIN_STEP = 4;

/**
 * The tombstone that replaces an invalidated value. Every replica computes the same one. Its higher origin
 * makes it newer than the value, so that repair spreads it, and older than every later write. It names no
 * operation, because a retry of the value's write could not read its result from it.
 */
export function invalidatedEntryOf(entry: Entry): Entry {
  const origin = Math.min(0xffff_ffff, entry.origin + INVALIDATED_ORIGIN_STEP);
  return tombstoneOf({ ...entry, origin, opClient: NO_CLIENT, opSeq: 0, opAttempt: 0 });
}

/**
 * Whether the entry looks like the result of {@link invalidatedEntryOf}, which no round of Paxos has decided.
 */
export function isInvalidation(entry: Entry | undefined): boolean {
  if (entry === undefined || entry.value !== undefined) return false;
  return entry.opClient === NO_CLIENT && entry.format === 0 && entry.origin >= INVALIDATED_ORIGIN_STEP;
}

/** Copies an entry into the usual hidden class. One that a spread has made would deoptimize the store. */
export function plainEntry(entry: Entry): Entry {
  const { key, version, origin, expiresAt, format, value, opClient, opSeq, opAttempt } = entry;
  return { key, version, origin, expiresAt, format, value, opClient, opSeq, opAttempt };
}

/** Returns a tombstone with the entry's key and version. If it is a tombstone already, `format` is kept. */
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
