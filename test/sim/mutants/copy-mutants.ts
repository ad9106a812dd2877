// Mutants of the packed records in which slots are copied. `controls.ts` lists them.

import type { Slot } from "../../../src/base/ids.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { bareValue } from "../../../src/core/shared/entry-metadata.ts";
import type { PackedEntry } from "../../../src/core/store/packed-entry.ts";
import { packEntries, unpackEntries } from "../../../src/core/store/packed-records.ts";
import { ObservedStore } from "../world/observed-store.ts";
import type { Control } from "./controls.ts";
import { changingMessages } from "./purge-mutants.ts";

class ExpiryLosingStore extends ObservedStore {
  override mergePacked(slot: Slot, entry: PackedEntry, wallMs: number): boolean {
    entry.expiresAt = 0;
    return super.mergePacked(slot, entry, wallMs);
  }
}

const withoutTags = (entry: Entry): Entry => ({ ...entry, ...bareValue(entry) });

export const COPY_MUTANTS: readonly Control[] = [
  {
    name: "packed-without-expiry",
    title: "a value that is stored from a packed record never expires",
    overrides: { Store: ExpiryLosingStore },
    scenario: "copied-entries",
    catches: ["convergence"],
  },
  {
    name: "packed-without-tags",
    title: "a packed record lacks its value's tags, so an invalidation misses the copy",
    overrides: {
      createNode: changingMessages((message) =>
        message.kind === "pulledSlots"
          ? { ...message, records: packEntries(unpackEntries(message.records).map(withoutTags)) }
          : message,
      ),
    },
    scenario: "copied-entries",
    catches: ["an invalidated entry never returns"],
  },
  {
    name: "packed-without-floors",
    title: "a reply with packed records does not say what its source has evicted",
    overrides: {
      createNode: changingMessages((message) =>
        message.kind === "pulledSlots" ? { ...message, floors: message.floors.map(() => 0) } : message,
      ),
    },
    scenario: "dropped-tombstones",
    catches: ["convergence"],
  },
];
