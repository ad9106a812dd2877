// With `eviction: "volatile"`, entries without a TTL (persistent ones) share the quota of pinned entries.
// Computes how many bytes a write adds to them, for `pinned-quota.ts`.

import type { Change } from "../messages/values.ts";
import { isExpired, isPrepared } from "../store/entry.ts";
import type { EntryHead } from "../store/store.ts";
import { isQuotaExempt, readPrepared } from "../store/write-intents.ts";
import { editGrowth } from "./pinned-collection-size.ts";
import { COUNTER_BYTES, RECORD_BYTES } from "./pinned-write-size.ts";

/** 0 or less if the entry gets a TTL or does not grow. `held` is this node's current entry for the key. */
export function persistentGrowth(
  { key, change }: { readonly key: string; readonly change: Change },
  held: EntryHead | undefined,
  wallMs: number,
): number {
  const size = held === undefined || isExpired(held, wallMs) ? undefined : held.size;
  const wasPersistent =
    held !== undefined && size !== undefined && (held.expiresAt === 0 || isPrepared(held));
  const growthTo = (bytes: number | undefined): number => {
    if (bytes === undefined) return 0;
    return wasPersistent ? bytes - size : RECORD_BYTES + key.length + bytes;
  };
  switch (change.type) {
    case "set":
      return change.ttlMs === 0 ? growthTo(change.value.length) : 0;
    case "put": {
      if (isPrepared(change) && isQuotaExempt(change.value)) return 0;
      const { value, expiresAt } = isPrepared(change) ? readPrepared(change.value).after : change;
      return expiresAt === 0 ? growthTo(value?.length) : 0;
    }
    case "touch":
      return change.ttlMs === 0 ? growthTo(size) : 0;
    case "increment":
      return size === undefined && change.ttlMs === 0 ? growthTo(COUNTER_BYTES) : 0;
    case "edit":
      if (change.operation === "revise")
        return change.ttlMs === 0 ? growthTo(size) + editGrowth(key, change) : 0;
      return wasPersistent || (size === undefined && change.ttlMs === 0) ? editGrowth(key, change) : 0;
    default:
      return 0;
  }
}
