// Starts an embedded node when several worker processes share one configuration. If another worker has taken
// the configured address, this node listens on a free port and drops the configured name. If the data folder
// or Redis port is taken, this node runs without snapshots or without a Redis server.

import { type Address, formatAddress, isLoopbackHost } from "../base/address.ts";
import { CacheError } from "../base/errors.ts";
import { openServer, type RunningServer } from "../server/node.ts";
import { isWildcardHost, type NodeOptions, type ResolvedNodeOptions } from "../server/options.ts";
import { ownAddresses } from "./listen-address-discovery.ts";
import { warn } from "./warn.ts";

/**
 * Starts the node, working around ports and folders that are already in use.
 *
 * @throws {CacheError} ERR_INVALID_OPTION if an option is invalid
 */
export async function placeNode(given: NodeOptions, resolved: ResolvedNodeOptions): Promise<RunningServer> {
  const places = await placesOf(given, resolved);
  let options = given;
  // Each retry gives up the address, Redis port or data folder that was in use, so the loop is finite.
  for (;;) {
    try {
      return await openServer({ ...options, ...places[0] });
    } catch (error) {
      const taken = takenOption(error);
      if (taken === "listen" && places.length > 1) places.shift();
      else if (taken === "redis") options = { ...options, redis: undefined, redisCluster: undefined };
      else if (taken === "data") options = { ...options, data: undefined, snapshotEvery: undefined };
      else throw error;
      if (taken !== "listen")
        warn(`This process's node runs without option ${taken}. ${(error as Error).message}`);
    }
  }
}

/** Returns the listen addresses to try, in order. The last uses port 0, so the OS picks a free port. */
async function placesOf(given: NodeOptions, resolved: ResolvedNodeOptions): Promise<NodeOptions[]> {
  const listens = given.listen === undefined ? await defaultListens(resolved) : [resolved.listen];
  // `listens` is never empty.
  const first = listens[0]!;
  let { advertise } = resolved;
  if (advertise === undefined && isWildcardHost(first.host))
    advertise = { host: (await ownAddresses(resolved.seeds))[0]!.host, port: 0 };
  const at = (listen: Address, advertised: Address | undefined): NodeOptions => ({
    listen: formatAddress(listen),
    advertise: advertised && formatAddress(advertised),
  });
  const free = { ...at({ ...first, port: 0 }, advertise && { ...advertise, port: 0 }), name: undefined };
  return [...listens.map((listen) => at(listen, advertise)), free];
}

async function defaultListens({ advertise, seeds }: ResolvedNodeOptions): Promise<readonly Address[]> {
  if (advertise === undefined) return ownAddresses(seeds);
  if (isLoopbackHost(advertise.host)) return [advertise];
  // Listen on all interfaces: behind NAT, the advertised address is not one of this machine's.
  return [{ host: advertise.host.includes(":") ? "::" : "0.0.0.0", port: advertise.port }];
}

/** For an error about a port or folder already in use, returns the option's name, such as "listen". */
function takenOption(error: unknown): unknown {
  if (!(error instanceof CacheError)) return undefined;
  const { option, systemCode, reason } = error.details;
  return systemCode === "EADDRINUSE" || reason === "taken" ? option : undefined;
}
