// Allocates ports for the nodes of a local cluster and for their Redis servers: consecutive from a base port,
// or any free ports. A new node avoids all ports of other nodes, including Redis ports and stopped nodes.

import { PORT_MAX } from "../base/connection/address.ts";
import { findFreePorts, isPortFree } from "./free-port.ts";
import { describePortOwner } from "./port-owner.ts";
import { type ClusterState, LocalClusterError, type NodeEntry } from "./state-directory.ts";

/** Returns `count` consecutive ports, or none if `basePort` is 0 or `undefined`. */
export function portsFrom(basePort: number | undefined, count: number): number[] {
  if (basePort === undefined || basePort === 0) return [];
  return Array.from({ length: count }, (_, index) => basePort + index);
}

/**
 * Returns `count` consecutive ports from `basePort`; if `basePort` is 0, any free ports not in `besides`.
 *
 * @param flag The flag that sets the base port, for error messages.
 * @throws {LocalClusterError} if a port is in use, or the range exceeds the highest port
 */
export async function choosePorts(
  flag: "--port" | "--redis-port",
  { basePort, count, besides }: { basePort: number; count: number; besides: readonly number[] },
): Promise<number[]> {
  if (basePort === 0) return findFreePorts(count, besides);
  if (basePort + count - 1 > PORT_MAX) {
    throw new LocalClusterError(
      `${count} consecutive ports starting at ${basePort} do not fit below ${PORT_MAX + 1}: choose a lower ${flag}`,
    );
  }
  const ports = portsFrom(basePort, count);
  for (const port of ports) {
    if (await isPortFree(port)) continue;
    const owner = await describePortOwner(port, { mayAsk: flag === "--port" });
    throw new LocalClusterError(
      `Port ${port} is in use by ${owner}: choose others with ${flag}, or any free ones with ${flag} 0`,
    );
  }
  return ports;
}

/**
 * Returns a port for a new node or its Redis server: the first free port above those of the other nodes.
 *
 * @param taken Ports already assigned to the cluster's nodes, including stopped nodes.
 * @throws {LocalClusterError} if no port is left
 */
export async function nextPort(
  state: ClusterState,
  kind: "port" | "redisPort",
  taken: readonly number[],
): Promise<number> {
  const basePort = (kind === "port" ? state.basePort : state.redisBasePort) ?? 0;
  if (basePort === 0) return (await findFreePorts(1, taken))[0]!;
  let port = Math.max(...state.nodes.map((node) => node[kind] ?? 0), basePort - 1) + 1;
  while (port <= PORT_MAX && (taken.includes(port) || !(await isPortFree(port)))) port++;
  if (port > PORT_MAX)
    throw new LocalClusterError(
      "Cannot add a node: no free port is left above the ports of the existing nodes",
    );
  return port;
}

export function portsOf({ port, redisPort }: NodeEntry): number[] {
  return redisPort === undefined ? [port] : [port, redisPort];
}
