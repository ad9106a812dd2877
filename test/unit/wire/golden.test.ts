// Golden bytes of some frames. Changing them changes the protocol, and breaks clusters that run two releases
// side by side. A deliberate change needs a new protocol version beside the old one.

import { describe, expect, test } from "vitest";
import { ERROR_CODES } from "../../../src/base/errors.ts";
import type { MemberId, RingId, Slot } from "../../../src/base/ids.ts";
import type { MemberRecord } from "../../../src/core/messages/members.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { decodeFrame, encodeFrame } from "../../../src/wire/codec.ts";
import { encodeHandshake, encodeWelcome, type Identity, proofInput } from "../../../src/wire/handshake.ts";
import { errorCode } from "../../../src/wire/message-part-codecs.ts";
import { codeOf, costOf, packMessage, type Source } from "../../../src/wire/schema.ts";
import { MESSAGE_ARBITRARIES } from "./arbitraries.ts";

const RING = "0123456789abcdef" as RingId;
const FROM_CLIENT: Source = { path: "client", from: "client" };
const FROM_NODE: Source = { path: "client", from: "node" };
const FROM_PEER: Source = { path: "peer", from: "node" };
const FROM_GOSSIP: Source = { path: "gossip", from: "node" };

const ENTRY: Entry = {
  key: "k",
  version: 2 ** 52 + 1,
  origin: 0xdead_beef,
  expiresAt: 1_700_000_000_000,
  format: 1,
  value: Uint8Array.of(104, 105),
  opClient: 77,
  opSeq: 300,
  opAttempt: 1,
};
const RECORD: MemberRecord = {
  id: "n1" as MemberId,
  address: "127.0.0.1:7400",
  zone: "a",
  weight: 1,
  placeSeq: 0,
  wanted: undefined,
  generation: 5,
  incarnation: 0,
  liveness: "alive",
  ringSeq: 2,
  ringState: "active",
  settledRingId: RING,
  preparedRingId: "",
};

