import type { Socket } from "node:net";
import { Writable } from "node:stream";
import { finished } from "node:stream/promises";
import { expect, test } from "vitest";
import { writeParts } from "../../../../src/redis/connection/write-parts.ts";
import { ReplyWriter } from "../../../../src/redis/protocol/reply.ts";

test("writeParts frees the large buffers once a slow socket has written them, and no others", async () => {
  const received: Buffer[] = [];
  const socket = new Writable({
    write: (chunk, _encoding, done) => setImmediate(() => received.push(Buffer.from(chunk)) && done()),
  });
  const writer = new ReplyWriter();
  const values = [10, 500_000, 10, 60_000, 70_000, 10].map((length, index) => `${index}`.repeat(length));

  const parts = values.flatMap((value) => {
    writer.write(Buffer.from(value), 2);
    const taken = writer.takeParts();
    writeParts(socket as Socket, taken);
    return taken;
  });
  await finished(socket.end());

  expect(Buffer.concat(received).toString()).toBe(
    values.map((each) => `$${each.length}\r\n${each}\r\n`).join(""),
  );
  expect(parts.filter(({ length }) => length === 0)).toHaveLength(2);
});
