// Starts a node for `createCache` although another process has taken what its options name. Without its
// address, the node listens on the next one. Without its Redis port, it runs without a Redis server. It never
// runs without its data folder.

import { CacheError } from "../../base/errors.ts";
import { openServer, type RunningServer } from "../../server/node.ts";
import type { NodeHosting } from "../../server/node-hosting.ts";
import type { NodeOptions } from "../../server/options.ts";

export interface Placement {
  /** The addresses to try, in order. */
  readonly places: readonly NodeOptions[];
  readonly hosting: NodeHosting;
  /** Which address or Redis port the node gives up. A successor that failed would lose its entries. */
  readonly gives: "nothing" | "taken" | "unusable";
  warn(message: string): void;
  /** Called when the node gives something up because another process has it. */
  onTaken?(): void;
}

/** @throws {CacheError} ERR_INVALID_OPTION if an option is invalid */
export async function placeNode(options: NodeOptions, placement: Placement): Promise<RunningServer> {
  const { places, hosting, gives } = placement;
  try {
    return await openServer({ ...options, ...places[0] }, hosting);
  } catch (error) {
    if (!(error instanceof CacheError) || gives === "nothing") throw error;
    const { option, systemCode } = error.details;
    if (systemCode === "EADDRINUSE") placement.onTaken?.();
    else if (gives === "taken") throw error;
    // Each retry gives something up, so the recursion is finite.
    if (option === "listen" && places.length > 1) {
      // The process that has the last listed address probably has the configured name too.
      const name = places.length === 2 ? undefined : options.name;
      return placeNode({ ...options, name }, { ...placement, places: places.slice(1) });
    }
    if (option !== "redis" || options.redis === undefined) throw error;
    placement.warn(`The cache's node runs without option redis. ${error.message}`);
    return placeNode(
      { ...options, redis: undefined, redisCluster: undefined, redisRedirects: undefined },
      placement,
    );
  }
}
