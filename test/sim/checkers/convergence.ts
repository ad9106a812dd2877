// Convergence checker: once the cluster is idle, all replicas of a key hold the same version.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { EPOCH_MS } from "../world/clock.ts";
import type { World } from "../world/world.ts";

/** Describes each key whose replicas hold different entries. Call it only once the cluster is stable. */
export function findDivergence(world: World, keys: Iterable<string>): string[] {
  const ringId = world.running[0]?.ringId ?? "";
  const divergent: string[] = [];
  for (const key of keys) {
    const held = world.rings.replicasOf(ringId, key).map((id) => {
      const entry = world.nodes.get(id)?.store?.peek(slotOfKey(key), key);
      return { id, text: describeEntry(entry, EPOCH_MS + world.nowMs) };
    });

    if (held.some(({ text }) => text !== held[0]!.text)) {
      divergent.push(`${key}: ${held.map(({ id, text }) => `${id} ${text}`).join(", ")}`);
    }
  }
  return divergent;
}

const NOTHING = "nothing";

/**
 * Identifies an entry by its version and origin. Deleted and expired entries count as absent, because no read
 * returns them.
 */
function describeEntry(entry: Entry | undefined, wallMs: number): string {
  if (entry?.value === undefined || (entry.expiresAt > 0 && entry.expiresAt <= wallMs)) return NOTHING;
  return `${entry.version}/${entry.origin} ${new TextDecoder().decode(entry.value)}`;
}
