// Split-brain checker for bootstrap: nodes that are configured to join each other never form two clusters.
// The checker sees the state of every process.

import { areRivals } from "../../../src/base/cluster-id.ts";
import type { NodeProcess } from "../node-process.ts";
import { Violation } from "../violation.ts";
import type { World } from "../world.ts";

/** Called when `node` has founded a cluster. Checks that no running node is in a different one. */
export function checkFounding(world: World, node: NodeProcess): void {
  // Recovery from a lost majority founds a second cluster on purpose. The two merge when they meet.
  const mayMerge = (id: string) => node.options?.recover !== "never" && areRivals(id, node.genesisId);
  const other = world.running.find(
    ({ genesisId }) =>
      genesisId !== "" && node.genesisId !== "" && genesisId !== node.genesisId && !mayMerge(genesisId),
  );
  if (other === undefined) return;
  const text = `${node.id} founds ${node.genesisId} while ${other.id} is in ${other.genesisId}`;
  throw new Violation("never two clusters", text, world.queue.count);
}
