// Split-brain checker for bootstrap: nodes that are configured to join each other never form two clusters.
// The checker sees the state of every process.

import type { NodeProcess } from "../node-process.ts";
import { Violation } from "../violation.ts";
import type { World } from "../world.ts";

/** `node` has founded a cluster: nobody may be in another one. */
export function checkFounding(world: World, node: NodeProcess): void {
  const other = world.running.find(
    ({ genesisId }) => genesisId !== "" && node.genesisId !== "" && genesisId !== node.genesisId,
  );
  if (other === undefined) return;
  const text = `${node.id} founds ${node.genesisId} while ${other.id} is in ${other.genesisId}`;
  throw new Violation("never two clusters", text, world.queue.count);
}
