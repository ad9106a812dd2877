import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import WebSocket, { WebSocketServer } from "ws";
import { watchTransfers } from "../../../../src/io/flow-control/transfer-progress.ts";

async function connectedPair() {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  await once(server, "listening");
  const sender = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const [[receiver, request], [response]] = await Promise.all([
    once(server, "connection"),
    once(sender, "upgrade"),
  ]);
  onTestFinished(() => {
    sender.terminate();
    server.close();
  });
  const progress = { sender: 0, receiver: 0 };
  watchTransfers(sender, (response as IncomingMessage).socket, () => progress.sender++);
  watchTransfers(receiver, request.socket as Socket, () => progress.receiver++);
  return { sender, receiver: receiver as WebSocket, progress };
}

test("watchTransfers reports progress at both ends while a message arrives in parts", async () => {
  const { sender, progress } = await connectedPair();

  await vi.waitFor(() => {
    sender.send(Buffer.alloc(1_400), { fin: false });
    expect(progress.sender).toBeGreaterThan(1);
  });

  expect(progress.receiver).toBeGreaterThanOrEqual(progress.sender);
});

test("watchTransfers reports nothing when each message arrives whole", async () => {
  const { sender, receiver, progress } = await connectedPair();
  let count = 0;
  receiver.on("message", () => count++);

  await vi.waitFor(() => {
    sender.send(Buffer.alloc(1_400));
    expect(count).toBeGreaterThan(3);
  });

  expect(progress).toEqual({ sender: 0, receiver: 0 });
});
