import fc from "fast-check";
import { Packr } from "msgpackr";
import { describe, expect, test } from "vitest";
import type { MemberId, RingId } from "../../../src/base/ids.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import type { Replicate } from "../../../src/core/messages/replicas.ts";
import { decodeFrame, encodeFrame, FRAME_VERSION, packValue, releaseFrame } from "../../../src/wire/codec.ts";
import type { Borrowed } from "../../../src/wire/column-packing.ts";
import { columnsOf } from "../../../src/wire/columnar-messages.ts";
import { allowedFrom, codeOf, costOf, packMessage, type Source } from "../../../src/wire/schema.ts";
import { budget } from "../../support/budget.ts";
import { MESSAGE_ARBITRARIES } from "./arbitraries.ts";
import { isValidMessage } from "./valid-message.ts";

const SOURCES: readonly Source[] = [
  { path: "client", from: "client" },
  { path: "client", from: "node" },
  { path: "peer", from: "node" },
  { path: "gossip", from: "node" },
  { path: "client", from: "client", isForPage: true },
  { path: "client", from: "node", isForPage: true },
];
const KINDS = Object.keys(MESSAGE_ARBITRARIES) as Message["kind"][];

/** Returns a type of sender that is allowed to send this kind of message. */
function sourceOf(kind: string): Source {
  return SOURCES.find((source) => allowedFrom(source).has(kind))!;
}

function decode(frame: Uint8Array, source: Source): readonly Message[] {
  const decoded = decodeFrame(frame, source);
  if (!decoded.ok) throw new Error(decoded.reason);
  return decoded.messages;
}

describe.each(KINDS)("a message of kind %s", (kind) => {
  const arbitrary: fc.Arbitrary<Message> = MESSAGE_ARBITRARIES[kind];
  const source = sourceOf(kind);

  test("comes back equal, alone and in runs", () => {
    fc.assert(
      fc.property(fc.array(arbitrary, { minLength: 1, maxLength: 4 }), (messages) => {
        expect(decode(encodeFrame(messages), source)).toEqual(messages);
      }),
      { numRuns: budget(60) },
    );
  });

  test("is what the plain checker calls valid", () => {
    fc.assert(
      fc.property(arbitrary, (message) => {
        expect(isValidMessage(message)).toBe(true);
        expect(decode(encodeFrame([message]), source).every(isValidMessage)).toBe(true);
      }),
      { numRuns: budget(30) },
    );
  });

  test("costOf is an upper bound on the encoded bytes and items", () => {
    fc.assert(
      fc.property(arbitrary, (message) => {
        const cost = costOf(message);
        const packed = packMessage(message);
        expect(cost.bytes).toBeGreaterThanOrEqual(packValue(packed).length);
        expect(cost.items).toBeGreaterThanOrEqual(countItems(packed));
      }),
      { numRuns: budget(60) },
    );
  });

  test("is refused from everybody who may not send it", () => {
    const [message] = fc.sample(arbitrary, 1);
    for (const other of SOURCES.filter((other) => !allowedFrom(other).has(kind))) {
      expect(decodeFrame(encodeFrame([message!]), other).ok).toBe(false);
      expect(decodeFrame(encodeFrame([message!, message!]), other).ok).toBe(false);
    }
  });

  test("is refused with a field too few", () => {
    const [message] = fc.sample(arbitrary, 1);
    const packed = packMessage(message!);

    expect(decodeFrame(packValue([FRAME_VERSION, packed]), source).ok).toBe(true);
    expect(decodeFrame(packValue([FRAME_VERSION, packed.slice(0, -1)]), source).ok).toBe(false);
  });
});

