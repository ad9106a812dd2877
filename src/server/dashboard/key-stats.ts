// Estimates key counts and sizes by prefix, by sampling some of the slots that this node owns (large slots
// only in part). Each node reports its own slots, so the reports add up to the cluster's total.

import type { Slot } from "../../base/ids.ts";
import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import type { Store } from "../../core/store/store.ts";
import type { PrefixShare } from "../../dashboard/node-and-cluster-reports.ts";

/** The most keys read from one slot (about 1 ms of work). No further slot is sampled after this many keys. */
const KEYS_MAX = 2_000;
const SLOTS_MAX = 256;
const SHOWN = 10;
const PREFIX_CHARACTERS_MAX = 64;

export interface KeyStats {
  /** Estimated keys and bytes per prefix in all of the node's own slots, largest first. */
  readonly prefixes: readonly PrefixShare[];
  /** The largest of the sampled keys. */
  readonly largest: readonly (readonly [key: string, bytes: number])[];
}

/** Samples the `owned` slots, and returns the prefixes and keys that use the most bytes. */
export function sampleKeyStats(
  owned: readonly Slot[],
  store: Pick<Store, "heads" | "count">,
  random: () => number,
): KeyStats {
  const byPrefix = new Map<string, { keys: number; bytes: number }>();
  let largest: (readonly [string, number])[] = [];
  let keys = 0;
  let slots = 0;
  const first = Math.floor(random() * owned.length);
  for (; slots < Math.min(SLOTS_MAX, owned.length) && keys < KEYS_MAX; slots++) {
    const slot = owned[(first + slots) % owned.length]!;
    // The number of keys that each sampled key represents.
    const weight = Math.max(1, store.count(slot) / KEYS_MAX);
    let left = KEYS_MAX;
    for (const { key: stored, size } of store.heads(slot)) {
      if (left-- === 0) break;
      keys++;
      if (size === undefined) continue;
      const key = describeKey(stored);
      const prefix = prefixOf(key);
      const known = byPrefix.get(prefix) ?? { keys: 0, bytes: 0 };
      byPrefix.set(prefix, { keys: known.keys + weight, bytes: known.bytes + weight * size });
      largest.push([key, size]);
      if (largest.length >= 4 * SHOWN) largest = longest(largest);
    }
  }
  const scale = slots === 0 ? 0 : owned.length / slots;
  const prefixes = [...byPrefix]
    .map(([prefix, sum]) => ({
      prefix,
      keys: Math.round(sum.keys * scale),
      bytes: Math.round(sum.bytes * scale),
    }))
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, SHOWN);
  return { prefixes, largest: longest(largest) };
}

function longest(pairs: readonly (readonly [string, number])[]): (readonly [string, number])[] {
  return [...pairs].sort((a, b) => b[1] - a[1]).slice(0, SHOWN);
}

/** The key up to its first `:`, `/` or `.`, the usual separators; "" if there is none. */
function prefixOf(key: string): string {
  const end = key.search(/[:/.]/);
  return end === -1 || end >= PREFIX_CHARACTERS_MAX ? "" : key.slice(0, end + 1);
}
