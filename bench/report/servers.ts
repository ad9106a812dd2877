// Starts the servers of a side, with default options: three nodes, or one Valkey.

import {
  type Servers,
  startRedisServers,
  startRingholdNodes,
} from "../../src/benchmarks/peers/start-servers.ts";
import { commandFile } from "../../src/local/node-process.ts";
import { startBehindPort } from "../lib/redis-port.ts";
import type { Side } from "./method.ts";

export function startServers(side: Side): Promise<Servers> {
  if (side === "Valkey") return startRedisServers(1);
  return side === "Ringhold" ? startRingholdNodes(3, []) : startBehindPort(side, [], commandFile());
}
