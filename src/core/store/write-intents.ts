// Prepared entries (write intents) of two-phase commit. While a transaction is undecided, each of its keys
// holds the old value, the new value, and the key of the transaction record that decides between them.
//
// A prepared entry is an ordinary entry to stores, hints, copies and repairs. It is recognised by a reserved
// expiry that no ttl reaches, so its bytes need not be read.
//
// Once the transaction is decided, each replica replaces the entry with the outcome independently. All reach
// the same result: the prepared entry's version, with a higher origin (the tie-breaker between equal
// versions). So the outcome is newer than the prepared entry and older than every later write.
//
// A *partial* intent has only parts of its values, since protocol 3. Over a large value, an intent is
// replicated and stored *in place*: the old value stays where it is, and the intent has only its head or
// outline, and for a changed collection a patch. A read of the whole entry returns the whole intent, so
// snapshots, copies and hints never contain a partial one.

import { codeUnitAt } from "../../base/text/code-units.ts";
import { asciiText } from "../../base/text/utf8.ts";
import {
  type Change,
  type CollectionEdit,
  type Content,
  type Entry,
  type TransactionItem,
  VALUE_FORMAT,
  type ValueFormat,
} from "../messages/values.ts";
import { type EntryVersion, isPrepared, PREPARED_UNTIL, RECORD_PREFIX } from "./entry.ts";

/** How a transaction ended. `lost`: its commit record expired, so the values of its keys are dropped. */
export type TransactionOutcome = "lost" | "aborted" | "committed";

/**
 * When a transaction ends, each of its entries keeps its version, and the entry's `origin` (version
 * tie-breaker) rises by the outcome's step. If replicas disagree, the outcome with the larger step wins.
 */
const ORIGIN_STEPS: Readonly<Record<TransactionOutcome, number>> = { lost: 1, aborted: 2, committed: 3 };
/** The highest `origin` (version tie-breaker) of a node. Ending a transaction may add up to 3 to it. */
export const ORIGIN_MAX = 0xffff_ffff - ORIGIN_STEPS.committed;

/** A decoded write intent: the old and new value of a key while its transaction is undecided. */
export interface Prepared {
  /** The key of the transaction's record. */
  readonly record: string;
  /** When the transaction prepared the key, in wall-clock ms corrected for skew. */
  readonly preparedMs: number;
  readonly before: Content & { readonly version: number };
  readonly after: Content;
  /** `undefined` if both values are whole. A request may have a revision in place of the new value. */
  readonly form?: "partial" | "revision" | undefined;
  /** For an intent in place: the change to the collection. The new value is then its outline. */
  readonly patch?: Uint8Array | undefined;
}

/** The key of a transaction's record. `id` must be ASCII and unique to the transaction. */
export function recordKeyOf(id: string): string {
  return RECORD_PREFIX + id;
}

// A write intent's bytes are a msgpack extension that no caller's value uses, as in `entry-metadata.ts`:
//   0 to 6     0xc9 (ext 32), the length from byte 6 on, 0x54, the layout
//   7          old and new format (2 bits each), then the flags HAD_VALUE, HAS_VALUE, IS_READ, QUOTA_EXEMPT
//   8 to 39    old version, old expiry, new expiry, time of the prepare (8 bytes each)
//   40 to 47   lengths of the transaction record's key and of the old value (4 bytes each)
//   48 on      the transaction record's key, the old value, the new value
// With a patch, the new value begins with the length of its outline (4 bytes), and the patch follows it.

export const INTENT_HEADER_BYTES = 48;
const LAYOUTS = { whole: 2, partial: 3, patched: 4, revision: 5 } as const;
const [HAD_VALUE, HAS_VALUE, IS_READ] = [16, 32, 64];
/** Set only in a prepare request. */
const QUOTA_EXEMPT = 128;
const NOTHING: Content = Object.freeze({ value: undefined, format: 0, expiresAt: 0 });

/** Builds the write that prepares a key for two-phase commit. {@link preparedOver} adds the old value. */
export function prepareChange(
  item: TransactionItem & { readonly isQuotaExempt?: boolean | undefined },
  record: string,
  wallMs: number,
): Extract<Change, { type: "put" }> {
  const { condition, ifVersion, isRead, value, format, expiresAt } = item;
  const after = isRead ? NOTHING : { value, format, expiresAt };
  const before = { ...NOTHING, version: 0 };
  const form = item.isRevision ? "revision" : undefined;
  const bytes = pack({ record, preparedMs: Math.floor(wallMs), before, after, form }, isRead);
  if (item.isQuotaExempt === true) bytes[7]! |= QUOTA_EXEMPT;
  const content = { value: bytes, format: VALUE_FORMAT.msgpack, expiresAt: PREPARED_UNTIL };
  return { type: "put", ...content, condition, ifVersion };
}

