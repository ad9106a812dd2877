// Links with a secret behind a relay, which makes them encrypted although they are on loopback.

import { afterEach, describe, expect, type TestContext, test, vi } from "vitest";
import type { Message } from "../../../../src/core/messages/message.ts";
import { encodeFrame } from "../../../../src/wire/codec.ts";
import { FRAME_FAULTS, frameRelay } from "../../../support/frame-relay.ts";
import { closeAll, dial, get, startAcceptor } from "./link-fixture.ts";

const secret = "sesame";

afterEach(closeAll);

async function openRelayed(context: TestContext) {
  const node = await startAcceptor({ secret });
  const relay = await frameRelay(context, node.address);
  const dialer = await dial(relay.address, { secret });
  return { relay, dialer, acceptor: node.ends[0]! };
}

function reply(id: number, bytes = 20): Message {
  const value = new Uint8Array(Buffer.alloc(bytes, "private"));
  return { kind: "got", id, found: true, format: 2, value, version: 0, expiresAt: 0 };
}

test("A link on one loopback connection sends its frames as they are", async () => {
  const node = await startAcceptor({ secret });
  let received = "";
  node.server.on("upgrade", (_, socket) => {
    socket.prependListener("data", (chunk) => {
      received += chunk;
    });
  });

  (await dial(node.address, { secret })).link!.send(get(1, "private"));

  await vi.waitFor(() => expect(received).toContain("private"));
});

test.for([20, 3_970, 70_000, 3_000_000])(
  "A relayed link delivers keys and values of %i bytes, and hides them",
  async (bytes, context) => {
    const { relay, dialer, acceptor } = await openRelayed(context);
    const replies = [reply(1, bytes), reply(2), reply(3, bytes)];
    const texts = (messages: readonly Message[]) =>
      messages.map((each) => each.kind === "got" && Buffer.from(each.value).toString("latin1"));

    dialer.link!.send(get(1, "private"));
    for (const message of replies) acceptor.link!.send(message);

    await vi.waitFor(() => expect([acceptor.messages.length, dialer.messages.length]).toEqual([1, 3]));
    expect(texts(dialer.messages).join() === texts(replies).join()).toBe(true);
    expect(acceptor.messages).toEqual([get(1, "private")]);
    expect(Buffer.concat(relay.frames).includes("private")).toBe(false);
  },
);

describe.for(["dialer", "acceptor"] as const)("A relayed link from the %s", (from) => {
  const message = from === "dialer" ? get : reply;
  const faults = {
    ...FRAME_FAULTS,
    "replaced by a plain one": () => () => [encodeFrame([message(9)])],
  };

  test.for(Object.entries(faults))(
    "closes at a frame that is %s, which has no effect",
    async ([name, fault], context) => {
      const { relay, dialer, acceptor } = await openRelayed(context);
      const [sender, receiver] = from === "dialer" ? [dialer, acceptor] : [acceptor, dialer];
      relay.change = fault();

      for (const id of [1, 2, 3]) {
        sender.link!.send(message(id));
        sender.link!.flush!();
      }

      await vi.waitFor(() => expect(sender.closes).toHaveLength(1));
      expect(receiver.closes).toEqual(["protocol: a frame was changed, repeated or reordered on its way"]);
      expect(receiver.messages).toMatchObject(name === "repeated" ? [{ id: 1 }] : []);
    },
  );
});

test("A relayed link closes at a frame that is sent back to its sender", async (context) => {
  const { relay, dialer, acceptor } = await openRelayed(context);
  dialer.link!.send(get(1));
  await vi.waitFor(() => expect(acceptor.messages).toHaveLength(1));
  const own = relay.frames.at(-1)!;
  relay.change = () => [own];

  acceptor.link!.send(reply(1));

  await vi.waitFor(() => expect(dialer.closes).toEqual([expect.stringContaining("a frame was changed")]));
});
