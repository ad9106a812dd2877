// Cluster-wide totals for the dashboard: the number of keys, and how fully they are replicated. Pure.

import { SLOT_COUNT } from "../base/ids.ts";
import type { ClusterReport } from "./node-and-cluster-reports.ts";

/**
 * Estimates the number of distinct keys in the cluster: the entries stored on the responding nodes, divided
 * by the average number of copies that these nodes hold of each key. `undefined` if no node answered.
 */
export function estimateKeys({
  members,
  nodes,
}: Pick<ClusterReport, "members" | "nodes">): number | undefined {
  const entriesOf = new Map(nodes.map(({ id, keys }) => [id, keys]));
  const counted = members.filter(({ id, ringState }) => ringState === "active" && entriesOf.has(id));
  const slots = counted.reduce((sum, { slotsReplicated }) => sum + slotsReplicated, 0);
  if (slots === 0) return undefined;
  const entries = counted.reduce((sum, { id }) => sum + (entriesOf.get(id) ?? 0), 0);
  return Math.round(entries / Math.max(1, slots / SLOT_COUNT));
}

export interface Replication {
  /** How many slots have all their copies. */
  readonly slotsComplete: number;
  /** The replication state as two lines of text, shown in the centre of the ring diagram. */
  readonly caption: readonly [large: string, small: string];
}

/** Returns how many hash slots have all their replicas, and a caption that says so. */
export function replicationOf(report: Pick<ClusterReport, "members" | "lacking" | "replicas">): Replication {
  const copies = Math.min(report.replicas, report.members.filter(({ slotsOwned }) => slotsOwned > 0).length);
  if (copies === 0) return { slotsComplete: 0, caption: ["No ring", "is known yet"] };
  const slotsComplete = Object.values(report.lacking).reduce((left, count) => left - count, SLOT_COUNT);
  const wanted = copies === 1 ? "1 copy" : `${copies} copies`;
  if (slotsComplete === SLOT_COUNT) return { slotsComplete, caption: [wanted, "of every key"] };
  // Round down, so that the dashboard never shows 100 % while some slots lack a copy.
  const percent = Math.floor((100 * slotsComplete) / SLOT_COUNT);
  return { slotsComplete, caption: [`${percent} %`, `of keys have ${wanted}`] };
}