const FRAMES: readonly (readonly [string, Source, readonly Message[], string])[] = [
  [
    "one get",
    FROM_CLIENT,
    [{ kind: "get", id: 1, key: "user:1", read: "one", want: "value", notAfter: 0 }],
    "dd000000020192ffc600000015010000001101001006757365723a31100010001000",
  ],
  [
    "three gets",
    FROM_CLIENT,
    [1, 2, 300].map((id) => ({
      kind: "get",
      id,
      key: `k${id}`,
      read: "quorum",
      want: "entry",
      notAfter: 12.5,
    })),
    "dd000000020192ffc600000026030000001201000001002b0111020000026b316b326b333030100110018000" +
      "00000000002940",
  ],
  [
    "a set, alone and in a run",
    FROM_CLIENT,
    [
      ...[1, 2].map(
        (id): Message => ({
          kind: "write",
          id,
          key: "k",
          change: {
            type: "set",
            value: Uint8Array.of(id, 0xff),
            format: 2,
            ttlMs: 60_000,
            condition: "absent",
            ifVersion: 0,
          },
          write: "quorum",
          opClient: 2 ** 40,
          opSeq: id,
          attempt: 1,
          isDecidedHere: false,
          notAfter: 0,
          begunAt: 0,
        }),
      ),
      {
        kind: "write",
        id: 3,
        key: "n",
        change: { type: "increment", by: -1, ttlMs: 0 },
        write: "all",
        opClient: 1,
        opSeq: 9,
        attempt: 2,
        isDecidedHere: false,
        notAfter: 0,
        begunAt: 5,
      },
    ],
    "dd000000030192fec600000032020000001101000110016b6b100201ff02ff10024060ea0000100110001001" +
      "800000000000007042110100011001100010009b0203a16e920392ff0002010902c20005",
  ],
  [
    "replies",
    FROM_NODE,
    [
      { kind: "got", id: 1, found: true, format: 1, value: Uint8Array.of(97), version: 0, expiresAt: 0 },
      { kind: "got", id: 2, found: false, format: 1, value: new Uint8Array(0), version: 0, expiresAt: 0 },
      { kind: "written", id: 3, outcome: true },
      { kind: "written", id: 4, outcome: 41.5 },
      { kind: "failed", id: 5, code: "ERR_NO_QUORUM", message: "1 of 2", applied: "no", elsewhere: true },
    ],
    "dd000000040192f8c600000017020000001101000111000100100111000100611000100092f7c60000001d02" +
      "00000011030001110100010800000000000000000000000000c04440960e0503a631206f66203200c3",
  ],
  [
    "a replicate with a value and its answer",
    FROM_PEER,
    [
      { kind: "replicate", id: 7, ringId: RING, purpose: "hint", entry: ENTRY, over: 2 ** 52, notAfter: 0 },
      { kind: "replicated", id: 7, status: "stored", isInSync: true, heldVersion: ENTRY.version },
    ],
    "dd000000030192edc6000000520100000011070001101030313233343536373839616263646566100210016b" +
      "80010000000000304340efbeadde8000008056febc78421001100110026869104d402c010000100180000000" +
      "0000003043100092ecc6000000140100000011070010001001800100000000003043",
  ],
  [
    "a run of replicates with a tombstone",
    FROM_PEER,
    [
      { kind: "replicate", id: 8, ringId: RING, purpose: "client", entry: ENTRY, over: 0, notAfter: 9 },
      {
        kind: "replicate",
        id: 9,
        ringId: RING,
        purpose: "client",
        entry: { ...ENTRY, key: "l", value: undefined, expiresAt: 0 },
        over: 0,
        notAfter: 9,
      },
    ],
    "dd000000020192edc60000005902000000110800010110103031323334353637383961626364656610001001" +
      "6b6c80010000000000304340efbeadde0800008056febc784200000000000000001001110001001100020068" +
      "69104d402c010000100110001009",
  ],
  [
    "a refusal of three requests",
    FROM_NODE,
    [{ kind: "overloaded", ids: [1, 2, 70_000], retryAfterMs: 40 }],
    "dd00000002019327930102ce0001117028",
  ],
  [
    "a pull",
    FROM_PEER,
    [
      {
        kind: "pull",
        id: 1,
        ringId: RING,
        isPreCopy: false,
        slots: [0, 16_383] as Slot[],
        digests: [
          { sum: 0, count: 0 },
          { sum: 2 ** 53 - 1, count: 3 },
        ],
        after: "",
      },
    ],
    "dd000000020192e7c60000003b010000001101000110103031323334353637383961626364656610001000100212000000ff3f080000000000000000ffffffffffff3f4311000003",
  ],
  [
    "a probe with an update",
    FROM_GOSSIP,
    [
      {
        kind: "probe",
        seq: 1,
        target: "n2" as MemberId,
        updates: [{ record: { ...RECORD, liveness: "suspect" }, accuser: "n3" as MemberId }],
      },
    ],
    "dd0000000201941d01a26e3291929ba26e31ae3132372e302e302e313a37343030a161010500010202b03031" +
      "3233343536373839616263646566a0a26e33",
  ],
  [
    "loading and invalidating",
    FROM_CLIENT,
    [
      { kind: "claim", id: 7, key: "k", isEarly: true, waitMs: 50, notAfter: 0 },
      { kind: "release", id: 9, key: "k", version: 3, restMs: 100 },
      { kind: "invalidateAll", id: 10, tags: [5], prefixes: ["a:"], notAfter: 0 },
    ],
    "dd0000000401963207a16bc33200953509a16b036495360a910591a2613a00",
  ],
  [
    "following changes",
    FROM_CLIENT,
    [{ kind: "follow", id: 7, ringId: "0123456789abcdef" as RingId, term: 3, next: 4 }],
    "dd0000000201955007b0303132333435363738396162636465660304",
  ],
  ["what was invalidated", FROM_PEER, [{ kind: "invalidated", id: 7, newest: 9 }], "dd000000020193380709"],
  [
    "a transaction",
    FROM_CLIENT,
    [
      {
        kind: "write",
        id: 7,
        key: "r",
        change: {
          type: "commit",
          items: [
            {
              ...{ key: "k", value: Uint8Array.of(1), format: 2, expiresAt: 0 },
              ...{ condition: "version", ifVersion: 5, isRead: false },
            },
          ],
        },
        write: "quorum",
        ...{ opClient: 3, opSeq: 4, attempt: 1, isDecidedHere: false, notAfter: 0, begunAt: 0 },
      },
    ],
    "dd00000002019b0207a17292069197a16bc4010102000305c201030401c20000",
  ],
  [
    "a set whose caller wants its version",
    FROM_CLIENT,
    [
      {
        kind: "write",
        id: 1,
        key: "k",
        change: {
          type: "set",
          value: Uint8Array.of(1),
          format: 0,
          ttlMs: 0,
          condition: "version",
          ifVersion: 9,
          wantsVersion: true,
        },
        write: "quorum",
        ...{ opClient: 3, opSeq: 4, attempt: 1, isDecidedHere: false, notAfter: 0, begunAt: 0 },
      },
    ],
    "dd000000020192fec6000000210100000011010010016b1001011000100010071009100110031004100110001000",
  ],
  [
    "a change that was decided alone",
    FROM_PEER,
    [
      {
        kind: "decide",
        id: 7,
        ringId: RING,
        entry: ENTRY,
        ...{ basis: "held", baseVersion: 6, baseOrigin: 5, hadValue: true, operations: [], notAfter: 0 },
      },
    ],
    "dd000000020192d0c2c60000004f010000001107000110103031323334353637383961626364656610016b80" +
      "010000000000304340efbeadde8000008056febc78421001100110026869104d402c010000100110001006100510011000",
  ],
  [
    "the end of a transaction",
    FROM_PEER,
    [{ kind: "settle", record: "r", isCommitted: true, keys: ["k"] }],
    "dd0000000201943fa172c391a16b",
  ],
  [
    "wishes for a place",
    FROM_CLIENT,
    [
      { kind: "place", id: 7, zone: "b", weight: 2 },
      { kind: "place", id: 8, zone: undefined, weight: 64 },
    ],
    "dd0000000301942c07a16202942c08c040",
  ],
  [
    "a record with a change of place",
    FROM_GOSSIP,
    [
      {
        kind: "gossip",
        updates: [
          {
            record: { ...RECORD, placeSeq: 1, wanted: { seq: 2, zone: "b", weight: 3 } },
            accuser: "",
          },
        ],
      },
    ],
    "dd0000000201922191929ca26e31ae3132372e302e302e313a37343030a161010500000202b030313233343536373839616263646566a092019302a16203a0",
  ],
  [
    "a member in transit",
    FROM_GOSSIP,
    [
      {
        kind: "sync",
        wantsReply: false,
        records: [{ ...RECORD, transit: { step: 2, role: "moving", zone: "b", weight: 3 } }],
      },
    ],
    "dd00000002019322c2919ca26e31ae3132372e302e302e313a37343030a161010500000202b030313233343536373839616263646566a09300c0940201a16203",
  ],
];

