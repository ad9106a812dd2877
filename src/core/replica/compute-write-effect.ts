// The pure rules for applying a write to a key's current value. The coordinator finds the current value,
// calls `decide`, and replicates the result.

import { assertNever } from "../../base/assert.ts";
import type { ErrorCode } from "../../base/errors.ts";
import { readUtf8, utf8Bytes } from "../../base/text/utf8.ts";
import {
  type Change,
  type Entry,
  hasChange,
  type ListedCall,
  type Outcome,
  type RateLimitChange,
  VALUE_FORMAT,
  type ValueFormat,
} from "../messages/values.ts";
import {
  asPinned,
  bareFormatOf,
  dataVersionOf,
  hasMetadata,
  isLock,
  isNegativeOrPlaceholder,
  keptUntil,
  metadataBytesOf,
  SHELTERED_HEADER,
  withMetadataOf,
} from "../shared/entry-metadata.ts";
import { bucketsIn, contentOf } from "../shared/stored-buckets.ts";
import { afterTaking, bucketOf, levelAfter, levelOf, PERIODS_MAX, refilled } from "../shared/token-bucket.ts";
import { FOUND_NOTHING, isBatched, isKept, isLive, isPrepared } from "../store/entry.ts";
import { preparedOver } from "../store/write-intents.ts";

/** The effect of a write request: `keep` changes nothing, `write` stores a value, `refuse` is an error. */
export type Decision =
  | { readonly type: "keep"; readonly outcome: Outcome; readonly results?: Uint8Array }
  | {
      readonly type: "write";
      readonly outcome: Outcome;
      /** The stored value; `undefined` for a tombstone (the record of a delete). */
      readonly value: Uint8Array | undefined;
      readonly format: ValueFormat;
      readonly expiresAt: number;
    }
  | { readonly type: "refuse"; readonly code: ErrorCode; readonly message: string };

const KEEP: Decision = { type: "keep", outcome: false };
const DELETE = { type: "write", outcome: true, value: undefined, format: 0, expiresAt: 0 } as const;

/** The fields of a key's current entry that a conditional write may depend on. */
export type Current = Pick<Entry, "value" | "format" | "expiresAt" | "version">;

/**
 * Returns the key's entry as the write should see it, which is normally what a reader would see. A
 * compare-and-set `put` also sees stale values and load placeholders, because `getOrSet` must replace them.
 * So does a `put` for an absent key, if they are newer than its `ifVersion` (see `DELETE_IF_ABSENT`).
 */
export function currentFor<Held extends Current>(
  change: Change,
  held: Held | undefined,
  wallMs: number,
): Held | undefined {
  if (held === undefined) return undefined;
  const seesHidden =
    change.type === "put" &&
    (change.condition === "version" || (change.ifVersion > 0 && dataVersionOf(held) > change.ifVersion));
  return (seesHidden ? isKept(held, wallMs) : isLive(held, wallMs)) ? held : undefined;
}

/** The total size of the values in a write, in bytes. */
export function changeBytes(change: Change): number {
  if (change.type === "commit") return change.items.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
  if (change.type === "list") return change.calls.reduce((sum, call) => sum + listedBytes(call), 0);
  if (change.type === "edit") return change.members.length;
  return "value" in change ? (change.value?.length ?? 0) : 0;
}

export function listedBytes({ read, change }: ListedCall): number {
  const metadata = change !== undefined && "metadata" in change ? change.metadata : undefined;
  return (read?.select?.length ?? 0) + (metadata?.length ?? 0) + (change ? changeBytes(change) : 0);
}

/** Whether the change may be in a list. Locks, loads and transactions have checks of their own. */
export function isListable(change: Change): boolean {
  if (change.type === "set") return change.wantsVersion !== true && !isLock(change);
  if (change.type === "put") return change.value === undefined;
  return change.type !== "commit" && change.type !== "reserve" && change.type !== "list";
}

