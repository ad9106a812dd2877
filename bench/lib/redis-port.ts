// Starts three nodes for Redis clients.

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Servers } from "../../src/benchmarks/peers/start-servers.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";

export const PORT_MODES = ["port", "port-unordered"] as const;
export type PortMode = (typeof PORT_MODES)[number];

/** The names of the modes in the manual's tables. */
export const PORT_TITLES: Readonly<Record<PortMode, string>> = {
  port: "Redis port",
  "port-unordered": "Redis port, unordered",
};

/** `addresses` has only the first node's Redis port. */
export async function startBehindPort(
  mode: PortMode,
  flags: readonly string[],
  command: string,
): Promise<Servers> {
  const servers = await startWithPorts(mode === "port" ? flags : [...flags, "--redis-unordered"], command);
  return { ...servers, addresses: servers.addresses.slice(0, 1) };
}

/** `addresses` has the Redis port of each node. */
export async function startWithPorts(nodeArguments: readonly string[], command: string): Promise<Servers> {
  const cluster = await LocalCluster.start({
    ...{ nodes: 3, basePort: 0, redisBasePort: 0, command },
    stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-bench-")),
    nodeArguments,
  });
  await cluster.untilSafe();
  const nodes = cluster.nodes();
  return {
    addresses: nodes.map(({ redisAddress }) => redisAddress!),
    pids: nodes.map(({ pid }) => pid!),
    stop: () => cluster.destroy(),
  };
}
