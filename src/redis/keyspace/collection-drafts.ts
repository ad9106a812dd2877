// Keeps collections decoded between the commands of one transaction or script. A command that changes one
// writes a placeholder to the view, and the collection is encoded only when its bytes are needed. Without
// this, n commands on one key would take quadratic time.
//
// Of a large collection the view has only the outline, which is its placeholder, and the members that
// commands have needed (`core/write/partial-collection.ts`).

import { Collection } from "../../core/collections/collection.ts";
import type { Fetched } from "../../core/collections/fetched-members.ts";
import { type OpenCollection, outlineOf } from "../../core/collections/open-collection.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { CollectionEdit } from "../../core/messages/values.ts";
import { PartialCollection } from "../../core/write/partial-collection.ts";
import { NO_BYTES } from "../protocol/values.ts";

/** The most unchanged collections that stay decoded. Past it the oldest is decoded again when needed. */
const UNCHANGED_MAX = 16;

/** The state of a {@link PartialCollection}, as it travels to the thread of scripts. */
export interface CollectionPart {
  readonly fetched: Fetched;
  readonly revision?: CollectionEdit | undefined;
}

export class CollectionDrafts {
  readonly #unchanged = new Map<string, OpenCollection>();
  /** The changed collections, by placeholder. */
  readonly #changed = new WeakMap<Uint8Array, Collection>();
  /** The large collections of which only parts were fetched, by key. */
  readonly partial = new Map<
    string,
    { readonly outline: Uint8Array; readonly collection: PartialCollection }
  >();
  readonly #seed: number;

  constructor(seed = Math.floor(Math.random() * 2 ** 31)) {
    this.#seed = seed;
  }

  /** Makes `outline` the key's placeholder, for a collection with the changes of `revision`. */
  openPartly(key: string, outline: Uint8Array, { fetched, revision }: CollectionPart): void {
    this.partial.set(key, { outline, collection: new PartialCollection(fetched, this.#seed, revision) });
  }

  /** The collection that the key's value stands for, if only parts of it were fetched. */
  partOf(key: string, { value }: { readonly value: Uint8Array | undefined }): PartialCollection | undefined {
    const known = this.partial.get(key);
    return known !== undefined && known.outline === value ? known.collection : undefined;
  }

  /** Decodes the view's entry for the key. A caller that changes the result must save it or roll it back. */
  open(key: string, entry: GetReply): Collection | undefined {
    const known = this.#unchanged.get(key);
    const kept = known?.placeholder === entry.value ? known.collection : this.#changed.get(entry.value);
    if (kept !== undefined) return kept;
    const collection = Collection.open(entry);
    if (collection !== undefined) this.#unchanged.set(key, { placeholder: entry.value, collection });
    if (this.#unchanged.size > UNCHANGED_MAX) this.#unchanged.delete(this.#unchanged.keys().next().value!);
    return collection;
  }

  /** Returns the value to write to the view: the collection's outline, or none if it is empty. */
  save(key: string, collection: Collection): Uint8Array | undefined {
    this.#unchanged.delete(key);
    if (collection.size === 0 || collection.isSparse) return collection.encode().value;
    const placeholder = outlineOf({ placeholder: NO_BYTES, collection });
    this.#changed.set(placeholder, collection);
    return placeholder;
  }

  /** The entry with its real bytes in place of a placeholder. */
  resolve<Read extends GetReply>(entry: Read): Read {
    const value = this.#changed.get(entry.value)?.encode().value;
    return value === undefined ? entry : { ...entry, value };
  }
}
