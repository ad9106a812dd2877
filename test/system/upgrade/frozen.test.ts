// The previous release's own codec and the current one agree on the bytes of every message that they share.

import fc from "fast-check";
import { expect, test } from "vitest";
import type { Message } from "../../../src/core/messages/message.ts";
import { isInProtocol, PROTOCOL_MIN } from "../../../src/core/messages/protocol.ts";
import * as codec from "../../../src/wire/codec.ts";
import { allowedFrom, type Source } from "../../../src/wire/schema.ts";
import { MESSAGE_ARBITRARIES } from "../../unit/wire/arbitraries.ts";
import { PREVIOUS, previousModule } from "./released.ts";

const KINDS = Object.keys(MESSAGE_ARBITRARIES) as Message["kind"][];
const SOURCES: readonly Source[] = [
  { path: "client", from: "client" },
  { path: "client", from: "node" },
  { path: "peer", from: "node" },
  { path: "gossip", from: "node" },
  { path: "client", from: "client", isForPage: true },
  { path: "client", from: "node", isForPage: true },
];

const previous = await previousModule<typeof codec>("wire/codec.ts");

test.each(KINDS)(`decodeFrame of ${PREVIOUS.version} loses nothing of a %s in its protocol`, (kind) => {
  const source = SOURCES.find((each) => allowedFrom(each).has(kind))!;
  const arbitrary: fc.Arbitrary<Message> = MESSAGE_ARBITRARIES[kind];
  const property = fc.property(fc.array(arbitrary, { minLength: 1, maxLength: 4 }), (drawn) => {
    const messages = drawn.filter((message) => isInProtocol(message, PROTOCOL_MIN));
    if (messages.length === 0) return;
    const frame = Buffer.from(codec.encodeFrame(messages));

    const decoded = previous.decodeFrame(frame, source);

    // The names of fields may differ between releases, so bytes are compared.
    expect(decoded.ok && Buffer.from(previous.encodeFrame(decoded.messages))).toEqual(frame);
  });

  fc.assert(property, { numRuns: 50 });
});