/** The revision that a prepare request has in place of a new value; `undefined` for any other write. */
export function revisionIn(change: Change): CollectionEdit | undefined {
  if (change.type !== "put" || !isPrepared(change) || change.value?.[6] !== LAYOUTS.revision)
    return undefined;
  const { value: members = new Uint8Array(0), expiresAt: ttlMs } = readPrepared(change.value).after;
  return { type: "edit", operation: "revise", members, by: change.ifVersion, ttlMs, metadata: undefined };
}

/** Whether the entry is a write intent that lacks parts of its values. */
export function isPartialIntent(entry: Pick<Entry, "value" | "expiresAt"> | undefined): boolean {
  const layout = entry !== undefined && isPrepared(entry) ? entry.value?.[6] : undefined;
  return layout === LAYOUTS.partial || layout === LAYOUTS.patched;
}

/** Returns the bytes of a write intent with some of its fields replaced. */
export function repacked(intent: Uint8Array | undefined, fields: Partial<Prepared>): Uint8Array {
  const prepared = readPrepared(intent);
  return pack({ ...prepared, ...fields }, prepared.after === prepared.before);
}

/** Whether a prepare request needs no room in the quota for entries without a TTL. */
export function isQuotaExempt(prepared: Uint8Array | undefined): boolean {
  return ((prepared?.[7] ?? 0) & QUOTA_EXEMPT) !== 0;
}

/** Adds the key's current value to a transaction's write intent, so that an abort can restore the value. */
export function preparedOver(
  prepared: Uint8Array | undefined,
  current: (Content & { readonly version: number }) | undefined,
): Content {
  const isRead = prepared !== undefined && (prepared[7]! & IS_READ) !== 0;
  const { record, preparedMs, after } = readPrepared(prepared);
  const { value, format, expiresAt, version } = current ?? { ...NOTHING, version: 0 };
  const before = { value, format, expiresAt, version };
  const bytes = pack({ record, preparedMs, before, after: isRead ? before : after }, isRead);
  return { value: bytes, format: VALUE_FORMAT.msgpack, expiresAt: PREPARED_UNTIL };
}

/**
 * Returns the write intent with `change` applied to both its values; `intent` itself if they stay the same.
 */
export function mapPrepared(intent: Entry, change: (content: Content) => Content): Entry {
  const prepared = readPrepared(intent.value);
  const { version, ...old } = prepared.before;
  const isRead = prepared.after === prepared.before;
  const [before, after] = [change(old), isRead ? prepared.after : change(prepared.after)];
  if (before === old && after === prepared.after) return intent;
  return { ...intent, value: pack({ ...prepared, before: { ...before, version }, after }, isRead) };
}

function pack({ record, preparedMs, before, after, form, patch }: Prepared, isRead: boolean): Uint8Array {
  // If the transaction only read the key, the old and new values are equal, so only the old one is stored.
  const valueAfter = isRead ? undefined : after.value;
  const [beforeBytes, afterBytes] = [before.value?.length ?? 0, valueAfter?.length ?? 0];
  const afterAt = INTENT_HEADER_BYTES + record.length + beforeBytes + (patch === undefined ? 0 : 4);
  const bytes = new Uint8Array(afterAt + afterBytes + (patch?.length ?? 0));
  const view = new DataView(bytes.buffer);
  bytes[0] = 0xc9;
  view.setUint32(1, bytes.length - 6);
  bytes[5] = 0x54;
  bytes[6] = LAYOUTS[patch === undefined ? (form ?? "whole") : "patched"];
  bytes[7] =
    before.format |
    (after.format << 2) |
    (before.value === undefined ? 0 : HAD_VALUE) |
    (after.value === undefined ? 0 : HAS_VALUE) |
    (isRead ? IS_READ : 0);
  view.setFloat64(8, before.version);
  view.setFloat64(16, before.expiresAt);
  view.setFloat64(24, after.expiresAt);
  view.setFloat64(32, preparedMs);
  view.setUint32(40, record.length);
  view.setUint32(44, beforeBytes);
  for (let index = 0; index < record.length; index++)
    bytes[INTENT_HEADER_BYTES + index] = codeUnitAt(record, index);
  if (before.value !== undefined) bytes.set(before.value, INTENT_HEADER_BYTES + record.length);
  if (valueAfter !== undefined) bytes.set(valueAfter, afterAt);
  if (patch !== undefined) {
    view.setUint32(afterAt - 4, afterBytes);
    bytes.set(patch, afterAt + afterBytes);
  }
  return bytes;
}