/** Whether the write depends on the key's current value. */
export function needsCurrent(change: Change): boolean {
  if (change.type !== "set" && change.type !== "put") return true;
  return change.condition !== "none" || (change.type === "put" && isPrepared(change));
}

/**
 * Computes the effect of a write on the key's current value.
 *
 * @param current See {@link currentFor}.
 * @param wallMs The current time, corrected for clock skew. A TTL counts from it.
 */
export function decide(change: Change, current: Current | undefined, wallMs: number): Decision {
  switch (change.type) {
    case "set": {
      if (!conditionHolds(change, current)) return KEEP;
      const expiresAt = instantAfter(change.ttlMs, wallMs);
      return { type: "write", outcome: true, value: change.value, format: change.format, expiresAt };
    }
    case "delete":
      if (current === undefined) return KEEP;
      return DELETE;
    case "touch": {
      if (current === undefined) return KEEP;
      const expiresAt = keptUntil(current, instantAfter(change.ttlMs, wallMs));
      return { type: "write", outcome: true, value: current.value, format: current.format, expiresAt };
    }
    case "increment":
      return increment(change, current, wallMs);
    case "rateLimit":
      return takeTokens(change, current, wallMs);
    case "put": {
      if (!conditionHolds(change, current)) return KEEP;
      const { value, format, expiresAt } = change;
      if (isPrepared(change)) return { type: "write", outcome: true, ...preparedOver(value, current) };
      if (value === undefined) return change.condition === "absent" ? { ...DELETE, format } : DELETE;
      if (change.condition !== "version" || hasMetadata(format, value) || isNegativeOrPlaceholder(current!))
        return { type: "write", outcome: true, value, format, expiresAt };
      // A compare-and-set keeps the entry's metadata, such as tags, unless the new value has its own.
      const edited = withMetadataOf(current!, { value, format });
      return { type: "write", outcome: true, ...edited, expiresAt: keptUntil(edited, expiresAt) };
    }
    case "commit":
    case "edit":
    case "list":
    case "reserve":
      // These are handled in `commit-coordinator.ts`, `collection-edits.ts`, `apply-list.ts` and
      // `key-queues.ts`.
      return KEEP;
    default:
      return assertNever(change);
  }
}

/** The expiry time; 0 for no TTL. Capped at the largest safe integer, which is the limit on the wire. */
export function instantAfter(ttlMs: number, wallMs: number): number {
  return ttlMs === 0 ? 0 : Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(wallMs + ttlMs));
}

function conditionHolds(
  change: Pick<Extract<Change, { type: "put" }>, "condition" | "ifVersion">,
  current: Current | undefined,
): boolean {
  switch (change.condition) {
    case "none":
      return true;
    case "absent":
      return current === undefined;
    case "present":
      return current !== undefined;
    case "version":
      return current !== undefined && current.version === change.ifVersion;
    default:
      return assertNever(change.condition);
  }
}

function increment(
  { by, ttlMs, integersOnly, isPinned, metadata }: Extract<Change, { type: "increment" }>,
  current: Current | undefined,
  wallMs: number,
): Decision {
  const base = current === undefined ? 0 : numberIn(current);
  if (base === undefined || (integersOnly && !Number.isSafeInteger(base))) {
    const message = "Cannot increment: the value is not a number";
    return { type: "refuse", code: "ERR_NOT_A_NUMBER", message };
  }
  const sum = base + by;
  const isExact = !Number.isInteger(base) || !Number.isInteger(by) || Number.isSafeInteger(sum);
  if (!Number.isFinite(sum) || !isExact) {
    const message = `Cannot increment ${base} by ${by}: the sum is outside the safe integer range`;
    return { type: "refuse", code: "ERR_NOT_A_NUMBER", message };
  }
  const expiresAt = current?.expiresAt ?? instantAfter(ttlMs, wallMs);
  // Adding 0 turns a sum of -0 into 0.
  const number = { value: utf8Bytes(String(sum + 0)), format: VALUE_FORMAT.number };
  // Only Redis commands ask for integers, and their message has no room for metadata.
  const header = integersOnly ? SHELTERED_HEADER : metadata;
  const counter = withMetadataOf(current ?? { format: VALUE_FORMAT.msgpack, value: header }, number);
  const { value, format } = isPinned ? asPinned(counter) : counter;
  return { type: "write", outcome: sum + 0, value, format, expiresAt };
}

