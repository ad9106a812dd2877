// Finds free TCP ports on the loopback interface. Another process can take a port before it is used; the node
// then fails to listen and reports it.

import { createServer, type Server } from "node:net";

const PORT_MIN = 10_000;
const PORT_MAX = 32_000;
const ATTEMPTS_MAX = 1_000;
/** The range is split by process id, so that parallel test processes draw from different parts. */
const PARTS = 16;
const PART_SIZE = Math.floor((PORT_MAX - PORT_MIN) / PARTS);
/** Ports that this process has returned and that may not be bound yet. Cleared when it covers half a part. */
const handedOut = new Set<number>();

/** Whether 127.0.0.1 has this port free now. */
export async function isPortFree(port: number): Promise<boolean> {
  const server = await tryListen(port);
  server?.close();
  return server !== undefined;
}

/**
 * Returns `count` distinct free ports, chosen at random below the ephemeral range (32768 and up on Linux,
 * 49152 elsewhere), so that no outgoing connection takes the port of a node that is down.
 *
 * @param besides Ports that are not to be chosen, free or not.
 */
export async function findFreePorts(count: number, besides: readonly number[] = []): Promise<number[]> {
  const servers: Server[] = [];
  const ports: number[] = [];
  try {
    // All are held open until the last one has been found, so that none is handed out twice.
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
  if (ports.length < count) throw new Error(`Found no ${count} free ports from ${PORT_MIN} to ${PORT_MAX}`);
  if (handedOut.size > PART_SIZE / 2) handedOut.clear();
  for (const port of ports) handedOut.add(port);
  return ports;
}

/** Returns a server that listens on the port, or `undefined` if the port cannot be bound. */
function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer();
  return new Promise<Server>((resolve, reject) => {
    server.once("error", reject);
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => resolve(server));
  }).catch(() => undefined);
}
