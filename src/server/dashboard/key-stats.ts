// Estimates key counts and sizes by prefix, by sampling some of the slots that this node owns (large slots
// only in part). Each node reports its own slots, so the reports add up to the cluster's total.
// A sample would miss a few large values, or multiply one. So those that the store knows are counted exactly.

import type { Slot } from "../../base/ids.ts";
import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import type { EntryHead, Store } from "../../core/store/store.ts";
import type { PrefixShare } from "../../dashboard/node-and-cluster-reports.ts";

/** The most keys read from one slot (about 1 ms of work). No further slot is sampled after this many keys. */
const KEYS_MAX = 2_000;
const SLOTS_MAX = 256;
const SHOWN = 10;
const PREFIX_CHARACTERS_MAX = 64;

export interface KeyStats {
  /** Estimated keys and bytes per prefix in all of the node's own slots, largest first. */
  readonly prefixes: readonly PrefixShare[];
  /** The largest of the sampled keys and of the store's large values. */
  readonly largest: readonly (readonly [key: string, bytes: number])[];
}

/** An entry, and the number of keys that it represents. */
type Sampled = readonly [head: EntryHead, weight: number];

/** Samples the `owned` slots, and returns the prefixes and keys that use the most bytes. */
export function sampleKeyStats(
  owned: readonly Slot[],
  store: Pick<Store, "heads" | "count" | "largestHeads">,
  random: () => number,
): KeyStats {
  const known = store.largestHeads(new Set(owned));
  const knownKeys = new Set(known.map(({ key }) => key));
  const others = sample(owned, store, random).filter(([{ key }]) => !knownKeys.has(key));
  const byPrefix = new Map<string, { keys: number; bytes: number }>();
  const sizes: (readonly [string, number])[] = [];
  for (const [{ key: stored, size }, weight] of [...known.map((head): Sampled => [head, 1]), ...others]) {
    if (size === undefined) continue;
    const key = describeKey(stored);
    const prefix = prefixOf(key);
    const sum = byPrefix.get(prefix) ?? { keys: 0, bytes: 0 };
    byPrefix.set(prefix, { keys: sum.keys + weight, bytes: sum.bytes + weight * size });
    sizes.push([key, size]);
  }
  const prefixes = [...byPrefix]
    .map(([prefix, sum]) => ({ prefix, keys: Math.round(sum.keys), bytes: Math.round(sum.bytes) }))
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, SHOWN);
  return { prefixes, largest: sizes.sort((a, b) => b[1] - a[1]).slice(0, SHOWN) };
}

function sample(
  owned: readonly Slot[],
  store: Pick<Store, "heads" | "count">,
  random: () => number,
): readonly Sampled[] {
  const sampled: Sampled[] = [];
  let slots = 0;
  const first = Math.floor(random() * owned.length);
  for (; slots < Math.min(SLOTS_MAX, owned.length) && sampled.length < KEYS_MAX; slots++) {
    const slot = owned[(first + slots) % owned.length]!;
    const weight = Math.max(1, store.count(slot) / KEYS_MAX);
    let left = KEYS_MAX;
    for (const head of store.heads(slot)) {
      if (left-- === 0) break;
      sampled.push([head, weight]);
    }
  }
  return sampled.map(([head, weight]) => [head, (weight * owned.length) / slots]);
}

/** The key up to its first `:`, `/` or `.`, the usual separators; "" if there is none. */
function prefixOf(key: string): string {
  const end = key.search(/[:/.]/);
  return end === -1 || end >= PREFIX_CHARACTERS_MAX ? "" : key.slice(0, end + 1);
}
