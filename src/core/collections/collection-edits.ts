// The edits of hashes, sets and sorted sets that the coordinating node applies itself: put, remove and
// increment. Each returns one number, which replicas record so that a retry gets the same result. Ringhold's
// Redis server runs other commands, such as SPOP, as a read followed by a compare-and-set.

import { asciiBytes } from "../../base/ascii.ts";
import type { ErrorCode } from "../../base/errors.ts";
import { bareValue, withMetadataOf } from "../entry-metadata.ts";
import { type CollectionEdit, VALUE_FORMAT, type ValueFormat } from "../messages/values.ts";
import { type Current, type Decision, instantAfter, numberIn } from "../replica/compute-write-effect.ts";
import { Collection } from "./collection.ts";
import {
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  collectionKindOf,
  fieldPayload,
  type MemberRecord,
  packRecords,
  RecordReader,
  scorePayload,
} from "./collection-format.ts";

export interface Refusal {
  readonly type: "refuse";
  readonly code: ErrorCode;
  readonly message: string;
}

/** What an edit returns: its result, `false` if it changed nothing, or the reason why it was not applied. */
export type EditResult = number | false | Refusal;

const KIND_NAMES: Readonly<Record<CollectionKind, string>> = {
  hash: "hash",
  set: "set",
  sortedSet: "sorted set",
};

const MALFORMED = refusal("ERR_PROTOCOL", "Malformed write: the members of a collection are invalid");

/**
 * Applies a batch of edits to one hash, set or sorted set, which is decoded and encoded only once. Each edit
 * therefore returns a placeholder as the new value. {@link finish} turns the placeholder into bytes.
 */
export class BatchEditor {
  readonly #bytesMax: number;
  #open: { readonly placeholder: Uint8Array; readonly collection: Collection } | undefined;
  #isChanged = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  decide(edit: CollectionEdit, current: Current | undefined, wallMs: number): Decision {
    const kind = collectionKindOf({ format: VALUE_FORMAT.msgpack, value: edit.members });
    if (kind === undefined) return MALFORMED;
    if (current === undefined) this.#create(kind, edit.terms);
    else if (current.value !== this.#open?.placeholder) this.#load(current);
    if (this.#open?.collection.kind !== kind)
      return refusal("ERR_WRONG_TYPE", `The key holds a value that is not a ${KIND_NAMES[kind]}`);
    const { placeholder, collection } = this.#open;
    const outcome = applyEdit(collection, edit, this.#bytesMax);
    if (outcome === false) return { type: "keep", outcome };
    if (typeof outcome === "object") return outcome;
    this.#isChanged = true;
    if (collection.size === 0) return { type: "write", outcome, value: undefined, format: 0, expiresAt: 0 };
    const expiresAt = current?.expiresAt ?? instantAfter(edit.ttlMs, wallMs);
    return { type: "write", outcome, value: placeholder, format: VALUE_FORMAT.msgpack, expiresAt };
  }

  /** If `value` is the placeholder from an edit, returns the encoded collection. Else returns `value`. */
  finish(value: Uint8Array | undefined): Uint8Array | undefined {
    if (!this.#isChanged || value === undefined || value !== this.#open?.placeholder) return value;
    const { format, value: encoded } = this.#open.collection.encode();
    return withMetadataOf({ format, value }, { format, value: encoded! }).value; // it has members
  }

  #create(kind: CollectionKind, terms: Uint8Array | undefined): void {
    const format = VALUE_FORMAT.msgpack;
    const { value } = withMetadataOf({ format, value: terms }, { format, value: packRecords(kind, []) });
    this.#open = { placeholder: value, collection: Collection.empty(kind) };
    this.#isChanged = false;
  }

  #load({ format, value }: Current): void {
    const collection = Collection.open(bareValue({ format, value }));
    this.#open = collection && { placeholder: value!, collection }; // a collection has a value
    this.#isChanged = false;
  }
}

/** Applies an edit to a collection of the same kind. A refused edit leaves the collection as it was. */
export function applyEdit(collection: Collection, edit: CollectionEdit, bytesMax: number): EditResult {
  const reader = new RecordReader(edit.members);
  const starts = reader.starts();
  if (starts === undefined || starts.length === 0) return MALFORMED;
  const records = Array.from(starts, (start): MemberRecord => [reader.member(start), reader.payload(start)]);
  if (edit.operation === "remove")
    return records.filter(([member]) => collection.remove(member)).length || false;
  if (edit.operation !== "put") return increment(collection, records[0]![0], edit, bytesMax);
  if (!starts.every((start) => reader.hasValidPayload(start, collection.kind))) return MALFORMED;
  const added = putAll(collection, records, bytesMax);
  return added === 0 && collection.kind === "set" ? false : added;
}

/** The error for a collection with too many members or bytes; `undefined` if it is within the limits. */
export function excessOf({ kind, size, byteLength }: Collection, bytesMax: number): Refusal | undefined {
  if (size <= COLLECTION_MEMBERS_MAX && byteLength <= bytesMax) return undefined;
  const excess =
    size > COLLECTION_MEMBERS_MAX
      ? `${size} members, more than the ${COLLECTION_MEMBERS_MAX} allowed`
      : `${byteLength} bytes, more than the ${bytesMax} allowed`;
  return refusal("ERR_TOO_LARGE", `The ${KIND_NAMES[kind]} would have ${excess}: split it over several keys`);
}

/** Stores all records or none. Returns the number of new members. */
function putAll(
  collection: Collection,
  records: readonly MemberRecord[],
  bytesMax: number,
): number | Refusal {
  const previous = records.map(([member, payload]) => collection.put(member, payload));
  const excess = excessOf(collection, bytesMax);
  if (excess === undefined) return previous.filter((payload) => payload === undefined).length;
  for (let index = records.length - 1; index >= 0; index--) {
    const [member] = records[index]!;
    const payload = previous[index];
    if (payload === undefined) collection.remove(member);
    else collection.put(member, payload);
  }
  return excess;
}

function increment(
  collection: Collection,
  member: Uint8Array,
  { by, operation }: CollectionEdit,
  bytesMax: number,
): EditResult {
  if (collection.kind === "set") return MALFORMED;
  const isHash = collection.kind === "hash";
  const rank = collection.rankOf(member);
  const base = rank < 0 ? 0 : isHash ? numberInField(collection.payload(rank)) : collection.score(rank);
  if (base === undefined || (operation === "incrementInteger" && !Number.isSafeInteger(base)))
    return refusal("ERR_NOT_A_NUMBER", "Cannot increment: the field's value is not a number");
  // Adding 0 turns -0 into 0.
  const sum = base + by + 0;
  const isInexact = isHash && Number.isInteger(base) && Number.isInteger(by) && !Number.isSafeInteger(sum);
  if (!Number.isFinite(sum) || isInexact)
    return refusal("ERR_NOT_A_NUMBER", `Cannot increment ${base} by ${by}: the sum is out of range`);
  const payload = isHash ? fieldPayload(VALUE_FORMAT.number, asciiBytes(String(sum))) : scorePayload(sum);
  const added = putAll(collection, [[member, payload]], bytesMax);
  return typeof added === "object" ? added : sum;
}

function numberInField(payload: Uint8Array): number | undefined {
  return numberIn({ format: payload[0] as ValueFormat, value: payload.subarray(1) });
}

function refusal(code: ErrorCode, message: string): Refusal {
  return { type: "refuse", code, message };
}