describe("the bytes of frames do not change", () => {
  test.each(FRAMES)("%s", (_name, source, messages, golden) => {
    const frame = encodeFrame(messages);

    expect(Buffer.from(frame).toString("hex")).toBe(golden);
    expect(decodeFrame(frame, source)).toEqual({ ok: true, messages });
  });
});

describe("the bytes of the handshake do not change", () => {
  const identity: Identity = {
    role: "node",
    clusterName: "c",
    clusterId: "g1",
    id: "n1",
    generation: 1_700_000_000_000,
    address: "127.0.0.1:7400",
    clientId: 0,
    ring: { slotCount: 16_384, capPercent: 104, hashVersion: 1, replicas: 3 },
  };
  const nonce = Uint8Array.from({ length: 32 }, (_, index) => index);
  const greeting = {
    type: "hello",
    protocolMin: 1,
    protocolMax: 1,
    capabilities: ["x"],
    isSecured: true,
    nonce,
    identity,
  } as const;
  const hello = encodeHandshake(greeting);

  test.each([
    [
      "hello",
      hello,
      "920098010191a178c3c420000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f98" +
        "01a163a26731a26e31cb4278bcfe56800000ae3132372e302e302e313a373430300094cd4000680103a0c0",
    ],
    [
      "hello with an offer of encryption",
      encodeHandshake({ ...greeting, encryption: { offer: Uint8Array.of(1, 2), loopback: "l" } }),
      "92009a010191a178c3c420000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f98" +
        "01a163a26731a26e31cb4278bcfe56800000ae3132372e302e302e313a373430300094cd4000680103a0c0" +
        "9092c4020102a16c",
    ],
    ["encrypted", encodeHandshake({ type: "encrypted", answer: Uint8Array.of(1, 2) }), "920591c4020102"],
    [
      "challenge",
      encodeHandshake({ type: "challenge", nonce }),
      "920191c420000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
    ],
    ["proof", encodeHandshake({ type: "proof", proof: Uint8Array.of(1, 2) }), "920291c4020102"],
    [
      "ready",
      encodeHandshake({
        type: "ready",
        welcome: encodeWelcome({ protocol: 1, capabilities: [], identity: { ...identity, id: "n2" } }),
        proof: new Uint8Array(0),
      }),
      "920392c42d9301909801a163a26731a26e32cb4278bcfe56800000ae3132372e302e302e313a373430300094" +
        "cd4000680103c400",
    ],
    ["refused", encodeHandshake({ type: "refused", code: "ERR_PROTOCOL", reason: "no" }), "92049209a26e6f"],
    [
      "what a proof is over",
      proofInput("dialer", { path: "peer", hello: nonce, challenge: nonce, welcome: new Uint8Array(0) }),
      "96b472696e67686f6c642068616e647368616b652031a66469616c6572a470656572c4200001020304050607" +
        "08090a0b0c0d0e0f101112131415161718191a1b1c1d1e1fc420000102030405060708090a0b0c0d0e0f1011" +
        "12131415161718191a1b1c1d1e1fc400",
    ],
  ])("%s", (_name, bytes, golden) => {
    expect(Buffer.from(bytes).toString("hex")).toBe(golden);
  });
});