/** Stands in for a transaction's write intent that cannot be decoded. It has no old or new value. */
const BROKEN: Prepared = Object.freeze({
  record: `${RECORD_PREFIX}broken`,
  preparedMs: 0,
  before: { ...NOTHING, version: 0 },
  after: NOTHING,
});

/** Decodes the value of a prepared entry. The result shares memory with `bytes`. */
export function readPrepared(bytes: Uint8Array | undefined): Prepared {
  if (bytes === undefined || bytes.length < INTENT_HEADER_BYTES) return BROKEN;
  const layout = bytes[6]!;
  if (layout < LAYOUTS.whole || layout > LAYOUTS.revision) return BROKEN;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const flags = bytes[7]!;
  const beforeAt = INTENT_HEADER_BYTES + view.getUint32(40);
  const beforeEnd = beforeAt + view.getUint32(44);
  const isPatched = layout === LAYOUTS.patched && beforeEnd + 4 <= bytes.length;
  const afterAt = isPatched ? beforeEnd + 4 : beforeEnd;
  const afterEnd = isPatched ? afterAt + view.getUint32(beforeEnd) : bytes.length;
  const before = {
    version: view.getFloat64(8),
    format: (flags & 3) as ValueFormat,
    expiresAt: view.getFloat64(16),
    value: (flags & HAD_VALUE) === 0 ? undefined : bytes.subarray(beforeAt, beforeEnd),
  };
  const after = {
    format: ((flags >> 2) & 3) as ValueFormat,
    expiresAt: view.getFloat64(24),
    value: (flags & HAS_VALUE) === 0 ? undefined : bytes.subarray(afterAt, afterEnd),
  };
  return {
    record: asciiText(bytes.subarray(INTENT_HEADER_BYTES, beforeAt)),
    preparedMs: view.getFloat64(32),
    before,
    after: (flags & IS_READ) === 0 ? after : before,
    form: layout === LAYOUTS.whole ? undefined : layout === LAYOUTS.revision ? "revision" : "partial",
    patch: isPatched ? bytes.subarray(afterEnd) : undefined,
  };
}

/** The entry that replaces a write intent when its transaction ends. Every replica computes the same one. */
export function settledEntry(entry: Entry, outcome: TransactionOutcome): Entry {
  const { before, after } = readPrepared(entry.value);
  const { value, format, expiresAt } =
    outcome === "committed" ? after : outcome === "aborted" ? before : NOTHING;
  const origin = Math.min(0xffff_ffff, entry.origin + ORIGIN_STEPS[outcome]);
  return { ...entry, value, format, expiresAt, origin };
}

/** The outcome by which `settled` results from the write intent `prepared`; `undefined` if it does not. */
export function outcomeBetween(
  prepared: EntryVersion,
  settled: EntryVersion,
): TransactionOutcome | undefined {
  if (!isSettledFrom(settled, prepared)) return undefined;
  const steps = settled.origin - prepared.origin;
  return steps === ORIGIN_STEPS.committed ? "committed" : steps === ORIGIN_STEPS.aborted ? "aborted" : "lost";
}

/** Whether `origin` shows that the write intent `prepared` committed. False if the key was only read. */
export function isCommittedWrite({ origin }: EntryVersion, prepared: Entry): boolean {
  const isRead = ((prepared.value?.[7] ?? 0) & IS_READ) !== 0;
  return !isRead && origin - prepared.origin === ORIGIN_STEPS.committed;
}

/** Whether this version results from committing or rolling back the write intent `prepared`. */
export function isSettledFrom({ version, origin }: EntryVersion, prepared: EntryVersion): boolean {
  const steps = origin - prepared.origin;
  return version === prepared.version && steps > 0 && steps <= ORIGIN_STEPS.committed;
}
