// Tests the relays with a plain TCP server in place of a node.

import { randomBytes } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { RelayNetwork } from "../../../src/testing/relay-network.ts";

/** Starts a node that sends `reply` and closes. */
async function relayTo(reply: Buffer) {
  const network = new RelayNetwork({ hasRelays: true, hasRedis: false });
  const { port, advertisedPort } = await network.assignPorts("a");
  const server = createServer((socket) => socket.end(reply)).listen(port, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => {
    network.closeRelays("a");
    server.close();
  });
  return { network, server, port: advertisedPort!, dial: () => connect(advertisedPort!, "127.0.0.1") };
}

test("heal delivers the bytes and the close that an isolation held back", async () => {
  const { network, server, dial } = await relayTo(Buffer.from("held"));
  network.change((faults) => faults.isolate("a"));
  const client = dial();
  const [accepted] = await once(server, "connection");
  await vi.waitFor(() => expect(accepted.closed).toBe(true));
  expect(client).toMatchObject({ bytesRead: 0, closed: false });

  network.change((faults) => faults.heal());

  expect(String(await buffer(client))).toBe("held");
});

test("delay keeps a stream whole that is larger than the relay's buffer", async () => {
  const sent = randomBytes(12 * 1024 * 1024);
  const { network, dial } = await relayTo(sent);

  network.change((faults) => faults.delay("a", 50));

  expect((await buffer(dial())).equals(sent)).toBe(true);
});

test("closeRelays refuses connections, and keeps the port reserved for the node's restart", async () => {
  const { network, port, dial } = await relayTo(Buffer.from("back"));
  const rival = createSocket("udp4");
  onTestFinished(() => void rival.close());

  network.closeRelays("a");

  await expect(buffer(dial())).rejects.toMatchObject({ code: "ECONNREFUSED" });
  await expect(once(rival.bind(port, "127.0.0.1"), "listening")).rejects.toMatchObject({
    code: "EADDRINUSE",
  });
  await network.assignPorts("a");
  expect(String(await buffer(dial()))).toBe("back");
});
