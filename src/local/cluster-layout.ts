// Gives the nodes of a local cluster their names, hosts and ports.

import type { LocalClusterOptions, LocalNetwork } from "./cluster-options.ts";
import { choosePorts, nextPort, portsFrom, portsOf } from "./cluster-ports.ts";
import type { ClusterRecord } from "./cluster-record.ts";
import { LocalClusterError, type NodeEntry, type NodeHost } from "./state-directory.ts";

export const NODES_MAX = 64;

/** Returns the nodes of a new cluster. @throws {LocalClusterError} for a bad count, or a port in use */
export async function planNodes(
  options: LocalClusterOptions & { readonly basePort: number },
): Promise<NodeEntry[]> {
  const { places, network, basePort, redisBasePort } = options;
  const count = places?.length ?? options.nodes ?? 5;
  if (!Number.isInteger(count) || count < 1 || count > NODES_MAX) {
    throw new LocalClusterError(`A local cluster has from 1 to ${NODES_MAX} nodes, received ${count}`);
  }
  const names = Array.from({ length: count }, (_, index) => `node-${index + 1}`);
  const assigned = network && (await Promise.all(names.map((name) => network.assignPorts(name))));
  const ports =
    assigned?.map(({ port }) => port) ??
    (places === undefined || basePort === 0
      ? await choosePorts("--port", { basePort, count, besides: portsFrom(redisBasePort, count) })
      : places.map(() => basePort));
  const redisPorts =
    redisBasePort === undefined
      ? []
      : await choosePorts("--redis-port", { basePort: redisBasePort, count, besides: ports });
  return ports.map((port, index) => ({
    name: names[index]!,
    port,
    place: places?.[index],
    redisPort: redisPorts[index],
    command: options.command,
    ...assigned?.[index],
  }));
}

/** Reserves a name and ports for a new node. Retries if another command took them in the meantime. */
export async function reserveNode(
  record: ClusterRecord,
  place: NodeHost | undefined,
  network: LocalNetwork | undefined,
): Promise<NodeEntry> {
  for (;;) {
    const state = record.readOrThrow();
    const taken = state.nodes.flatMap(portsOf);
    const isBasePort = place !== undefined && state.basePort !== 0;
    const name = record.nextName();
    const assigned = await network?.assignPorts(name);
    const port = assigned?.port ?? (isBasePort ? state.basePort : await nextPort(state, "port", taken));
    const redisPort =
      state.redisBasePort === undefined ? undefined : await nextPort(state, "redisPort", [...taken, port]);
    const entry: NodeEntry = { name, port, place, redisPort, ...assigned };
    const { nodes } = record.update((now) => {
      const isTaken = now.nodes.some(
        (node) =>
          node.name === entry.name ||
          (node.place?.host === place?.host && portsOf(node).some((each) => portsOf(entry).includes(each))),
      );
      return isTaken ? now : { ...now, nodes: [...now.nodes, entry] };
    });
    if (nodes.includes(entry)) return entry;
  }
}
