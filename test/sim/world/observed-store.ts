// A store that reports the values it evicts for lack of memory. It does not report values that it removes
// because another replica evicted them: that replica reports the eviction.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import type { Slot } from "../../../src/base/ids.ts";
import { bareValue, isEvictionExempt } from "../../../src/core/shared/entry-metadata.ts";
import { SegmentStore } from "../../../src/core/store/segment-store.ts";
import type { SegmentStoreOptions } from "../../../src/core/store/segment-store-options.ts";
import {
  type HashedVersion,
  type PurgeResult,
  type StoreWatch,
  watchBoth,
} from "../../../src/core/store/store.ts";
import { isFiller } from "../callers/full-load.ts";
import { Violation } from "../checkers/violation.ts";

export interface StoreObserver {
  readonly watch: StoreWatch;

  evicted(key: string, value: string): void;
}

export class ObservedStore extends SegmentStore {
  /** The hash of the key that is being removed because of another replica, if any. */
  readonly #told: { hash: number | undefined };

  constructor(options: SegmentStoreOptions, hashes: Hashes, { watch, evicted }: StoreObserver) {
    const told: { hash: number | undefined } = { hash: undefined };
    const decoder = new TextDecoder();
    const held = new Map<string, { readonly text: string; readonly isBound: boolean }>();
    let evictions = 0;
    const onlooker: StoreWatch = {
      watches: () => true,
      changed(_slot, entry) {
        if (!isFiller(entry.key))
          held.set(entry.key, {
            text: decoder.decode(bareValue(entry).value),
            isBound: isEvictionExempt(entry) || (options.eviction === "volatile" && entry.expiresAt === 0),
          });
      },
      gone: (_slot, key) => {
        // This callback also runs for expired values, which must not count as evictions.
        const isEvicted = this.stats().evictionsTotal > evictions;
        evictions += Number(isEvicted);
        const value = held.get(key);
        if (value === undefined || !isEvicted || told.hash === this.hashOf(key)) return;
        if (value.isBound) throw new Violation("pinned entries and locks are never evicted", key);
        evicted(key, value.text);
      },
      cleared: () => {},
      invalidated: () => {},
    };
    super(options, hashes, watchBoth(watch, onlooker));
    this.#told = told;
  }

  override applyPurge(purged: HashedVersion, isFinal: boolean): PurgeResult {
    return this.#whileTold(purged.hash, () => super.applyPurge(purged, isFinal));
  }

  override discard(slot: Slot, key: string): void {
    this.#whileTold(this.hashOf(key), () => super.discard(slot, key));
  }

  #whileTold<T>(hash: number, run: () => T): T {
    const outer = this.#told.hash;
    this.#told.hash = hash;
    const result = run();
    this.#told.hash = outer;
    return result;
  }
}