describe("encodeFrame", () => {
  test("encodes what all clients are told once, and never uses its memory again", () => {
    const members = Array.from({ length: 4_000 }, (_, index) => `a-long-name-${index}` as MemberId);
    const ringId = "00000000000000aa" as RingId;
    const news = {
      kind: "topologyUpdate",
      ringId,
      members: [],
      gone: members,
      suspect: [],
      dead: [],
    } as const;
    const large = { kind: "got", id: 1, found: true, format: 2, version: 0, expiresAt: 0 } as const;

    const frame = encodeFrame([news]);
    releaseFrame(frame);
    encodeFrame([{ ...large, value: new Uint8Array(frame.length - 500) }]);

    expect(encodeFrame([news])).toBe(frame);
    expect(decode(frame, { path: "client", from: "node" })).toEqual([news]);
  });

  test("keeps the order of a mixed batch", () => {
    const arbitrary = fc.array(
      fc.oneof(MESSAGE_ARBITRARIES.get, MESSAGE_ARBITRARIES.write, MESSAGE_ARBITRARIES.ping),
      { maxLength: 30 },
    );
    fc.assert(
      fc.property(arbitrary, (messages) => {
        expect(decode(encodeFrame(messages), { path: "client", from: "client" })).toEqual(messages);
      }),
    );
  });

  test("sends columns that decode to the same as single messages", () => {
    for (const kind of KINDS) {
      const columns = columnsOf(kind);
      if (columns === undefined) continue;
      const arbitrary: fc.Arbitrary<Message> = MESSAGE_ARBITRARIES[kind];
      fc.assert(
        fc.property(fc.array(arbitrary, { minLength: 2, maxLength: 12 }), (messages) => {
          const singles = packValue([FRAME_VERSION, ...messages.map(packMessage)]);
          expect(decode(encodeFrame(messages), sourceOf(kind))).toEqual(decode(singles, sourceOf(kind)));
        }),
        { numRuns: budget(50) },
      );
    }
  });

  test("is smaller with columns than with single messages when only ids and keys differ", () => {
    const messages = Array.from({ length: 64 }, (_, id): Message => get(id, `key:${id}`));
    const singles = packValue([FRAME_VERSION, ...messages.map(packMessage)]);

    expect(encodeFrame(messages).length).toBeLessThan(0.7 * singles.length);
  });

  test("never lets a run cost more than its messages alone", () => {
    fc.assert(
      fc.property(fc.array(MESSAGE_ARBITRARIES.replicate, { minLength: 2, maxLength: 20 }), (messages) => {
        const bound = messages.reduce((sum, message) => sum + costOf(message).bytes, 16);
        expect(encodeFrame(messages).length).toBeLessThanOrEqual(bound);
      }),
    );
  });

  test("does not share its result with later frames", () => {
    const first = encodeFrame([get(1, "a")]);
    const copy = first.slice();

    for (let id = 0; id < 2_000; id++) encodeFrame([get(id, "x".repeat(50))]);

    expect(first).toEqual(copy);
  });

  test("sends entries to several nodes as they are, whatever was sent in between", () => {
    const some = fc.array(MESSAGE_ARBITRARIES.replicate as fc.Arbitrary<Replicate>, {
      minLength: 1,
      maxLength: 4,
    });
    fc.assert(
      fc.property(some, some, (first, second) => {
        const later = first.map((message) => ({ ...message, id: message.id >>> 1, notAfter: 5 }));
        for (const messages of [first, later, second, later.slice(0, 1), later, first])
          expect(decode(encodeFrame(messages), sourceOf("replicate"))).toEqual(messages);
      }),
      { numRuns: budget(60) },
    );
  });

  test("sends a large entry as it is although the memory of its first frame is used again", () => {
    const [message] = fc.sample(MESSAGE_ARBITRARIES.replicate as fc.Arbitrary<Replicate>, 1);
    const largeOf = (byte: number) => ({
      ...message!,
      entry: { ...message!.entry, value: new Uint8Array(100_000).fill(byte) },
    });
    const [one, other] = [largeOf(1), largeOf(2)];
    for (const sent of [one, other, one, one, other]) {
      const frame = encodeFrame([sent]);
      const [received] = decode(frame, sourceOf("replicate")) as readonly Replicate[];
      expect(Buffer.compare(received!.entry.value!, sent.entry.value)).toBe(0);
      releaseFrame(frame);
    }
  });

  test("keeps numbers up to 2^53 - 1 exact", () => {
    for (const heldVersion of [0, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 48 + 1, 2 ** 53 - 2, 2 ** 53 - 1]) {
      const message: Message = {
        kind: "replicated",
        id: 2 ** 32 - 1,
        status: "newer",
        isInSync: true,
        heldVersion,
      };
      expect(decode(encodeFrame([message]), { path: "peer", from: "node" })).toEqual([message]);
    }
  });

  test("keeps a byte order mark at the start of a key of any length", () => {
    for (const key of ["\ufeff", "\ufeffa", `\ufeff${"a".repeat(100)}`, `\ufeff${"é".repeat(200)}`]) {
      expect(decode(encodeFrame([get(1, key)]), { path: "client", from: "client" })).toEqual([get(1, key)]);
    }
  });

  test("cuts the text of a failure that is too long to be accepted", () => {
    const failure: Message = {
      kind: "failed",
      id: 1,
      code: "ERR_TIMEOUT",
      message: "é".repeat(5_000),
      applied: "maybe",
      elsewhere: false,
    };

    const [received] = decode(encodeFrame([failure]), { path: "client", from: "node" });

    expect(received).toEqual({ ...failure, message: "é".repeat(1_024) });
  });
});

