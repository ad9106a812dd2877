// The `ringhold doctor` checks of the eviction policy. Pure.

import type { NodeStatus } from "../../core/status.ts";
import { PINNED_SHARE_MAX } from "../../core/store/store.ts";
import { type Finding, risk, wrong } from "./finding.ts";

/** The share of the quota for pinned entries from which a node is reported. */
const QUOTA_USED_MIN = 0.9;

/** Reports differing policies, evicted collections that had no TTL, and a quota that is nearly used up. */
export function checkEviction(statuses: readonly NodeStatus[]): readonly Finding[] {
  const findings: Finding[] = [];
  const volatile = statuses.filter(({ store }) => store.eviction === "volatile").map(({ id }) => id);
  if (volatile.length > 0 && volatile.length < statuses.length) {
    const what = `--eviction volatile is set only on ${volatile.join(", ")}: the other nodes evict keys without a TTL`;
    findings.push(wrong(what, "start all nodes with the same --eviction"));
  }
  for (const { id, store } of statuses) {
    const { persistentCollectionEvictionsTotal: evicted = 0, pinnedBytes = 0 } = store;
    if (evicted > 0) {
      const what = `${id} has evicted collections without a TTL (${evicted} so far): if they index tags, invalidations miss entries`;
      findings.push(risk(what, "start all nodes with --eviction volatile, or add memory"));
    }
    if (pinnedBytes > QUOTA_USED_MIN * PINNED_SHARE_MAX * store.bytesMax) {
      const what = `${id} has little room left for entries that are never evicted: such writes will fail`;
      findings.push(risk(what, "delete some, give them a TTL, or add memory"));
    }
  }
  return findings;
}
