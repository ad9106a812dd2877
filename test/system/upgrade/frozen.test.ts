// Checks wire compatibility with the released package. Its own codec and the current one must produce and
// accept the same bytes for every message.
//
// @module-tag soak

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import fc from "fast-check";
import { beforeAll, describe, expect, test } from "vitest";
import type * as errors from "../../../src/base/errors.ts";
import * as values from "../../../src/client/values/value-codec.ts";
import { IS_WARM } from "../../../src/core/messages/capabilities.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import * as codec from "../../../src/wire/codec.ts";
import * as handshake from "../../../src/wire/handshake.ts";
import * as schema from "../../../src/wire/schema.ts";
import { MESSAGE_ARBITRARIES } from "../../unit/wire/arbitraries.ts";
import { releasedPackage } from "./released.ts";

const KINDS = Object.keys(MESSAGE_ARBITRARIES) as Message["kind"][];
const SOURCES: readonly schema.Source[] = [
  { path: "client", from: "client" },
  { path: "client", from: "node" },
  { path: "peer", from: "node" },
  { path: "gossip", from: "node" },
];
/** The number of message kinds in the released package. */
const OLD_KINDS = 42;
/** The names that the released package has for these kinds. Only their numbers travel. */
const OLD_NAMES: Readonly<Record<string, string>> = {
  redisAddress: "doorAddress",
  trackSlots: "watch",
  trackingSlots: "watching",
  trackedChanges: "changed",
};

/** One value of each type that has its own encoding. */
const VALUES: readonly unknown[] = [
  ...["text", "\ufeffmarked", 42, -0, 2n ** 70n, Number.MAX_SAFE_INTEGER, null, true, /a+/giu, new Date(5)],
  ...[Uint8Array.of(1, 2), new Float32Array([1.5]), new DataView(new ArrayBuffer(3)), new TypeError("wrong")],
  new Map<unknown, unknown>([[1, { a: new Set([[1], "two"]) }]]),
  { deep: { deeper: [-0, Number.NaN, undefined, { text: "\ufeffmarked" }] } },
];

let old: typeof codec & typeof errors & typeof handshake & typeof schema & typeof values;

beforeAll(async () => {
  const sources = join(await releasedPackage("0.1.0"), "dist", "src");
  const files = [
    "base/errors.js",
    "wire/codec.js",
    "wire/handshake.js",
    "wire/schema.js",
    "client/values.js",
  ];
  const modules = files.map((file) => import(pathToFileURL(join(sources, file)).href));
  old = Object.assign({}, ...(await Promise.all(modules)));
}, 600_000);

/** Whether the message is sent only to peers with a capability that the released package lacks. */
function isNewer(message: Message): boolean {
  if (message.kind === "failed") return !old.ERROR_CODES.includes(message.code);
  if (message.kind === "forwarded") return isNewer(message.reply);
  const handedOn =
    message.kind === "write" ? ({ kind: "forward", id: 0, request: message } as const) : message;
  const needed = handshake.capabilityFor(handedOn);
  return needed !== undefined && !old.CAPABILITIES.includes(needed);
}

describe("The released build", () => {
  test("makes and reads the same frames", () => {
    const known = KINDS.filter((kind) => old.kindOf(schema.codeOf(kind)) !== undefined);
    for (const kind of known) {
      const oldKind = (OLD_NAMES[kind] ?? kind) as Message["kind"];
      const source = SOURCES.find((source) => old.allowedFrom(source).has(oldKind))!;
      const arbitrary: fc.Arbitrary<Message> = MESSAGE_ARBITRARIES[kind];
      const several = fc.array(
        arbitrary.filter((message) => !isNewer(message)),
        { minLength: 1, maxLength: 4 },
      );
      fc.assert(
        fc.property(several, (messages) => {
          const frame = codec.encodeFrame(messages);
          const theirs = messages.map((message) => ({ ...message, kind: oldKind }) as Message);
          expect(old.encodeFrame(theirs)).toEqual(frame);
          expect(old.decodeFrame(frame, source)).toEqual({ ok: true, messages: theirs });
        }),
        { numRuns: 100 },
      );
    }
    expect(known).toHaveLength(OLD_KINDS);
  });

  test("reads the values that this build writes, and writes what this build reads", () => {
    for (const value of VALUES) {
      const [theirs, ours] = [old.encodeValue(value, 1_000), values.encodeValue(value, 1_000)];
      expect(old.decodeValue(ours.format, ours.bytes)).toEqual(value);
      expect(values.decodeValue(theirs.format, theirs.bytes)).toEqual(value);
    }
  });

  test("refuses a value with records, and does not misread it", () => {
    const { format, bytes } = values.encodeValue([{ id: 1 }, { id: 2 }], 1_000, true);

    expect(() => old.decodeValue(format, bytes)).toThrow("cannot be decoded: an unknown extension");
  });

  test("takes this build's hello and welcome, with all its capabilities", () => {
    const identity: handshake.Identity = {
      ...{ role: "node", clusterName: "c", genesisId: "g", id: "n1", generation: 5 },
      ...{ address: "10.0.0.1:7400", clientId: 0, ring: handshake.ringIdentity(3) },
    };
    const capabilities = handshake.listedCapabilities([...handshake.CAPABILITIES, IS_WARM]);
    const protocols = { protocolMin: handshake.PROTOCOL_MIN, protocolMax: handshake.PROTOCOL_MAX };
    const nonce = new Uint8Array(32);
    const hello = { type: "hello", ...protocols, capabilities, isSecured: true, nonce, identity } as const;
    const welcome = { protocol: 1, capabilities, identity };

    const whole = { ...hello, capabilities: [...handshake.CAPABILITIES, IS_WARM] };
    expect(old.decodeHandshake(handshake.encodeHandshake(whole))).toEqual(hello);
    expect(old.decodeWelcome(handshake.encodeWelcome(welcome))).toEqual(welcome);
    const withStanding = {
      ...identity,
      standing: { ageMs: 1, service: "serving", isUnused: false },
    } as const;
    expect(old.decodeHandshake(handshake.encodeHandshake({ ...hello, identity: withStanding }))).toEqual(
      hello,
    );
    const negotiated = { ...welcome, capabilities: old.CAPABILITIES };
    expect(old.decodeWelcome(handshake.encodeWelcome({ ...negotiated, identity: withStanding }))).toEqual(
      negotiated,
    );
    expect(
      old.checkHello({ ...protocols, identity: { ...identity, id: "n2" } }, hello, "peer"),
    ).toBeUndefined();
  });
});
