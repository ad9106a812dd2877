// Tests forward compatibility: frames from a future release may contain unknown message kinds, fields,
// columns, capabilities and error codes. The decoder must ignore the unknown parts, so that old and new nodes
// can work together during an upgrade.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import { decodeFrame, encodeFrame, FRAME_VERSION, packValue, unpackValue } from "../../../src/wire/codec.ts";
import { columnsOf } from "../../../src/wire/columnar-messages.ts";
import {
  decodeHandshake,
  decodeWelcome,
  encodeWelcome,
  type Identity,
  ringIdentity,
} from "../../../src/wire/handshake.ts";
import { allowedFrom, packMessage, type Source } from "../../../src/wire/schema.ts";
import { MESSAGE_ARBITRARIES } from "./arbitraries.ts";

const CLIENT: Source = { path: "client", from: "client" };
const NODE: Source = { path: "client", from: "node" };
const PEER: Source = { path: "peer", from: "node" };
const GOSSIP: Source = { path: "gossip", from: "node" };
const KINDS = Object.keys(MESSAGE_ARBITRARIES) as Message["kind"][];
const ADDED = [0, "later", null, [1, ["two"]], Uint8Array.of(3)];
const GET: Message = { kind: "get", id: 1, key: "k", read: "one", want: "value", notAfter: 0 };
/** Message kinds that this build does not know. The first takes one byte, and the second more. */
const UNKNOWN_KINDS = [112, 5_000];

function sourceOf(kind: string): Source {
  const forPages = [CLIENT, NODE].map((source) => ({ ...source, isForPage: true }));
  return [CLIENT, NODE, PEER, GOSSIP, ...forPages].find((source) => allowedFrom(source).has(kind))!;
}

/** Decodes a frame into plain arrays that a test can modify. */
function unpacked(frame: Uint8Array): unknown[] {
  const result = unpackValue(frame);
  if (!result.ok) throw new Error(result.reason);
  return result.value as unknown[];
}

describe("A frame of a later build", () => {
  test.each(KINDS)("has further fields behind those of %s", (kind) => {
    const arbitrary: fc.Arbitrary<Message> = MESSAGE_ARBITRARIES[kind];
    fc.assert(
      fc.property(arbitrary, (message) => {
        const frame = packValue([FRAME_VERSION, [...packMessage(message), ...ADDED], packMessage(message)]);
        expect(decodeFrame(frame, sourceOf(kind))).toEqual({ ok: true, messages: [message, message] });
      }),
      { numRuns: 20 },
    );
  });

  test.each(KINDS.filter((kind) => columnsOf(kind) !== undefined))(
    "has further columns behind those of %s",
    (kind) => {
      const arbitrary: fc.Arbitrary<Message> = MESSAGE_ARBITRARIES[kind];
      fc.assert(
        fc.property(fc.array(arbitrary, { minLength: 1, maxLength: 5 }), (messages) => {
          const groups = unpacked(encodeFrame(messages)).slice(1) as [number, unknown][];
          const longer = groups.map(([code, bytes]) =>
            code < 0 ? [code, Uint8Array.of(...(bytes as Uint8Array), 0x11, 0, 1, 2)] : [code, bytes],
          );
          const runs = longer.filter(([code]) => (code as number) < 0);
          fc.pre(runs.length === longer.length);
          expect(decodeFrame(packValue([FRAME_VERSION, ...longer]), sourceOf(kind))).toEqual({
            ok: true,
            messages,
          });
        }),
        { numRuns: 20 },
      );
    },
  );

  test.each<[string, Source, Message, (fields: unknown[]) => unknown[]]>([
    [
      "an entry",
      PEER,
      {
        ...{ kind: "readReply", id: 1, status: "ok", isInSync: true, isNewcomer: false, clearedVersion: 0 },
        entry: {
          ...{ key: "k", version: 5, origin: 1, expiresAt: 0, format: 1, value: Uint8Array.of(65) },
          ...{ opClient: 0, opSeq: 0, opAttempt: 0 },
        },
        known: undefined,
      },
      (fields) => fields.with(5, [...(fields[5] as unknown[]), ...ADDED]),
    ],
    [
      "a change",
      CLIENT,
      {
        ...{ kind: "write", id: 1, key: "k", change: { type: "touch", ttlMs: 5 }, write: "quorum" },
        ...{ opClient: 1, opSeq: 1, attempt: 1, isDecidedHere: false, notAfter: 0, begunAt: 0 },
      },
      (fields) => fields.with(3, [2, [5, ...ADDED], ...ADDED]),
    ],
    [
      "a member of the topology",
      NODE,
      {
        ...{ kind: "topology", ringId: "", replicas: 3, defaultWrite: "quorum", defaultRead: "one" },
        valueBytesMax: 5,
        members: [
          {
            ...{ id: "n1" as MemberId, address: "h:1", zone: "", weight: 1 },
            ...{ liveness: "alive", ringState: "active" },
          },
        ],
      },
      // The `null` fills the optional transit.
      (fields) => fields.with(6, [[...(fields[6] as unknown[][])[0]!, null, ...ADDED]]),
    ],
    [
      "a member's record",
      GOSSIP,
      {
        ...{ kind: "sync", wantsReply: false },
        records: [
          {
            ...{ id: "n1" as MemberId, address: "h:1", zone: "", weight: 1, placeSeq: 0, wanted: undefined },
            ...{ generation: 5, incarnation: 0, liveness: "alive", ringSeq: 1, ringState: "active" },
            ...{ settledRingId: "", preparedRingId: "" },
          },
        ],
      },
      // The `null` fills the optional field for a pending placement change, which precedes the added fields.
      (fields) => fields.with(2, [[...(fields[2] as unknown[][])[0]!, null, ...ADDED]]),
    ],
  ])("has further fields in %s", (_name, source, message, alter) => {
    const frame = packValue([FRAME_VERSION, alter(packMessage(message))]);

    expect(decodeFrame(frame, source)).toEqual({ ok: true, messages: [message] });
  });

  test("has unknown kinds between known ones, alone and as columns", () => {
    const [known] = unpacked(encodeFrame([GET])).slice(1);
    const unknown = UNKNOWN_KINDS.flatMap((code) => [[code], [code, ...ADDED], [-code, Uint8Array.of(1, 2)]]);
    const frame = packValue([FRAME_VERSION, ...unknown, known, ...unknown, known]);

    expect(decodeFrame(frame, CLIENT)).toEqual({ ok: true, messages: [GET, GET] });
  });

  test("refuses a request with an unknown error code", () => {
    const frame = packValue([FRAME_VERSION, [14, 1, 99, "Too late for that", 0, false]]);

    const failed = { kind: "failed", id: 1, code: "ERR_PROTOCOL", message: "Too late for that" };
    expect(decodeFrame(frame, NODE)).toEqual({
      ok: true,
      messages: [{ ...failed, applied: "no", elsewhere: false }],
    });
  });
});

