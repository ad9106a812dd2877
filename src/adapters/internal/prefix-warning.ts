// The warning for an adapter whose keys have no prefix, and whose `clear()` therefore covers the whole cache.

import type { Cache } from "../../index.ts";
import { isView } from "./long-key-hashing.ts";

/** Warns unless `cache` is a view. `advice` says how this adapter gets a prefix. */
export function warnUnlessView(
  cache: Cache,
  { adapter, advice }: Record<"adapter" | "advice", string>,
): void {
  if (isView(cache)) return;
  process.emitWarning(
    `${adapter} has no key prefix, so its clear() also deletes sessions and all other entries except locks: ${advice}`,
    { type: "RingholdWarning" },
  );
}
