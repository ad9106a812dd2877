// Computes how many bytes an edit adds to a pinned (never evicted) collection, for `pinned-quota.ts`. The
// pinned flag is stored inside the value, and reading a large value from the store copies it. To avoid a copy
// for every edit, the flag is cached per key and version.

import type { Slot } from "../../base/ids.ts";
import { isPinned } from "../entry-metadata.ts";
import type { CollectionEdit } from "../messages/values.ts";
import { readPrepared } from "../replica/write-intents.ts";
import { isPrepared } from "../store/entry.ts";
import type { Store } from "../store/store.ts";
import { isPinning } from "./pinned-write-size.ts";

/** Overhead allowed per edit: the store's record header, padding, and the result of an increment. */
const OVERHEAD_BYTES = 128;
/** The most keys whose pinned flag is cached. A full cache is emptied. */
const KEYS_MAX = 256;

export class PinnedCollections {
  readonly #store: Store;
  readonly #known = new Map<string, { readonly version: number; readonly isPinned: boolean }>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** An upper bound on the pinned bytes that the edit adds; 0 if it removes items from the collection. */
  growth(slot: Slot, key: string, edit: CollectionEdit): number {
    if (edit.operation === "remove" || !(isPinning(edit) || this.#isPinned(slot, key))) return 0;
    return OVERHEAD_BYTES + key.length + edit.members.length + (edit.terms?.length ?? 0);
  }

  #isPinned(slot: Slot, key: string): boolean {
    const head = this.#store.head(slot, key);
    if (head?.size === undefined) return false;
    const known = this.#known.get(key);
    if (known?.version === head.version) return known.isPinned;
    const held = this.#store.peek(slot, key);
    const answer = held !== undefined && isPinned(isPrepared(held) ? readPrepared(held.value).before : held);
    if (this.#known.size === KEYS_MAX) this.#known.clear();
    this.#known.set(key, { version: head.version, isPinned: answer });
    return answer;
  }
}
