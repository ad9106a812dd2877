// Applies a batch of edits to one collection, which is decoded and encoded at most once. Each edit therefore
// returns a placeholder as the new value, and `finish` turns the placeholder into bytes.
//
// A batch may instead start from the store's own decoded collection. It then yields a patch, and undoes its
// changes, because nobody may read them before replicas have accepted them.

import { Collection } from "../collections/collection.ts";
import {
  type CollectionKind,
  collectionKindOf,
  EDIT_MEMBERS_MAX,
  packRecords,
} from "../collections/collection-format.ts";
import type { CollectionLimits } from "../collections/collection-limits.ts";
import { patchOf } from "../collections/collection-patch.ts";
import { type OpenCollection, outlineOf, selectedOf, wholeValueOf } from "../collections/open-collection.ts";
import { type CollectionEdit, VALUE_FORMAT } from "../messages/values.ts";
import { type Current, type Decision, instantAfter } from "../replica/compute-write-effect.ts";
import { TOO_MANY_TAGS, withTagsOf } from "../shared/entry-attributes.ts";
import { bareValue, keptUntil, withMetadataOf } from "../shared/entry-metadata.ts";
import { applyEdit, KIND_NAMES, MALFORMED, refusal } from "./collection-edits.ts";

export interface EditedValue {
  /** The new value or, with a patch, its outline. */
  readonly value: Uint8Array | undefined;
  readonly patch?: Uint8Array;
}

export class BatchEditor {
  readonly #limitsOf: () => CollectionLimits;
  #limits: CollectionLimits | undefined;
  readonly #stored: OpenCollection | undefined;
  #open: OpenCollection | undefined;

  /** @param stored The store's collection. The caller must call {@link finish} before the store is used. */
  constructor(limits: () => CollectionLimits, stored?: OpenCollection) {
    this.#limitsOf = limits;
    this.#stored = stored;
    this.#open = stored;
    stored?.collection.begin();
  }

  decide(edit: CollectionEdit, current: Current | undefined, wallMs: number): Decision {
    const kind = collectionKindOf({ format: VALUE_FORMAT.msgpack, value: edit.members });
    if (kind === undefined) return MALFORMED;
    const isRevision = edit.operation === "revise";
    if (isRevision && (edit.by <= 0 || current?.version !== edit.by)) return { type: "keep", outcome: false };
    const open = current === undefined ? create(kind, edit.metadata) : this.#load(current);
    if (open?.collection.kind !== kind)
      return refusal("ERR_WRONG_TYPE", `The key holds a value that is not a ${KIND_NAMES[kind]}`);
    const { collection } = open;
    const tagged = current && withTagsOf(edit, current);
    if (current !== undefined && tagged === undefined) return TOO_MANY_TAGS;
    collection.removeExpired(wallMs);
    this.#limits ??= { ...this.#limitsOf(), editMembersMax: EDIT_MEMBERS_MAX };
    const result = applyEdit(collection, edit, this.#limits);
    if (result === false && tagged === current) return { type: "keep", outcome: false };
    if (typeof result === "object") return result;
    const outcome = Number(result);
    // A patch cannot change the metadata, so a collection with new tags is no longer the stored one.
    this.#open = tagged === current ? open : { placeholder: tagged!.value!, collection };
    collection.removeExpired(wallMs);
    if (collection.size === 0) return { type: "write", outcome, value: undefined, format: 0, expiresAt: 0 };
    const edited = { value: this.#open.placeholder, format: VALUE_FORMAT.msgpack };
    const expiresAt = isRevision
      ? keptUntil(edited, edit.ttlMs)
      : (current?.expiresAt ?? instantAfter(edit.ttlMs, wallMs));
    return { type: "write", outcome, ...edited, expiresAt };
  }

  /** The live value as the edits have left it, or with `select` that part of a collection. */
  read(current: Current, select: Uint8Array | undefined): Uint8Array {
    const open =
      select !== undefined || current.value === this.#open?.placeholder ? this.#load(current) : undefined;
    // A live entry has a value, and its collection a member.
    if (open === undefined) return current.value!;
    return select === undefined ? wholeValueOf(open)! : selectedOf(open, select);
  }

  /** Replaces `value` by the edited collection if it is the placeholder. */
  finish(value: Uint8Array | undefined): EditedValue {
    const edited = this.#encode(value);
    this.#stored?.collection.rollback();
    return edited;
  }

  #encode(value: Uint8Array | undefined): EditedValue {
    const open = this.#open;
    if (open === undefined || value !== open.placeholder) return { value };
    const patch = open === this.#stored ? patchOf(open.collection) : undefined;
    const isSmaller = patch !== undefined && patch.length < open.collection.byteLength;
    return isSmaller ? { value: outlineOf(open), patch } : { value: wholeValueOf(open) };
  }

  #load({ format, value }: Current): OpenCollection | undefined {
    if (value === this.#open?.placeholder) return this.#open;
    const collection = Collection.open(bareValue({ format, value }));
    this.#open = collection && { placeholder: value!, collection }; // a collection has a value
    return this.#open;
  }
}

function create(kind: CollectionKind, metadata: Uint8Array | undefined): OpenCollection {
  const format = VALUE_FORMAT.msgpack;
  const { value } = withMetadataOf({ format, value: metadata }, { format, value: packRecords(kind, []) });
  return { placeholder: value, collection: Collection.empty(kind) };
}