test("the numbers of kinds and error codes do not change", () => {
  const kinds = Object.keys(MESSAGE_ARBITRARIES) as Message["kind"][];

  expect(new Set(kinds.map(codeOf)).size).toBe(kinds.length);
  expect(kinds.map((kind) => `${kind} ${codeOf(kind)}`).join(", ")).toBe(
    "get 1, write 2, scan 3, clear 4, count 5, proxy 48, scanOwned 121, countDatabase 125, command 6, ping 7, got 8, written 9, " +
      "scanned 10, cleared 11, counted 12, commanded 13, failed 14, pong 15, topology 16, topologyUpdate 97, " +
      "read 17, readReply 18, replicate 19, replicated 20, clearReplica 21, " +
      "clearReplicaReply 22, forward 23, forwarded 24, pull 25, pullLoaded 110, pulledSlots 66, catchUp 27, " +
      "catchUpReply 28, probe 29, ack 30, probeRequest 31, nack 32, gossip 33, sync 34, departed 116, " +
      "redisAddress 37, publish 38, shardPublish 118, shardListeners 119, post 115, relay 117, poll 113, polled 114, listeners 45, listening 46, overloaded 39, trackSlots 40, trackingSlots 41, trackedChanges 42, memoryInfo 122, buildInfo 120, secrets 43, snapshot 111, keepPlace 85, recover 86, place 44, " +
      "claim 50, claimed 51, queue 92, queued 93, invalidateUpTo 57, follow 80, followed 81, release 53, invalidateAll 54, pendingCutoff 123, invalidateRules 59, invalidateTags 58, invalidated 56, " +
      "promise 60, promised 61, decide 62, askReport 100, report 101, copyQuery 35, copyReply 36, pageQuery 94, pageReply 96, confirm 95, settle 63, " +
      "use 76, purged 70, purgeAck 71, absenceQuery 72, absenceReply 73, used 74, idle 79, pinnedRoom 75, " +
      "stopping 82, forget 83, forgetSlots 84, versionQuery 126, versionReply 127, digestQuery 64, digestReply 65, " +
      "leasePing 47, leasePong 49, revokeLeases 68, leasesRevoked 69, safetyQuery 77, safetyReply 78",
  );
  expect(ERROR_CODES.map((code) => `${code} ${errorCode.pack(code)}`).join(", ")).toBe(
    "ERR_INVALID_OPTION 0, ERR_INVALID_ARGUMENT 1, ERR_TOO_LARGE 2, ERR_NO_QUORUM 3, " +
      "ERR_TIMEOUT 4, ERR_OVERLOADED 5, ERR_UNREACHABLE 6, ERR_UNAUTHORIZED 7, ERR_CLOSED 8, " +
      "ERR_PROTOCOL 9, ERR_NOT_A_NUMBER 10, ERR_FORBIDDEN 11, ERR_UNSUPPORTED 12, " +
      "ERR_LOCKED 13, ERR_CONFLICT 14, ERR_FULL 15, ERR_WRONG_TYPE 16",
  );
});

