// The `ringhold doctor` check for slots that unbalance the cluster. Pure.

import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import { formatCount } from "../../base/text/text-table.ts";
import type { NodeStatus } from "../../core/status.ts";
import { type Finding, risk } from "./finding.ts";

/** Reports each large slot once, with the nodes that it burdens. */
export function checkLargeSlots(statuses: readonly NodeStatus[]): readonly Finding[] {
  const bySlot = new Map(
    statuses.flatMap(({ largeSlot }) => (largeSlot ? [[largeSlot.slot, largeSlot]] : [])),
  );
  return [...bySlot.values()].map(({ slot, entries, keyPrefix }) => {
    const nodes = statuses.filter(({ largeSlot }) => largeSlot?.slot === slot).map(({ id }) => id);
    const example = keyPrefix === "" ? "" : `, as in ${JSON.stringify(describeKey(keyPrefix))}`;
    return risk(
      `slot ${slot} unbalances the cluster with ${formatCount(entries)} keys on ${nodes.sort().join(", ")}: they share a hash tag${example}`,
      'unless they must share a slot, put {} before their first brace, as in cache.view("products{}:")',
    );
  });
}
