// Cluster-wide totals for the dashboard: the keys, their rankings, and how fully they are replicated. Pure.

import { SLOT_COUNT } from "../base/ids.ts";
import { namespaceOf } from "../base/keys/nested-names.ts";
import { compareNames } from "../base/text/name-order.ts";
import { countOf, formatCount } from "../base/text/text-table.ts";
import { describeCapacity, usableCapacity } from "../core/ring/usable-capacity.ts";
import type { ClusterReport, NodeReport, PrefixShare } from "./node-and-cluster-reports.ts";

/** A key with less of the cluster's reads is hot only on a node that is nearly idle. */
const HOT_SHARE_MIN = 0.001;
/** A hot key has this many times the reads of the typical key. Chance alone reaches two or three times. */
const HOT_FACTOR = 4;
/** Only this many of the most read keys can be hot. Each test sorts the counts of all nodes. */
const HOT_CANDIDATES_MAX = 16;

type ReadCounts = Pick<NodeReport, "recentReads" | "busiest" | "otherReads">;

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
 * Estimates the keys and bytes of each prefix and namespace. A node samples only the slots that it owns,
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
  return [...sums.values()];
}

/** Returns all namespaces and the `count` largest other prefixes, the largest first. */
export function listedShares(shares: readonly PrefixShare[], count: number): readonly PrefixShare[] {
  let others = 0;
  return [...shares]
    .sort((a, b) => b.bytes - a.bytes || compareNames(a.prefix, b.prefix))
    .filter(({ prefix }) => namespaceOf(prefix) !== "" || ++others <= count);
}

export interface Replication {
  /** How many slots have all their copies. */
  readonly slotsComplete: number;
  /** The replication state as two lines of text, shown in the centre of the ring diagram. */
  readonly caption: readonly [large: string, small: string];
}

/** Returns how many hash slots have all their replicas, and a caption with the copies that every key has. */
export function replicationOf(
  report: Pick<ClusterReport, "members" | "lacking" | "replicas" | "copiesMin" | "isConnecting">,
): Replication {
  const copies = Math.min(report.replicas, report.members.filter(({ slotsOwned }) => slotsOwned > 0).length);
  if (copies === 0) return { slotsComplete: 0, caption: ["No ring", "is known yet"] };
  const slotsComplete = Object.values(report.lacking).reduce((left, count) => left - count, SLOT_COUNT);
  const { copiesMin } = report;
  if (report.isConnecting) return { slotsComplete, caption: ["Starting", "this node is connecting"] };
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
export function estimateHotKeys(nodes: readonly ReadCounts[]): Ranking {
  const all = nodes.reduce((sum, { recentReads }) => sum + recentReads, 0);
  const shares = new Map<string, number>();
  for (const { recentReads, busiest } of nodes)
    for (const [key, share] of busiest) shares.set(key, (shares.get(key) ?? 0) + (share * recentReads) / all);
  return descending([...shares])
    .slice(0, HOT_CANDIDATES_MAX)
    .filter(([key, share]) => share >= HOT_SHARE_MIN && standsOut(key, nodes));
}

/**
 * Whether a node reads the key far more often than the typical key, both of that node and of the cluster. A
 * node alone may have few keys, and the cluster's typical key may be one of a nearly idle node.
 */
function standsOut(key: string, nodes: readonly ReadCounts[]): boolean {
  const ofCluster = typicalReads(key, nodes);
  return nodes.some((node) => {
    const [, share = 0] = node.busiest.find(([each]) => each === key) ?? [];
    // One more read keeps chance from deciding among small counts.
    return share * node.recentReads >= HOT_FACTOR * (Math.max(ofCluster, typicalReads(key, [node])) + 1);
  });
}

/** The median reads of the other keys; 0 if none is read. */
function typicalReads(except: string, nodes: readonly ReadCounts[]): number {
  const reads = nodes.flatMap(({ recentReads, busiest, otherReads }) => [
    ...busiest.flatMap(([key, share]) => (key === except ? [] : share * recentReads)),
    ...otherReads,
  ]);
  return reads.sort((a, b) => b - a)[reads.length >> 1] ?? 0;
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