describe("A handshake of a later build", () => {
  const capabilities = Array.from({ length: 100 }, (_, index) => `later-${index}`);
  const node: Identity = {
    ...{ role: "node", clusterName: "prod", clusterId: "g1", id: "n1", generation: 5 },
    ...{ address: "10.0.0.1:7400", clientId: 0, ring: ringIdentity(3) },
  };
  const identity = [1, "prod", "g1", "n1", 5, "10.0.0.1:7400", 0, [16_384, 104, 1, 3, ...ADDED], ...ADDED];
  const nonce = new Uint8Array(32).fill(7);

  test("decodes when its hello has additional fields", () => {
    const hello = [0, [1, 3, capabilities, false, nonce, identity, "", ...ADDED], ...ADDED];

    expect(decodeHandshake(packValue(hello))).toEqual({
      ...{ type: "hello", protocolMin: 1, protocolMax: 3, capabilities, isSecured: false, nonce },
      identity: node,
    });
  });

  test("has the capabilities that the previous release appends to its hello", () => {
    const hello = [0, [1, 2, ["direct"], false, nonce, identity, "", null, ["is-warm"]]];

    expect(decodeHandshake(packValue(hello))).toMatchObject({ capabilities: ["direct", "is-warm"] });
  });

  test("decodes when its answer has additional fields", () => {
    const grants = { classes: ["read"], prefixes: ["a/"] } as const;
    const forUser = unpacked(encodeWelcome({ protocol: 1, capabilities, identity: node, grants }))[3];

    const toNode = decodeWelcome(packValue([1, capabilities, identity, null, ...ADDED]));
    const toUser = decodeWelcome(packValue([1, capabilities, identity, forUser, ...ADDED]));

    expect(toNode).toEqual({ protocol: 1, capabilities, identity: node });
    expect(toUser).toEqual({ protocol: 1, capabilities, identity: node, grants });
    expect(decodeHandshake(packValue([3, [Uint8Array.of(1), nonce, ...ADDED]]))).toEqual({
      ...{ type: "ready", welcome: Uint8Array.of(1), proof: nonce },
    });
  });

  test("is refused for a reason that has no code here", () => {
    const refused = { type: "refused", code: "ERR_PROTOCOL", reason: "Not on a Monday" };

    expect(decodeHandshake(packValue([4, [99, "Not on a Monday", ...ADDED]]))).toEqual(refused);
  });
});
