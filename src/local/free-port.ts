// Finds free TCP ports on the loopback interface. Another process can take a port before it is used; the node
// then fails to listen and reports it.

import { once } from "node:events";
import { createServer, type Server } from "node:net";

const PORT_MIN = 10_000;
const PORT_MAX = 28_000;
/** The ports above those, which test clusters reserve (testing/reserve-port.ts). */
export const RESERVABLE_PORTS = { first: PORT_MAX, end: 32_000 } as const;
const ATTEMPTS_MAX = 1_000;
/** The port range is split into this many parts. A process uses one, so parallel tests rarely collide. */
const PARTS = 16;
const PART_SIZE = Math.floor((PORT_MAX - PORT_MIN) / PARTS);
/** Ports already given to callers, which may not have bound them yet. Cleared when the set grows large. */
const handedOut = new Set<number>();

export async function isPortFree(port: number): Promise<boolean> {
  const server = await tryListen(port);
  server?.close();
  return server !== undefined;
}

/**
 * Returns `count` distinct, random free ports that are not in `besides`. The OS takes ports for outgoing
 * connections from 32768 up (49152 outside Linux). The returned ports are lower, so no outgoing connection
 * can take a node's port while that node restarts.
 */
export async function findFreePorts(count: number, besides: readonly number[] = []): Promise<number[]> {
  const servers: Server[] = [];
  const ports: number[] = [];
  try {
    // Keep each port bound until all are found, so that no port is returned twice.
    for (let attempt = 0; ports.length < count && attempt < ATTEMPTS_MAX; attempt++) {
      const port = PORT_MIN + (process.pid % PARTS) * PART_SIZE + Math.floor(Math.random() * PART_SIZE);
      if (handedOut.has(port) || besides.includes(port)) continue;
      const server = await tryListen(port);
      if (server === undefined) continue;
      servers.push(server);
      ports.push(port);
    }
  } finally {
    for (const server of servers) server.close();
  }
  if (ports.length < count)
    throw new Error(`Cannot find ${count} free ports from ${PORT_MIN} to ${PORT_MAX}`);
  if (handedOut.size > PART_SIZE / 2) handedOut.clear();
  for (const port of ports) handedOut.add(port);
  return ports;
}

/** Returns a server that listens on the port, or `undefined` if the port cannot be bound. */
function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer();
  server.listen({ port, host: "127.0.0.1", exclusive: true });
  return once(server, "listening").then(
    () => server,
    () => undefined,
  );
}