describe("decodeFrame", () => {
  const CLIENT: Source = { path: "client", from: "client" };

  test("returns values that are views of the frame", () => {
    const frame = encodeFrame([got(1, Uint8Array.of(1, 2, 3)), got(2, Uint8Array.of(4, 5, 6))]);

    const messages = decode(frame, { path: "client", from: "node" });

    expect(messages.map((message) => message.kind === "got" && message.value.buffer)).toEqual([
      frame.buffer,
      frame.buffer,
    ]);
  });

  test("accepts a frame without messages", () => {
    expect(decode(encodeFrame([]), CLIENT)).toEqual([]);
  });

  test("accepts 64-bit integers of other encoders as numbers when they are safe", () => {
    // [1, [7, 5n]] is a ping.
    expect(decode(hex("92 01 92 07 cf 0000000000000005"), CLIENT)).toEqual([{ kind: "ping", sentMs: 5 }]);
    expect(decodeFrame(hex("92 01 92 07 cf ffffffffffffffff"), CLIENT).ok).toBe(false);
  });

  test.each([
    ["no frame", hex("01")],
    ["another version", packValue([2])],
    ["no version", packValue([])],
    ["a group that is no array", packValue([1, 1])],
    ["an empty group", packValue([1, []])],
    ["a kind that is text", packValue([1, ["get", 1]])],
    ["a kind named like a property of arrays", packValue([1, ["length"]])],
    ["kind zero", packValue([1, [0]])],
    ["a kind with a fraction", packValue([1, [1.5, 1, "k", 0, 0, 0]])],
    ["columns of a kind without columns", packValue([1, [-codeOf("ping"), [1]]])],
    ["columns that are no bytes", packValue([1, [-1, [1], "k", 0, 0, 0]])],
    ["columns without messages", gets("00000000 1100 1000 1000 1000 1000")],
    ["columns without a count", gets("000000")],
    ["more messages than there are bytes", gets("ffffffff 1001 1001 6b 1000 1000 1000")],
    ["columns that end early", gets("01000000 1101 00 1001 6b 1000 1000")],
    ["a key that ends after the columns do", gets("01000000 1101 00 10ff 6b 1000 1000 1000")],
    ["an unknown width of numbers", gets("01000000 1301 000000 1001 6b 1000 1000 1000")],
    ["an unknown base of numbers", gets("01000000 2101 00 1001 6b 1000 1000 1000")],
    ["doubles with a base", gets("01000000 1801 0000000000000000 1001 6b 1000 1000 1000")],
    ["an empty key in columns", gets("01000000 1101 00 1000 1000 1000 1000")],
    ["a read mode that is not there", gets("01000000 1101 00 1001 6b 1003 1000 1000")],
    ["a want with a fraction", gets("01000000 1101 00 1001 6b 1000 80000000000000e03f 1000")],
    [
      "an instant in columns that is no number",
      gets("01000000 1101 00 1001 6b 1000 1000 80000000000000f87f"),
    ],
    ["an id beyond 2^32", gets("01000000 41ffffffff 01 1001 6b 1000 1000 1000")],
    ["an empty key", packValue([1, [1, 1, "", 0, 0, 0]])],
    ["a key of 1,025 bytes", packValue([1, [1, 1, "k".repeat(1_025), 0, 0, 0]])],
    ["a key of 1,026 bytes in 342 characters", packValue([1, [1, 1, "€".repeat(342), 0, 0, 0]])],
    ["a key that is a number", packValue([1, [1, 1, 5, 0, 0, 0]])],
    ["a negative id", packValue([1, [1, -1, "k", 0, 0, 0]])],
    ["an id of 2^32", packValue([1, [1, 2 ** 32, "k", 0, 0, 0]])],
    ["an id with a fraction", packValue([1, [1, 1.5, "k", 0, 0, 0]])],
    ["an unknown read mode", packValue([1, [1, 1, "k", 3, 0, 0]])],
    ["a read mode by name", packValue([1, [1, 1, "k", "one", 0, 0]])],
    ["a negative instant", packValue([1, [1, 1, "k", 0, 0, -1]])],
    ["an instant that is no number", packValue([1, [1, 1, "k", 0, 0, Number.NaN]])],
    ["an infinite instant", packValue([1, [1, 1, "k", 0, 0, Number.POSITIVE_INFINITY]])],
    ["slots that descend", packValue([1, [5, 1, [2, 1]]])],
    ["a slot twice", packValue([1, [5, 1, [2, 2]]])],
    ["slot 16,384", packValue([1, [5, 1, [16_384]]])],
    ["1,025 slots", packValue([1, [5, 1, Array.from({ length: 1_025 }, (_, slot) => slot)]])],
    [
      "an increment by infinity",
      packValue([1, [2, 1, "k", [3, [Number.POSITIVE_INFINITY, 0]], 0, 1, 1, 1, 0]]),
    ],
    ["an unknown change", packValue([1, [2, 1, "k", [6, [0]], 0, 1, 1, 1, 0]])],
    ["a scan without a limit", packValue([1, [3, 1, [1], "", "", 0]])],
    ["a reply sent as a request", packValue([1, [9, 1, true]])],
  ])("refuses %s", (_name, frame) => {
    expect(decodeFrame(frame, CLIENT)).toMatchObject({ ok: false, reason: expect.any(String) });
  });

  test("reads columns that another encoder wrote", () => {
    const frame = gets("02000000 1101 0004 1001 6b6c 1000 1000 1009");

    expect(decode(frame, CLIENT)).toEqual([
      { ...get(1, "k"), notAfter: 9 },
      { ...get(5, "l"), notAfter: 9 },
    ]);
  });

  test("refuses more messages in all groups together than a frame may hold", () => {
    const count = 40_000;
    const ids = `${"00".repeat(count)}`;
    const written = hex(`409c0000 1100 ${ids} 1001 1000`);
    const group = [-codeOf("written"), written];
    const NODE: Source = { path: "client", from: "node" };

    expect(decode(packValue([1, group]), NODE)).toHaveLength(count);
    expect(decodeFrame(packValue([1, group, group]), NODE).ok).toBe(false);
  });

  test("accepts a key of exactly 1,024 bytes in any script", () => {
    for (const key of ["k".repeat(1_024), "é".repeat(512), `${"€".repeat(341)}k`, "😀".repeat(256)]) {
      expect(decode(encodeFrame([get(1, key)]), CLIENT)).toEqual([get(1, key)]);
    }
  });

  test("refuses pull replies whose lists disagree", () => {
    const [message] = fc.sample(MESSAGE_ARBITRARIES.pulledSlots, 1);
    const frame = packValue([1, packMessage({ ...message!, floors: [...message!.floors, 0] })]);

    expect(decodeFrame(frame, { path: "peer", from: "node" }).ok).toBe(false);
  });

  test("rejects frames that contain msgpack records or maps", () => {
    const records = new Packr({ useRecords: true }).pack([1, [7, { a: 1 }]]);
    const maps = new Packr({ useRecords: false }).pack([1, { constructor: 1, toString: 2 }]);

    expect(decodeFrame(records, CLIENT).ok).toBe(false);
    expect(decodeFrame(maps, CLIENT).ok).toBe(false);
    // After the decoder has seen a msgpackr record definition, it must still read small integers as integers.
    expect(decode(encodeFrame([get(65, "k")]), CLIENT)).toEqual([get(65, "k")]);
  });
});

