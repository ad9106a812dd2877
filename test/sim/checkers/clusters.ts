// Split-brain checker for bootstrap: nodes that can reach each other never form two clusters.
// The checker sees the state of every process.

import { areRivals } from "../../../src/base/connection/cluster-id.ts";
import { LiveClusterView } from "../../../src/core/liveness/live-cluster-view.ts";
import type { NodeProcess } from "../world/node-process.ts";
import type { World } from "../world/world.ts";
import { Violation } from "./violation.ts";

/** How long a discovery round with a silent seed takes. A seed that returns meanwhile is not noticed. */
const ROUND_MS = 1_500;

/** Called when `node` has founded a cluster. Checks that no running node is in a different one. */
export function checkFounding(world: World, node: NodeProcess): void {
  // Recovery from a lost majority founds a second cluster on purpose. The two merge when they meet.
  const mayMerge = (id: string) => node.options?.recover !== "never" && areRivals(id, node.clusterId);
  // Most seeds are enough to found a cluster, unless `recover` is "never".
  const isOutOfReach = ({ host, isResponsive, lastFaultMs }: NodeProcess) =>
    node.options?.recover !== "never" &&
    (!isResponsive ||
      !world.network.isConnected(node.host, host) ||
      world.nowMs - Math.max(lastFaultMs, world.lastCutMs.get(host) ?? 0) < ROUND_MS);
  const other = world.running.find(
    (each) =>
      ![each.clusterId, ""].includes(node.clusterId) &&
      each.clusterId !== "" &&
      world.drillHosts.has(each.host) === world.drillHosts.has(node.host) &&
      !isStandingBy(each) &&
      !mayMerge(each.clusterId) &&
      !isOutOfReach(each),
  );
  if (other === undefined) return;
  const text = `${node.id} founds ${node.clusterId} while ${other.id} is in ${other.clusterId}`;
  throw new Violation("never two clusters", text, world.queue.count);
}

/** A node whose name a later process has taken keeps its cluster ID, but has no ring and serves nothing. */
function isStandingBy({ view }: NodeProcess): boolean {
  return view instanceof LiveClusterView && view.membership.namesake !== undefined;
}
