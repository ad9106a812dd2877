import { Writable } from "node:stream";
import { expect, test } from "vitest";
import { PushBacklog } from "../../../../src/redis/connection/push-backlog.ts";
import { PushReply } from "../../../../src/redis/protocol/reply.ts";

const CHUNK = Buffer.alloc(64 * 1024);
const stalled = (length: number): Writable[] =>
  Array.from({ length }, () => new Writable({ write: () => {} }));

test.each([20, 200])(
  "PushBacklog holds at most 40 MiB and keeps the reader, when %i sockets stall",
  (count) => {
    let disconnects = 0;
    const backlog = new PushBacklog(() => disconnects++);
    const reader = new Writable({ write: (_chunk, _encoding, done) => done() });
    const sockets = [reader, ...stalled(count)];

    for (let round = 0; round < 600; round++) {
      for (const socket of sockets) backlog.write(socket, CHUNK.subarray());
      const held = sockets.reduce((sum, socket) => sum + (socket.destroyed ? 0 : socket.writableLength), 0);
      expect(held).toBeLessThanOrEqual(40 * 2 ** 20);
    }

    expect([disconnects, reader.destroyed]).toEqual([count, false]);
  },
);

test("PushBacklog closes nothing when one large message waits for a thousand sockets", () => {
  const backlog = new PushBacklog(() => {});
  const [sockets, message] = [stalled(1_000), new PushReply(["message", "news", CHUNK])];

  for (const socket of sockets) backlog.write(socket, backlog.shared(message, 2));

  expect(sockets.some(({ destroyed }) => destroyed)).toBe(false);
});
