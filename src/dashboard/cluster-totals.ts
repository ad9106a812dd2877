// Cluster-wide totals for the dashboard: the keys, their rankings, and how fully they are replicated. Pure.

import { SLOT_COUNT } from "../base/ids.ts";
import { countOf, formatCount } from "../base/text/text-table.ts";
import { describeCapacity, usableCapacity } from "../core/ring/usable-capacity.ts";
import type { ClusterReport, NodeReport, PrefixShare } from "./node-and-cluster-reports.ts";

/** A key with less of the cluster's reads is hot only on a node that is nearly idle. */
const HOT_SHARE_MIN = 0.001;

export type Ranking = readonly (readonly [key: string, amount: number])[];

/**
 * Estimates the number of distinct keys in the cluster: the entries stored on the responding nodes, divided
 * by the average number of copies that these nodes hold of each key. `undefined` if no node answered.
 */
export function estimateKeys({
  members,
  nodes,
}: Pick<ClusterReport, "members" | "nodes">): number | undefined {
  const entriesOf = new Map(nodes.map(({ id, keys, keysInTransit }) => [id, keys - keysInTransit]));
  const counted = members.filter(({ id, ringState }) => ringState === "active" && entriesOf.has(id));
  const slots = counted.reduce((sum, { slotsReplicated }) => sum + slotsReplicated, 0);
  if (slots === 0) return undefined;
  const entries = counted.reduce((sum, { id }) => sum + (entriesOf.get(id) ?? 0), 0);
  return Math.round(entries / Math.max(1, slots / SLOT_COUNT));
}

/**
 * Estimates the keys and bytes of each prefix, the largest first. A node samples only the slots that it owns,
 * so the sums are scaled up for the slots of silent nodes, as far as other copies of them exist.
 */
export function estimatePrefixes({
  members,
  nodes,
}: Pick<ClusterReport, "members" | "nodes">): readonly PrefixShare[] {
  const prefixesOf = new Map(nodes.map(({ id, prefixes }) => [id, prefixes]));
  const counted = members.filter(({ id, ringState }) => ringState === "active" && prefixesOf.has(id));
  const owned = counted.reduce((sum, { slotsOwned }) => sum + slotsOwned, 0);
  const held = counted.reduce((sum, { slotsReplicated }) => sum + slotsReplicated, 0);
  const scale = Math.min(SLOT_COUNT, held) / Math.max(1, owned);
  const sums = new Map<string, PrefixShare>();
  for (const { prefix, keys, bytes } of counted.flatMap(({ id }) => prefixesOf.get(id) ?? [])) {
    const sum = sums.get(prefix) ?? { keys: 0, bytes: 0 };
    sums.set(prefix, { prefix, keys: sum.keys + scale * keys, bytes: sum.bytes + scale * bytes });
  }
  return [...sums.values()].sort((a, b) => b.bytes - a.bytes);
}

export interface Replication {
  /** How many slots have all their copies. */
  readonly slotsComplete: number;
  /** The replication state as two lines of text, shown in the centre of the ring diagram. */
  readonly caption: readonly [large: string, small: string];
}

/** Returns how many hash slots have all their replicas, and a caption with the copies that every key has. */
export function replicationOf(
  report: Pick<ClusterReport, "members" | "lacking" | "replicas" | "copiesMin">,
): Replication {
  const copies = Math.min(report.replicas, report.members.filter(({ slotsOwned }) => slotsOwned > 0).length);
  if (copies === 0) return { slotsComplete: 0, caption: ["No ring", "is known yet"] };
  const slotsComplete = Object.values(report.lacking).reduce((left, count) => left - count, SLOT_COUNT);
  const { copiesMin } = report;
  if (slotsComplete === SLOT_COUNT || copiesMin === copies)
    return { slotsComplete, caption: [countOf(copies, "copy"), "of every key"] };
  if (copiesMin === 0) return { slotsComplete, caption: ["No copy", "of some keys is usable"] };
  return {
    slotsComplete,
    caption: [
      `${copiesMin} of ${copies} copies`,
      slotsComplete === 0 ? "of every key" : "or more of every key",
    ],
  };
}

/** Returns the hot keys with their shares of all reads, the largest first. */
export function estimateHotKeys(nodes: readonly Pick<NodeReport, "recentReads" | "busiest">[]): Ranking {
  const all = nodes.reduce((sum, { recentReads }) => sum + recentReads, 0);
  const shares = new Map<string, number>();
  for (const { recentReads, busiest } of nodes)
    for (const [key, share] of busiest) shares.set(key, (shares.get(key) ?? 0) + (share * recentReads) / all);
  return descending([...shares].filter(([, share]) => share >= HOT_SHARE_MIN));
}

/** Returns the largest keys with their sizes, the largest first. Each replica of a key may report it. */
export function largestKeysOf(nodes: readonly Pick<NodeReport, "largest">[]): Ranking {
  return descending([...new Map(nodes.flatMap(({ largest }) => largest))]);
}

function descending(pairs: Ranking): Ranking {
  return [...pairs].sort((a, b) => b[1] - a[1]);
}

/** Says how many keys the cluster has, and how full it is. Its fullest node is the first to evict. */
export function describeContents(report: Pick<ClusterReport, "members" | "nodes">): string {
  const keys = estimateKeys(report);
  const sentences = keys === undefined ? [] : [`About ${countOf(formatCount(keys), "key")}.`];
  const shares = report.nodes.flatMap(({ liveBytes, bytesMax }) =>
    bytesMax > 0 ? liveBytes / bytesMax : [],
  );
  const percent = Math.floor(100 * Math.min(1, Math.max(...shares)));
  if (shares.length > 0) sentences.push(`The cache is ${percent === 0 ? "less than 1" : percent} % full.`);
  const capacity = usableCapacity(report.members);
  if (capacity !== undefined) sentences.push(`Its ${describeCapacity(capacity).replace(" ", " is ")}.`);
  return sentences.join(" ");
}