function get(id: number, key: string): Message {
  return { kind: "get", id, key, read: "one", want: "value", notAfter: 0 };
}

function got(id: number, value: Uint8Array): Message {
  return { kind: "got", id, found: true, format: 2, value, version: 0, expiresAt: 0 };
}

/**
 * Builds a frame with one batch of `get` requests, from its columns in hex. The test "reads columns" has a
 * valid example.
 */
function gets(digits: string): Uint8Array {
  return packValue([1, [-codeOf("get"), hex(digits)]]);
}

function hex(digits: string): Uint8Array {
  return Uint8Array.from(Buffer.from(digits.replaceAll(" ", ""), "hex"));
}

function countItems(packed: unknown): number {
  return Array.isArray(packed) ? packed.reduce((sum: number, item) => sum + countItems(item), 1) : 1;
}

test("holds keys in columns to their bound also where they are no UTF-8 and each byte becomes three", () => {
  const key = "~".repeat(600);
  const frame = encodeFrame([{ kind: "get", id: 1, key, read: "one", want: "value", notAfter: 0 }]);
  const hostile = frame.map((byte) => (byte === "~".charCodeAt(0) ? 0xff : byte));

  const decoded = decodeFrame(hostile, { path: "client", from: "client" });

  // A key that the decoder accepts in columns must also be valid when it is sent on in a single message.
  const replies = (decoded.ok ? decoded.messages : []).map((message) =>
    decodeFrame(
      encodeFrame([
        {
          ...message,
          kind: "scanned",
          id: 1,
          keys: ["key" in message ? message.key : ""],
          slotsDone: 0,
          after: "",
        } as Message,
      ]),
      {
        path: "client",
        from: "node",
      },
    ),
  );
  expect(replies.filter(({ ok }) => !ok)).toEqual([]);
});

test("encodeFrame leaves out the large values that it may borrow, and changes no other byte", () => {
  const got = (size: number): Message => {
    const value = new Uint8Array(size).fill(size % 251);
    return { kind: "got", id: size, found: true, format: 0, value, version: 1, expiresAt: 0 };
  };
  const written: Message = { kind: "written", id: 1, outcome: true };
  const messages = [got(10), got(9_000), got(70_000), got(20), written, got(8_191), got(8_192)];
  const borrowed: Borrowed[] = [];

  const frame = encodeFrame(messages, borrowed);

  const parts = borrowed.flatMap(({ at, bytes }, index) => [
    frame.subarray(borrowed[index - 1]?.at, at),
    bytes,
  ]);
  const whole = Buffer.concat([...parts, frame.subarray(borrowed.at(-1)!.at)]);
  expect(borrowed.map(({ bytes }) => bytes.length)).toEqual([9_000, 70_000, 8_192]);
  expect(whole.equals(encodeFrame(messages))).toBe(true);
});
