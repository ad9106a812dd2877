// Checks that the `ws` library can read the WebSocket frames that Ringhold builds itself, including those
// that the connecting side writes through a shared buffer.

import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import type { AddressInfo, connect } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import { SHORT_FRAME_BYTES_MAX, shortFrame } from "../../../../src/io/links/websocket-frame.ts";
import { connectPlain } from "../../../../src/io/network/tcp-connect.ts";

test.each([
  ["dialled", true],
  ["was dialled", false],
])("shortFrame of every length is received intact from the side that %s", async (_, isDialler) => {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const near = new WebSocket(`ws://127.0.0.1:${port}`, { createConnection: connectPlain as typeof connect });
  onTestFinished(() => {
    near.terminate();
    server.close();
  });
  const [[far, request], [response]] = await Promise.all([once(server, "connection"), once(near, "upgrade")]);
  const { socket }: IncomingMessage = isDialler ? response : request;
  const reader: WebSocket = isDialler ? far : near;
  const received: Buffer[] = [];
  reader.on("message", (data, isBinary) => isBinary && received.push(data as Buffer));
  const frames = Array.from({ length: SHORT_FRAME_BYTES_MAX + 1 }, (_, size) =>
    Buffer.alloc(size, `${size};`),
  );

  for (const frame of frames) socket.write(shortFrame([frame], frame.length, isDialler));

  await vi.waitFor(() => expect(received.length).toBe(frames.length), 4_000);
  expect(frames.findIndex((frame, index) => !frame.equals(received[index]!))).toBe(-1);
});
