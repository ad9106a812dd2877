// Counts how often large collections are stored whole, so that `ringhold doctor` can warn about them. That
// uses much bandwidth and CPU time. Patches do not count: their entries have only an outline.

import type { Entry } from "../messages/values.ts";
import { bareValue } from "../shared/entry-metadata.ts";
import { collectionKindOf } from "./collection-format.ts";

/** A collection above this size counts as large: its writes are tracked for `ringhold doctor`. */
export const LARGE_COLLECTION_BYTES = 128 * 1024;
/** The most keys tracked. Beyond it, the key that was written longest ago is dropped. */
const KEYS_MAX = 32;
/** A large collection is listed in the node's status for this long after its last write. */
const REPORTED_MS = 60_000;

export interface LargeCollection {
  /** Identifies the collection while this node tracks it. */
  readonly id: number;
  /** "" if the user may not read it. */
  readonly key: string;
  readonly bytes: number;
  /** How many whole versions of the key this node has stored since it began to track the key. */
  readonly writesTotal: number;
}

export class LargeCollections {
  /** The large collections by key, least recently written first. */
  readonly #keys = new Map<string, { readonly status: LargeCollection; readonly atMs: number }>();
  #nextId = 0;

  stored(entry: Entry, monoMs: number): void {
    if ((entry.value?.length ?? 0) <= LARGE_COLLECTION_BYTES) return;
    const content = bareValue(entry);
    const bytes = content.value?.length ?? 0;
    if (bytes <= LARGE_COLLECTION_BYTES || collectionKindOf(content) === undefined) return;
    const { key } = entry;
    const { id, writesTotal } = this.#keys.get(key)?.status ?? { id: this.#nextId++, writesTotal: 0 };
    this.#keys.delete(key);
    this.#keys.set(key, { status: { id, key, bytes, writesTotal: writesTotal + 1 }, atMs: monoMs });
    if (this.#keys.size > KEYS_MAX) this.#keys.delete(this.#keys.keys().next().value!);
  }

  /** The large collections that were written recently. */
  recent(monoMs: number): readonly LargeCollection[] {
    return [...this.#keys.values()].flatMap(({ status, atMs }) =>
      monoMs - atMs < REPORTED_MS ? status : [],
    );
  }
}
