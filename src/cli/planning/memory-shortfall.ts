// Estimates what will not fit in memory after a ring change. Pure.

import type { MemberId } from "../../base/ids.ts";
import { countOf, formatCount } from "../../base/text/text-table.ts";
import { formatBytes } from "../../base/text/units.ts";
import { PINNED_SHARE_MAX } from "../../core/store/store.ts";

/** A store evicts from about this share of its budget, because it keeps segments free for compaction. */
const FULL_SHARE = 0.95;

/** What a member would have to hold after the change, and its budget. */
export interface ProjectedLoad {
  readonly id: MemberId;
  readonly entries: number;
  readonly bytes: number;
  readonly pinnedBytes: number;
  readonly memoryBytes: number;
}

/** Says which members would evict entries or refuse pinned ones; `undefined` if everything fits. */
export function memoryShortfall(loads: readonly ProjectedLoad[], copies: number): string | undefined {
  const problems: string[] = [];
  const full = loads.filter(({ bytes, memoryBytes }) => bytes > FULL_SHARE * memoryBytes);
  if (full.length > 0) {
    const excess = full.map(
      ({ entries, bytes, memoryBytes }) => entries * (1 - (FULL_SHARE * memoryBytes) / bytes),
    );
    // One eviction makes room on all replicas of the key.
    const keys = Math.max(...excess, excess.reduce((sum, count) => sum + count) / copies);
    const needs = full.map(
      (each) =>
        `${each.id} needs ${formatBytes(each.bytes / FULL_SHARE)} and has ${formatBytes(each.memoryBytes)}`,
    );
    problems.push(
      `about ${countOf(formatCount(Math.ceil(keys)), "key does not fit and is", "keys do not fit and are")} evicted (${needs.join(", ")})`,
    );
  }
  const pinned = loads.filter(({ pinnedBytes, memoryBytes }) => pinnedBytes > PINNED_SHARE_MAX * memoryBytes);
  if (pinned.length > 0)
    problems.push(
      `pinned entries do not fit their quota on ${pinned.map(({ id }) => id).join(", ")}, so pinned writes fail`,
    );
  return problems.join("; ") || undefined;
}
