// What a store reports so that, after a crash, its last snapshot can be cleaned of old values
// (`disk/journal.ts`).

import type { Slot } from "../../base/ids.ts";
import type { Entry } from "../messages/values.ts";
import type { EntryVersion } from "./entry.ts";
import type { InvalidationRules } from "./invalidation-table.ts";

/** Is told of every change that can outdate a snapshot's entry. Must not call back into the store. */
export interface StoreJournal {
  /**
   * A value or a tombstone was stored. Values that a slot's first copy adds may be left out. With `patch`,
   * the entry's value is only an outline.
   */
  stored(slot: Slot, entry: Entry, patch?: { readonly base: EntryVersion; readonly bytes: Uint8Array }): void;
  /** An entry was evicted or discarded. A later delete of its key would store nothing. */
  removed(slot: Slot, key: string, version: EntryVersion): void;
  cleared(slot: Slot, version: number): void;
  /** The slot was given up or has moved away, so its later changes go unseen. */
  dropped(slot: Slot): void;
  invalidated(rules: InvalidationRules): void;
}