function takeTokens(change: RateLimitChange, current: Current | undefined, wallMs: number): Decision {
  const nowMs = Math.floor(wallMs);
  const stored = current === undefined ? [] : bucketsIn(current, change, nowMs);
  if (stored === undefined)
    return {
      type: "refuse",
      code: "ERR_WRONG_TYPE",
      message: "The key holds a value that is not a rate limit",
    };
  const buckets = refilled(stored, nowMs);
  const own = bucketOf(change, buckets, nowMs);
  if (new Set([own, ...buckets].map(({ perMs }) => perMs)).size > PERIODS_MAX) {
    const message = `The key has rate limits with ${PERIODS_MAX} other periods: use a fixed per, or another key`;
    return { type: "refuse", code: "ERR_TOO_LARGE", message };
  }
  const outcome = levelOf(own);
  const taken = outcome - levelAfter(change, outcome, change.costs);
  if (taken === 0 && (own.ownUntilMs > 0 || own.missing === 0)) return { type: "keep", outcome };
  const before = current ?? { format: VALUE_FORMAT.msgpack, value: change.metadata };
  return { type: "write", outcome, ...contentOf(afterTaking(buckets, own, taken), before) };
}

/** Whether the outcome says that the write had no effect. Replicas need not record such a write. */
export function isUnapplied(change: Change, outcome: Outcome): boolean {
  if (change.type !== "rateLimit") return outcome === false;
  return levelAfter(change, Number(outcome), change.costs) === outcome;
}

/** Whether the write's result cannot be derived from its entry, so that only Paxos can tell it to a retry. */
export function needsRecordedResult(change: Change): boolean {
  return hasChange(change, isRecorded);
}

function isRecorded({ type }: Change): boolean {
  return type === "edit" || type === "rateLimit";
}

/**
 * The number that an entry holds; `undefined` for any other value. Text counts too, because Redis clients
 * have no number type and set counters as text. The text must be canonical: "10", not "010" or "1e1".
 */
export function numberIn(entry: Pick<Entry, "value" | "format">): number | undefined {
  const { value } = entry;
  const format = bareFormatOf(entry);
  const start = metadataBytesOf(entry);
  if (format === VALUE_FORMAT.msgpack || value === undefined || value.length - start > 32) return undefined;
  const text = readUtf8(value, start, value.length);
  const number = Number(text);
  if (!Number.isFinite(number)) return undefined;
  return format === VALUE_FORMAT.number || String(number) === text ? number : undefined;
}

/** Marks the tombstone of a key that one transaction created and deleted. Watchers must hear of it. */
export const FOUND_OWN_VALUE: ValueFormat = 2;

/**
 * The number that a replica records to answer retries of the write. For a numeric value, such as a counter,
 * it is that value. For a delete that found no value, it is {@link FOUND_NOTHING}. Otherwise it is 0.
 */
export function rememberedOf(entry: Entry): number {
  return entry.value === undefined ? entry.format : (numberIn(entry) ?? 0);
}

/**
 * The number to record for answering retries: the write's result. A batch has many results, so its attempt
 * number is recorded instead. That number tells the proposer which of its proposals was stored.
 */
export function rememberedOfAny(entry: Entry): number {
  return isBatched(entry) ? entry.opAttempt : rememberedOf(entry);
}

/** Rebuilds the reply to a retried write from the results that replicas recorded (0 where one has none). */
export function outcomeOf(change: Change, remembered: readonly number[]): Outcome {
  const number = remembered.find((each) => each !== 0) ?? 0;
  if (change.type === "increment" || change.type === "list" || isRecorded(change)) return number;
  return change.type !== "delete" || number !== FOUND_NOTHING;
}
