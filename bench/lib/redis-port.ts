// Starts three nodes for Redis clients.

import { type Servers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";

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
  const all = mode === "port" ? flags : [...flags, "--redis-unordered"];
  const servers = await startRingholdNodes(3, all, { redisBasePort: 0, command });
  return { ...servers, addresses: servers.addresses.slice(0, 1) };
}
