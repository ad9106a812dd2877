// Tests socket.io with its Redis adapter: three servers, each on a different node, see each other's sockets.

import { execFile } from "node:child_process";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { Redis } from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { afterAll, expect, test, vi } from "vitest";

const addresses = process.env.REDIS_ADDRESSES.split(",");
const PATIENCE = 60_000;
const undo = [];
afterAll(async () => {
  for (const step of undo.reverse()) await step();
});

const command = join(import.meta.dirname, "../../../dist/src/cli/main.js");
const cluster = (...args) =>
  promisify(execFile)(process.execPath, [command, "cluster", ...args, "--state", process.env.RINGHOLD_STATE]);

/** Starts one server and one socket at each address. Returns each server with what its socket received. */
async function startServers(adapterOf) {
  const sites = [];
  for (const address of addresses) {
    const [publisher, subscriber] = [1, 2].map(() => new Redis(`redis://${address}`));
    for (const client of [publisher, subscriber]) client.on("error", () => {});
    const http = createServer();
    const server = new Server(http, { adapter: adapterOf(publisher, subscriber) });
    await new Promise((resolve) => http.listen(0, "127.0.0.1", resolve));
    const socket = io(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"] });
    const received = [];
    socket.on("news", (text) => received.push(text));
    await new Promise((resolve) => socket.on("connect", resolve));
    undo.push(() => [publisher, subscriber].forEach((client) => void client.disconnect()));
    undo.push(() => server.close());
    undo.push(() => socket.close());
    sites.push({ server, received });
  }
  return sites;
}

/** Waits until each server sees the sockets of all servers. Adapters subscribe in the background. */
async function expectAllSockets(sites) {
  for (const { server } of sites)
    await vi.waitFor(async () => expect(await server.fetchSockets()).toHaveLength(sites.length), PATIENCE);
}

let sent = 0;

/** Delivery is at most once, so each server broadcasts until one of its messages has reached every socket. */
async function expectBroadcasts(sites) {
  for (const { server } of sites) {
    const texts = [];
    await vi.waitFor(() => {
      const text = `news ${++sent}`;
      texts.push(text);
      server.emit("news", text);
      expect(texts.some((each) => sites.every(({ received }) => received.includes(each)))).toBe(true);
    }, PATIENCE);
  }
  for (const { received } of sites) expect(received).toEqual([...new Set(received)]);
}

test("fetchSockets() finds the sockets of all servers, and messages reach them", async () => {
  const sites = await startServers(createAdapter);

  await expectAllSockets(sites);
  await expectBroadcasts(sites);
});

// A client with one address waits for that node, as it would for a single Redis server.
test("The sharded adapter of a killed node resumes when it is back, and the others go on", async () => {
  const sites = await startServers(createShardedAdapter);
  await expectAllSockets(sites);
  await expectBroadcasts(sites);

  await cluster("kill", "node-3");
  try {
    await expectBroadcasts(sites.slice(0, 2));
  } finally {
    await cluster("restart", "node-3");
  }

  await expectAllSockets(sites);
  await expectBroadcasts(sites);
}, 240_000);
