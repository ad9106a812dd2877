// The edits of collections that the coordinating node applies itself. Each returns one number, which replicas
// record so that a retry gets the same result. Ringhold's Redis server runs other commands, such as SPOP, as
// a read followed by a compare-and-set.

import type { ErrorCode } from "../../base/errors.ts";
import { utf8Bytes } from "../../base/text/utf8.ts";
import type { Collection } from "../collections/collection.ts";
import {
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  fieldOf,
  fieldPayload,
  headerOf,
  type MemberRecord,
  RecordReader,
  scorePayload,
  viewOf,
} from "../collections/collection-format.ts";
import type { CollectionLimits } from "../collections/collection-limits.ts";
import { editsIn } from "../collections/revision.ts";
import { parseSelection, rangeOf } from "../collections/selection.ts";
import { type CollectionEdit, VALUE_FORMAT } from "../messages/values.ts";
import { numberIn } from "../replica/compute-write-effect.ts";

export interface Refusal {
  readonly type: "refuse";
  readonly code: ErrorCode;
  readonly message: string;
}

/** What an edit returns: its result, `false` if it changed nothing, or the reason why it was not applied. */
export type EditResult = number | false | Refusal;

/** For a transaction's view. The limits are checked when its result is stored. */
export const NO_LIMITS: CollectionLimits = {
  bytesMax: Number.POSITIVE_INFINITY,
  membersMax: Number.POSITIVE_INFINITY,
};

export const KIND_NAMES: Readonly<Record<CollectionKind, string>> = {
  hash: "hash",
  set: "set",
  sortedSet: "sorted set",
  list: "list",
};

const OPERATIONS: Readonly<Record<CollectionKind, readonly CollectionEdit["operation"][]>> = {
  hash: ["put", "add", "remove", "increment", "incrementInteger", "expire"],
  set: ["put", "remove"],
  sortedSet: [
    "put",
    "add",
    "remove",
    "increment",
    "incrementInteger",
    "removeRange",
    "putHigher",
    "putLower",
  ],
  list: ["pushFirst", "pushLast", "keepRange"],
};

export const MALFORMED = refusal("ERR_PROTOCOL", "Malformed write: the members of a collection are invalid");

/** Applies an edit to a collection of the same kind. A refused edit leaves the collection as it was. */
export function applyEdit(
  collection: Collection,
  edit: CollectionEdit,
  limits: CollectionLimits,
): EditResult {
  if (edit.operation === "revise") return revise(collection, edit, limits);
  if (!OPERATIONS[collection.kind].includes(edit.operation)) return MALFORMED;
  if (edit.operation === "removeRange" || edit.operation === "keepRange") return trim(collection, edit);
  const count = memberCountOf(edit);
  const countMax = limits.editMembersMax ?? COLLECTION_MEMBERS_MAX;
  if (count > countMax)
    return refusal("ERR_TOO_LARGE", `The write names ${count} members, more than the ${countMax} allowed`);
  collection.begin();
  const outcome = changeMembers(collection, edit);
  const mayGrow = typeof outcome === "number" && edit.operation !== "remove";
  const result = (mayGrow ? excessOf(collection, limits) : undefined) ?? outcome;
  if (typeof result === "object") collection.rollback();
  else collection.commit();
  return result;
}

export function memberCountOf({ members }: CollectionEdit): number {
  return headerOf({ format: VALUE_FORMAT.msgpack, value: members })?.count ?? 0;
}

/** The error for a collection with too many members or bytes; `undefined` if it is within the limits. */
export function excessOf(
  { kind, size, byteLength }: Pick<Collection, "kind" | "size" | "byteLength">,
  { bytesMax, membersMax }: CollectionLimits,
): Refusal | undefined {
  if (size <= membersMax && byteLength <= bytesMax) return undefined;
  const excess =
    size > membersMax
      ? `${size} members, more than the ${membersMax} allowed`
      : `${byteLength} bytes, more than the ${bytesMax} allowed`;
  return refusal("ERR_TOO_LARGE", `The ${KIND_NAMES[kind]} would have ${excess}: split it over several keys`);
}