test("a claim that counts as a read has its own number", () => {
  const claim = {
    kind: "claim",
    id: 7,
    key: "k",
    isEarly: false,
    waitMs: 0,
    notAfter: 0,
    isRead: true,
  } as const;

  expect(packMessage(claim)).toEqual([124, 7, "k", false, 0, 0, true]);
});

test("messages about part of a collection have their own numbers", () => {
  const part = Uint8Array.of(7);
  const operation = { opClient: 0, opSeq: 0, attempt: 0, begunAt: 0 };
  const base = { basis: "held", baseVersion: 1, baseOrigin: 2, hadValue: true, operations: [] } as const;
  const messages: readonly (readonly [number, Source, Message])[] = [
    [
      104,
      FROM_CLIENT,
      { kind: "get", id: 1, key: "k", read: "one", want: "value", notAfter: 0, select: part },
    ],
    [
      107,
      FROM_PEER,
      {
        kind: "promise",
        id: 1,
        ringId: RING,
        key: "k",
        ...operation,
        version: 1,
        origin: 2,
        others: [],
        select: part,
      },
    ],
    [
      98,
      FROM_PEER,
      {
        kind: "replicate",
        id: 1,
        ringId: RING,
        purpose: "hint",
        entry: ENTRY,
        over: 0,
        notAfter: 0,
        patch: part,
      },
    ],
    [
      99,
      FROM_PEER,
      {
        ...{ kind: "pulledSlots", id: 1, status: "ok", outcomes: ["large"], floors: [0], cleared: [0] },
        ...{ records: new Uint8Array(0), unmatched: new Uint8Array(0), after: "", load: "idle" },
        deltas: [{ key: "k", delta: part }],
      },
    ],
    [105, FROM_PEER, { kind: "read", id: 1, ringId: RING, key: "k", ...operation, select: part }],
    [
      106,
      FROM_PEER,
      { kind: "decide", id: 1, ringId: RING, entry: ENTRY, ...base, notAfter: 0, patch: part },
    ],
  ];

  for (const [code, source, message] of messages) {
    expect(packMessage(message)[0]).toBe(code);
    expect(decodeFrame(encodeFrame([message]), source)).toEqual({ ok: true, messages: [message] });
  }
});

test.each([{}, { isPinned: true, metadata: Uint8Array.of(1) } as const])(
  "an increment with wantsExpiry and its reply survive forwarding (%#)",
  (more) => {
    const change = { type: "increment", by: 1, ttlMs: 2, wantsExpiry: true, ...more } as const;
    const attempt = { opClient: 1, opSeq: 1, attempt: 1, isDecidedHere: false, notAfter: 0, begunAt: 0 };
    const request = { kind: "write", id: 1, key: "k", change, write: "quorum", ...attempt } as const;
    const reply = { kind: "written", id: 1, outcome: 3, expiresAt: 0 } as const;
    const messages: Message[] = [
      { kind: "forward", id: 1, request },
      { kind: "forwarded", id: 1, reply },
    ];

    expect(packMessage(reply)).toEqual([108, 1, 3, 0]);
    expect(decodeFrame(encodeFrame(messages), FROM_PEER)).toEqual({ ok: true, messages });
  },
);

