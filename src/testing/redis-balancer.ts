// The TCP load balancer behind a test cluster's `redisUrl`. It sends each new connection to the first node
// that is ready, so a test knows which node to kill. As with a balancer in production, an open connection
// stays with its node, and the client has to notice that the node is paused or cut off.

import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { hasQuorum } from "../local/node-health.ts";
import { DelayLine } from "./delay-line.ts";
import { reservePort } from "./reserve-port.ts";

const HOST = "127.0.0.1";

/** A node that clients can reach. */
export interface Backend {
  /** Where it answers the readiness probe. */
  readonly address: string;
  readonly redisPort: number;
}

/** Starts a balancer, which lives as long as this process, and returns its URL. */
export async function startRedisBalancer(backends: () => Promise<readonly Backend[]>): Promise<string> {
  // Connections that arrive together share their probes.
  let choice: Promise<Backend | undefined> | undefined;
  const server = createServer({ noDelay: true }, async (client) => {
    client.on("error", () => client.destroy());
    choice ??= backends()
      .then(choose)
      .finally(() => {
        choice = undefined;
      });
    const backend = await choice;
    if (backend === undefined || client.destroyed) client.destroy();
    else forward(client, backend);
  });
  const port = await reservePort();
  await once(server.listen(port, HOST), "listening");
  return `redis://${HOST}:${port}`;
}

/** If no node is ready, the client gets one all the same, whose errors say what is wrong. */
async function choose(backends: readonly Backend[]): Promise<Backend | undefined> {
  for (const backend of backends) if (await hasQuorum(backend.address)) return backend;
  return backends[0];
}

function forward(client: Socket, { redisPort }: Backend): void {
  const node = connect({ host: HOST, port: redisPort, noDelay: true });
  node.on("error", () => node.destroy());
  new DelayLine({ source: client, target: node }, () => 0);
  new DelayLine({ source: node, target: client }, () => 0);
}
