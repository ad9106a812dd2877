// socket.io with its Redis adapter: two servers, each at another node, know of each other's sockets.

import { execFile } from "node:child_process";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { Redis } from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { afterAll, expect, test, vi } from "vitest";

const addresses = process.env.REDIS_ADDRESSES.split(",").slice(0, 2);
const undo = [];
afterAll(async () => {
  for (const step of undo.reverse()) await step();
});

const command = join(import.meta.dirname, "../../dist/src/cli/main.js");
const cluster = (...args) =>
  promisify(execFile)(process.execPath, [command, "cluster", ...args, "--state", process.env.RINGHOLD_STATE]);

/** Starts one server and one socket at each address, and waits until the servers know of each other. */
async function startServers(adapterOf) {
  const servers = [];
  const received = [];
  for (const address of addresses) {
    const [publisher, subscriber] = [new Redis(`redis://${address}`), new Redis(`redis://${address}`)];
    for (const client of [publisher, subscriber]) client.on("error", () => {});
    const http = createServer();
    const server = new Server(http, { adapter: adapterOf(publisher, subscriber) });
    await new Promise((resolve) => http.listen(0, "127.0.0.1", resolve));
    const socket = io(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"] });
    socket.on("news", (text) => received.push(text));
    await new Promise((resolve) => socket.on("connect", resolve));
    undo.push(() => [publisher, subscriber].forEach((client) => void client.disconnect()));
    undo.push(() => server.close());
    undo.push(() => socket.close());
    servers.push(server);
  }

  // An adapter subscribes in its own time.
  for (const server of servers)
    await vi.waitFor(async () => expect(await server.fetchSockets()).toHaveLength(2), 10_000);
  return { servers, received };
}

test("fetchSockets() finds the sockets of all servers, and messages reach them", async () => {
  const { servers, received } = await startServers(createAdapter);

  servers[0].emit("news", "extra");
  await vi.waitFor(() => expect(received).toEqual(["extra", "extra"]));
});

test("The sharded adapter reaches all servers, also after a node is killed and when it is back", async () => {
  const { servers, received } = await startServers(createShardedAdapter);
  let sent = 0;
  const expectBroadcast = () => {
    const prefix = `${++sent} `;
    let attempt = 0;
    // Delivery is at most once, so broadcast until one message has reached both sockets.
    return vi.waitFor(() => {
      const texts = received.filter((text) => text.startsWith(prefix));
      servers[0].emit("news", prefix + attempt++);
      expect(new Set(texts).size).toBeLessThan(texts.length);
    }, 30_000);
  };

  await expectBroadcast();
  await cluster("kill", "node-3");
  try {
    await expectBroadcast();
  } finally {
    await cluster("restart", "node-3");
  }
  await expectBroadcast();
}, 120_000);
