// The error for a `memory` option that is too small for entries that already exist and may not be evicted.

import type { CacheError } from "../base/errors.ts";
import { optionError } from "../base/errors.ts";
import { formatBytes } from "../base/text/units.ts";
import { PINNED_SHARE_MAX, type Store } from "../core/store/store.ts";

/** A store of another size splits large values differently, which takes slightly more or less memory. */
const MARGIN = 1.02;

export interface MemoryShortage {
  readonly memoryBytes: number;
  readonly unevictableBytes: number;
}

/** Returns a shortage if lowering the store's memory to this size would put it over its pinned quota. */
export function shortageAt(store: Store, memoryBytes: number): MemoryShortage | undefined {
  const { bytesMax, pinnedBytes = 0 } = store.stats();
  if (memoryBytes >= bytesMax || pinnedBytes <= memoryBytes * PINNED_SHARE_MAX) return undefined;
  return { memoryBytes, unevictableBytes: pinnedBytes };
}

/** Names the size at which the entries are within their quota. `source` says where they are. */
export function memoryShortageError(
  { memoryBytes, unevictableBytes }: MemoryShortage,
  source: string,
): CacheError {
  const neededMiB = Math.ceil((MARGIN * unevictableBytes) / PINNED_SHARE_MAX / 2 ** 20);
  return optionError(
    "memory",
    `Option memory (${formatBytes(memoryBytes)}) is too small for ${source}, which has ${formatBytes(unevictableBytes)} of locks and pinned entries: set it to at least ${neededMiB}mb`,
  );
}
