// Sends a key that is invalid UTF-8 in a batched (columnar) frame, and checks the effect on the node, its
// clients and the other nodes.

import { afterEach, expect, test, vi } from "vitest";
import type { Message } from "../../../../src/core/messages/message.ts";
import { type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { clientIdentity } from "../../../../src/io/links/link.ts";
import { encodeFrame } from "../../../../src/wire/codec.ts";
import { FIRST_TRY } from "../../../support/first-try.ts";
import { expectListed } from "../../../support/listed.ts";
import { closeAll, connectGreeted, type RawSocket } from "../../../unit/io/links/link-fixture.ts";

const nodes: EmbeddedNode[] = [];
/** The reasons for which connections between nodes were closed. */
const closed: unknown[] = [];
const nothing = () => {};
const logger = {
  ...{ error: nothing, warn: nothing, info: nothing },
  debug: (facts: object, text: string) => {
    if (text === "link closed") closed.push(facts);
  },
};
afterEach(async () => {
  closeAll();
  await Promise.all(nodes.splice(0).map((node) => node.stop()));
});

async function start(name: string, join?: string): Promise<EmbeddedNode> {
  const node = await startNode({
    name,
    listen: "127.0.0.1:0",
    memory: "16mb",
    logger,
    ...(join && { join }),
  });
  nodes.push(node);
  return node;
}

/**
 * Sends a message with every `~` of its key replaced by 0xff, which is invalid UTF-8. A lenient decoder would
 * turn 600 such bytes into 1,800 bytes of replacement characters.
 */
async function say(node: EmbeddedNode, message: Message): Promise<RawSocket> {
  const identity = clientIdentity({ clusterName: "ringhold", clientId: 77 });
  const raw = await connectGreeted(node.url.replace("ringhold://", ""), "client", identity);
  const frame = encodeFrame([message]);
  raw.webSocket.send(frame.map((byte) => (byte === "~".charCodeAt(0) ? 0xff : byte)));
  return raw;
}

const KEY = "~".repeat(600);
const WRITE: Message = {
  kind: "write",
  id: 1,
  key: KEY,
  change: { type: "set", value: new Uint8Array(3), format: 2, ttlMs: 0, condition: "none", ifVersion: 0 },
  write: "async",
  opClient: 77,
  opSeq: 1,
  ...FIRST_TRY,
};

const READ: Message = { kind: "get", id: 1, key: KEY, read: "quorum", want: "value", notAfter: 0 };

test("a key that is no UTF-8 ends the connection that it came by, and no other", async () => {
  const node = await start("n1");
  const other = await start("n2", node.url);
  await vi.waitFor(() => expect(other.status().verdict).toMatch(/^SAFE/), 20_000);
  await node.cache().set("honest", 1);
  closed.length = 0;

  for (const each of [node, other]) {
    for (const message of [WRITE, READ]) {
      const raw = await say(each, message);
      await vi.waitFor(() => expect(raw.closed?.code).toBe(1002));
    }
  }

  await expectListed(() => other.cache().keys(), ["honest"]);
  expect(await node.cache().get("honest", { read: "quorum" })).toBe(1);
  expect(closed).toEqual([]);
});
