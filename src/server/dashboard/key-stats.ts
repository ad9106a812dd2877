// Estimates key counts and sizes by prefix and namespace, and finds the largest keys.
//
// Each sample continues where the previous one ended, so in time all slots are visited (large ones only in
// part), and the largest keys found so far are kept. Prefixes count only the slots that this node owns, so
// the reports add up to the cluster's total. The largest keys come from all slots that it holds, so they
// outlast their owner.
// A sample would miss a few large values, or multiply one. So those that the store knows are counted exactly.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { NAMESPACE_MARK, namesOf, namespaceOf } from "../../base/keys/nested-names.ts";
import { clientKeyOf, databaseOf, databasePrefix } from "../../base/keys/redis-key-encoding.ts";
import { isRecordKey } from "../../core/store/entry.ts";
import type { EntryHead, Store } from "../../core/store/store.ts";
import { listedShares } from "../../dashboard/cluster-totals.ts";
import { type NodeReport, PREFIXES_MAX, type PrefixShare } from "../../dashboard/node-and-cluster-reports.ts";

/** The most keys read from one slot (about 1 ms of work). No further slot is sampled after this many keys. */
const KEYS_MAX = 2_000;
const SHOWN = 10;
const PREFIX_CHARACTERS_MAX = 64;

export type KeyStats = Pick<NodeReport, "prefixes" | "largest">;

/** The slots of which this node has the first copy, and those of which it has another. */
export type HeldSlots = Readonly<Record<"owned" | "others", readonly Slot[]>>;

type SampledStore = Pick<Store, "heads" | "count" | "largestHeads" | "hashOf">;

/** An entry, and the number of keys that it represents. */
type Sampled = readonly [head: EntryHead, weight: number];

export class KeySampler {
  /** Where the next sample of each list of slots begins. */
  readonly #cursors = { owned: 0, others: 0 };
  #largest: KeyStats["largest"] = [];

  /** Takes the next sample, and returns the prefixes and keys that use the most bytes, largest first. */
  next(slots: HeldSlots, store: SampledStore): KeyStats {
    const [owned, others] = [this.#sample("owned", slots, store), this.#sample("others", slots, store)];
    const earlier = this.#largest.flatMap(([key]) =>
      [...store.heads(slotOfKey(key), { onlyHash: store.hashOf(key) })].filter((head) => head.key === key),
    );
    const sizes = new Map<string, number>();
    for (const { key, size } of [...earlier, ...[...owned, ...others].map(([head]) => head)])
      if (size !== undefined && !isRecordKey(key)) sizes.set(key, size);
    this.#largest = [...sizes].sort((a, b) => b[1] - a[1]).slice(0, SHOWN);
    // The limit falls as the cluster grows, so that its report has no more rows than there are slots.
    const countMax = Math.min(PREFIXES_MAX, Math.max(SHOWN, slots.owned.length));
    return { prefixes: sharesOf(owned).slice(0, countMax), largest: this.#largest };
  }

  #sample(part: keyof HeldSlots, { [part]: slots }: HeldSlots, store: SampledStore): readonly Sampled[] {
    const known = new Map(store.largestHeads(new Set(slots)).map((head) => [head.key, head]));
    const sampled: Sampled[] = [];
    // Of the values that are not known: how many there are, and how many lie in the visited slots.
    const all = slots.reduce((sum, slot) => sum + store.count(slot), -known.size);
    let [covered, read] = [0, 0];
    for (let visited = 0; visited < slots.length && read < KEYS_MAX; visited++) {
      const slot = slots[this.#cursors[part]++ % slots.length]!;
      const count = store.count(slot);
      if (count === 0) continue;
      const [weight, readMax] = [Math.max(1, count / KEYS_MAX), read + KEYS_MAX];
      covered += count;
      for (const head of store.heads(slot)) {
        if (known.has(head.key)) covered -= weight;
        else sampled.push([head, weight]);
        if (++read === readMax) break;
      }
    }
    // Hash tags make slots uneven, so the scale comes from the number of values, not of slots.
    return [
      ...[...known.values()].map((head): Sampled => [head, 1]),
      ...sampled.map(([head, weight]): Sampled => [head, (weight * all) / Math.max(1, covered)]),
    ];
  }
}

/** Sums up all namespaces and the largest other prefixes, the largest first. */
function sharesOf(sampled: readonly Sampled[]): readonly PrefixShare[] {
  const byPrefix = new Map<string, { keys: number; bytes: number }>();
  for (const [{ key, size }, weight] of sampled) {
    if (size === undefined || isRecordKey(key)) continue;
    for (const prefix of prefixesOf(key)) {
      const sum = byPrefix.get(prefix) ?? { keys: 0, bytes: 0 };
      byPrefix.set(prefix, { keys: sum.keys + weight, bytes: sum.bytes + weight * size });
    }
  }
  const shares = [...byPrefix].map(([prefix, sum]) => ({
    prefix,
    keys: Math.round(sum.keys),
    bytes: Math.round(sum.bytes),
  }));
  return listedShares(shares, SHOWN);
}

/**
 * Returns the key up to its first `:`, `/` or `.`, the usual separators, and each namespace that contains it;
 * or only "". A search for any of them finds the key.
 */
function prefixesOf(stored: string): readonly string[] {
  const key = clientKeyOf(stored);
  const namespaces = namesOf(key).map(namespaceOf).filter(Boolean);
  const outside = namespaces.length === 0 ? key : key.slice(0, key.indexOf(NAMESPACE_MARK));
  const end = outside.slice(0, PREFIX_CHARACTERS_MAX).search(/[:/.]/);
  const prefixes = end === -1 ? namespaces : [key.slice(0, end + 1), ...namespaces];
  return prefixes.length === 0 ? [""] : prefixes.map((prefix) => databasePrefix(databaseOf(stored)) + prefix);
}