/** Sets when the hash field at `rank` expires, in Unix ms; 0 for never. */
export function setFieldExpiry(hash: Collection, rank: number, expiresAt: number): void {
  const { format, value } = fieldOf(hash.payload(rank));
  hash.replace(rank, hash.member(rank), fieldPayload(format, value, expiresAt));
}

function revise(collection: Collection, revision: CollectionEdit, limits: CollectionLimits): EditResult {
  const edits = editsIn(revision, collection.kind);
  if (edits === undefined) return MALFORMED;
  collection.begin();
  for (const edit of edits) {
    const result = applyEdit(collection, edit, limits);
    if (typeof result !== "object") continue;
    collection.rollback();
    return result;
  }
  collection.commit();
  return 1;
}

function changeMembers(collection: Collection, edit: CollectionEdit): EditResult {
  const { operation, by } = edit;
  const reader = new RecordReader(edit.members);
  const starts = reader.starts();
  if (starts === undefined || starts.length === 0) return MALFORMED;
  if (operation === "increment" || operation === "incrementInteger")
    return increment(collection, reader.member(starts[0]!), edit);
  if (operation === "expire") return expire(collection, reader.member(starts[0]!), by);
  const sizeBefore = collection.size;
  let hasPut = false;
  for (const start of starts) {
    const [member, payload] = [reader.member(start), reader.payload(start)];
    if (operation === "remove") collection.remove(member);
    else if (!reader.hasValidPayload(start, collection.kind)) return MALFORMED;
    else if (collection.kind === "list")
      collection.insert(operation === "pushFirst" ? 0 : collection.size, member, payload);
    else if (mayPut(collection, operation, [member, payload])) {
      collection.put(member, payload);
      hasPut = true;
    }
  }
  if (collection.kind === "list") return collection.size;
  const count = Math.abs(collection.size - sizeBefore);
  return hasPut && collection.kind !== "set" ? count : count || false;
}

function mayPut(
  collection: Collection,
  operation: CollectionEdit["operation"],
  [member, payload]: MemberRecord,
): boolean {
  const rank = operation === "put" ? -1 : collection.rankOf(member);
  if (rank < 0 || operation === "add") return rank < 0;
  const score = viewOf(payload).getFloat64(0);
  return operation === "putHigher" ? score > collection.score(rank) : score < collection.score(rank);
}

function trim(collection: Collection, { operation, members }: CollectionEdit): EditResult {
  const parsed = parseSelection(collection.kind, members);
  if (parsed === undefined) return MALFORMED;
  const [from, to] = rangeOf(collection, parsed[0]);
  const { size } = collection;
  if (operation === "removeRange") collection.removeRanks(from, to);
  else {
    collection.removeRanks(to, size);
    collection.removeRanks(0, from);
  }
  return size - collection.size || false;
}

function expire(hash: Collection, field: Uint8Array, expiresAt: number): EditResult {
  if (!(expiresAt > 0)) return MALFORMED;
  const rank = hash.rankOf(field);
  if (rank < 0) return false;
  setFieldExpiry(hash, rank, expiresAt);
  return 1;
}

function increment(
  collection: Collection,
  member: Uint8Array,
  { by, operation }: CollectionEdit,
): EditResult {
  const isHash = collection.kind === "hash";
  const rank = collection.rankOf(member);
  const base = rank < 0 ? 0 : isHash ? numberIn(fieldOf(collection.payload(rank))) : collection.score(rank);
  if (base === undefined || (operation === "incrementInteger" && !Number.isSafeInteger(base)))
    return refusal("ERR_NOT_A_NUMBER", "Cannot increment: the field's value is not a number");
  // Adding 0 turns -0 into 0.
  const sum = base + by + 0;
  const isInexact = isHash && Number.isInteger(base) && Number.isInteger(by) && !Number.isSafeInteger(sum);
  if (!Number.isFinite(sum) || isInexact)
    return refusal("ERR_NOT_A_NUMBER", `Cannot increment ${base} by ${by}: the sum is out of range`);
  const payload = isHash
    ? fieldPayload(VALUE_FORMAT.number, utf8Bytes(String(sum)), collection.expiresAt(rank))
    : scorePayload(sum);
  collection.put(member, payload);
  return sum;
}

export function refusal(code: ErrorCode, message: string): Refusal {
  return { type: "refuse", code, message };
}
