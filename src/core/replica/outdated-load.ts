// Decides whether an invalidation has overtaken a `getOrSet` load. The load's result replaces its *base*, a
// stale value or a placeholder, by compare-and-set. That fails if an invalidation has deleted the base. But
// the result can have tags that its base lacks, and only the rules show whether those were invalidated.

import type { Change, Entry } from "../messages/values.ts";
import {
  dataVersionOf,
  hashesBeyond,
  hasMetadata,
  isFromLoader,
  tagHashesOf,
} from "../shared/entry-metadata.ts";
import type { Store } from "../store/store.ts";

/** Whether the change stores a load during which its tag or prefix may have been invalidated. */
export function isLoadOutdated(change: Change, base: Entry | undefined, { invalidations }: Store): boolean {
  if (change.type !== "put" || change.condition !== "version" || !isFromLoader(change) || base === undefined)
    return false;
  if (invalidations.versionFor(base.key, change.format, change.value) >= change.ifVersion) return true;
  return base.version <= invalidations.retiredVersion && addsTags(change, base);
}

/** Whether `loaded` is the result of a load that began at `base`, and has a tag that `base` lacks. */
export function addsTags(
  { format, value }: Pick<Entry, "format" | "value">,
  base: Entry | undefined,
): boolean {
  if (!hasMetadata(format, value) || dataVersionOf({ format, value, version: 0 }) !== base?.version)
    return false;
  const known = hasMetadata(base.format, base.value) ? tagHashesOf(base.value) : [];
  return hashesBeyond(tagHashesOf(value), known).length > 0;
}
