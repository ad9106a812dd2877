// Checks that memory, hints and in-flight requests stay within their limits under every fault.

import { SLOT_COUNT } from "../../../src/base/ids.ts";
import { RULES_MAX } from "../../../src/core/store/invalidation-table.ts";
import type { World } from "../world/world.ts";
import { Violation } from "./violation.ts";

/** @throws {Violation} when a running node exceeds one of its limits */
export function checkBounds(world: World): void {
  for (const node of world.running) {
    const { status, options } = node;
    if (status === undefined || options === undefined) continue;
    const { store, hints, pending } = status;
    const { hintsPerTargetMax, hintBytesPerTargetMax, pendingMax } = options.replication;
    const over = (what: string, value: number, max: number) => {
      if (value <= max) return;
      throw new Violation("bounds", `${node.id} has ${value} of ${max} ${what}`, world.queue.count);
    };
    over("store bytes", store.bytes, store.bytesMax);
    over("hint bytes", hints.bytes, 4 * hintBytesPerTargetMax);
    // Besides the hints for keys, each cleared slot adds one handoff hint per unreachable replica.
    over("hints", hints.count, (hintsPerTargetMax + SLOT_COUNT) * world.nodes.size);
    // Until its next sweep, a node may hold the rules of all its peers.
    over("invalidation rules", node.store?.invalidations.size ?? 0, (3 + world.nodes.size) * RULES_MAX);
    over("requests", pending, pendingMax);
  }
}