test("a pull with fingerprints has its own wire number, and rejects partial items", () => {
  const asked = { id: 1, ringId: RING, slots: [7 as Slot], digests: [{ sum: 1, count: 1 }], after: "" };
  const messagesWith = (bytes: Uint8Array): Message[] => [
    {
      kind: "pull",
      ...asked,
      isPreCopy: true,
      listing: { fingerprints: [bytes], floors: [3], until: "k" },
    },
    { kind: "pullLoaded", ...asked, listing: { fingerprints: [undefined, bytes], floors: [], until: "" } },
  ];
  const messages = messagesWith(new Uint8Array(4_800).fill(9));

  expect(messages.map((message) => packMessage(message)[0])).toEqual([87, 88]);
  expect(decodeFrame(encodeFrame(messages), FROM_PEER)).toEqual({ ok: true, messages });
  for (const message of messages)
    expect(costOf(message).bytes).toBeGreaterThan(encodeFrame([message]).length);
  for (const message of [47, 480_000].flatMap((size) => messagesWith(new Uint8Array(size))))
    expect(decodeFrame(encodeFrame([message]), FROM_PEER).ok).toBe(false);
});

test("a pong with a lane has its own wire number", () => {
  const plain = { kind: "pong", sentMs: 1, monoMs: 2, wallMs: 3 } as const;
  const pong = { ...plain, lane: { stride: 512, offset: 8 } };

  expect(packMessage(pong)).toEqual([102, 1, 2, 3, [512, 8]]);
  expect(decodeFrame(encodeFrame([pong]), FROM_PEER)).toEqual({ ok: true, messages: [pong] });
});

test("a promise gets its own wire number when it lists stored versions", () => {
  const read = {
    id: 1,
    status: "ok",
    isInSync: true,
    isNewcomer: false,
    entry: undefined,
    clearedVersion: 9,
  } as const;
  const rest = { refusedBy: 0, floor: 0, operations: [], others: [], isPlain: false, wasAboveHeld: true };
  const plain = { kind: "promised", ...read, known: { version: 8, outcome: 0 }, ...rest } as const;
  const writes = [[{ version: 8, number: 41 }], [], [{ version: 9, number: 1, isDecided: true as const }]];
  const history = {
    writes,
    sinceVersion: 5,
    copiedVersion: 7,
    previousRingId: "",
    senders: ["n2" as MemberId],
  } as const;
  const message = { ...plain, history };

  const packed = [[[[8, 41]], [], [[9, 1, true]]], 5, 7, "", ["n2"]];
  expect(packMessage(message)).toEqual([103, ...packMessage(plain).slice(1), packed]);
  expect(decodeFrame(encodeFrame([message]), FROM_PEER)).toEqual({ ok: true, messages: [message] });
});

test("encodeFrame borrows a large value of a message without columns, and the frame decodes", () => {
  const entry = { ...ENTRY, value: new Uint8Array(2 ** 20).fill(7) };
  const hint = { kind: "replicate", id: 1, ringId: RING, purpose: "hint", over: 0, notAfter: 0 } as const;
  const borrowed: { at: number; bytes: Uint8Array }[] = [];

  const frame = encodeFrame([{ ...hint, entry, patch: Uint8Array.of(1) }], borrowed);

  const { at, bytes } = borrowed[0]!;
  const decoded = decodeFrame(Buffer.concat([frame.subarray(0, at), bytes, frame.subarray(at)]), FROM_PEER);
  expect(bytes).toBe(entry.value);
  expect(decoded).toMatchObject({ ok: true, messages: [{ ...hint, patch: Uint8Array.of(1) }] });
});
